// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A Quorum is the set of nodes that replicate the metadata log. In Apache Kafka they need not be brokers.
type Quorum struct {
	Controller int32    `json:"controller"`
	Epoch      int32    `json:"epoch"`
	Committed  int64    `json:"committed"`
	Members    []Member `json:"members"` // by id
}

// A Member is a node of a Quorum.
type Member struct {
	ID        int32  `json:"id"`
	Role      string `json:"role"`       // controller, voter or observer
	Lag       int64  `json:"lag"`        // committed entries that it lacks
	LastHeard int64  `json:"last_heard"` // ms since the Unix epoch; -1: not known
}

// DescribeQuorum returns the metadata quorum of the cluster.
func DescribeQuorum(ctx context.Context, cl *kgo.Client) (*Quorum, error) {
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	resp, err := req.RequestWith(ctx, cl)
	switch {
	case err != nil:
	case resp.ErrorCode != 0:
		err = kerr.ErrorForCode(resp.ErrorCode)
	case len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1:
		err = errors.New("the response lacks the metadata log")
	default:
		err = kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	}
	if err != nil {
		return nil, fmt.Errorf("describe the quorum: %w", err)
	}
	p := resp.Topics[0].Partitions[0]
	q := &Quorum{Controller: p.LeaderID, Epoch: p.LeaderEpoch, Committed: p.HighWatermark}
	for i, r := range slices.Concat(p.CurrentVoters, p.Observers) {
		m := Member{ID: r.ReplicaID, Role: "voter", Lag: max(0, p.HighWatermark-max(0, r.LogEndOffset)), LastHeard: r.LastFetchTimestamp}
		if i >= len(p.CurrentVoters) {
			m.Role = "observer"
		} else if m.ID == p.LeaderID {
			m.Role = "controller"
		}
		q.Members = append(q.Members, m)
	}
	slices.SortStableFunc(q.Members, func(a, b Member) int { return cmp.Compare(a.ID, b.ID) })
	return q, nil
}

// SetRoles sets each broker's Role from q.
func (s *State) SetRoles(q *Quorum) {
	for _, m := range q.Members {
		if b := s.Broker(m.ID); b != nil && b.Role == "" {
			b.Role = m.Role
		}
	}
}
