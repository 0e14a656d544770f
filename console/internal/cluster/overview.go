// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/millrace/millrace/console/internal/reply"
	"github.com/millrace/millrace/internal/kafka/admin/replicas"
)

// An Overview lists the brokers of a cluster, and the partitions that need attention.
type Overview struct {
	ID              string                    `json:"id"`
	Brokers         []replicas.Broker         `json:"brokers"`
	Quorum          *replicas.Quorum          `json:"quorum,omitzero"`
	Partitions      int                       `json:"partitions"`
	Offline         Page[*replicas.Partition] `json:"offline"`
	UnderReplicated Page[*replicas.Partition] `json:"under_replicated"` // excluding offline partitions
	Moving          Page[*replicas.Partition] `json:"moving"`
	Error           string                    `json:"error,omitzero"` // why the quorum or the reassignments are unknown
}

// quorumTime bounds the wait for the description of the metadata quorum, which is unavailable while there is no
// controller.
const quorumTime = 3 * time.Second

// Overview describes the brokers and the health of the partitions.
func (c *Cluster) Overview(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := withBrokerTimeout(r)
	defer cancel()
	state, err := replicas.Look(ctx, c.client)
	if err != nil {
		reply.Fail(w, problemOf(err))
		return
	}
	state.Measure(ctx, c.client)
	ctx, cancel = context.WithTimeout(ctx, quorumTime)
	defer cancel()
	quorum, err := replicas.DescribeQuorum(ctx, c.client)
	if err == nil {
		state.SetRoles(quorum)
	}
	where := func(is func(*replicas.Partition) bool) Page[*replicas.Partition] {
		all := state.Where(is)
		return Page[*replicas.Partition]{len(all), all[:min(len(all), maxItems)]}
	}
	o := Overview{
		ID: state.ClusterID, Brokers: state.Brokers, Quorum: quorum, Partitions: len(state.Partitions),
		Offline: where((*replicas.Partition).Offline), Moving: where((*replicas.Partition).Moving),
		UnderReplicated: where(func(p *replicas.Partition) bool { return p.UnderReplicated() && !p.Offline() }),
	}
	if err := errors.Join(state.Refused, err); err != nil {
		o.Error = err.Error()
	}
	reply.JSON(w, o)
}
