// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// slowJoin is how long the first join may take before the log reports which members the group is waiting for. A normal
// join is faster, because live members rejoin at their next heartbeat.
const slowJoin = 5 * time.Second

// logSlowJoin logs the members that the group is waiting for, if the first join takes long.
func (m *member) logSlowJoin(ctx context.Context) {
	timer := time.NewTimer(slowJoin)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-m.joined:
			return
		case <-ctx.Done():
			return
		}
		others := m.others(ctx)
		select {
		case <-m.joined:
			return
		default:
		}
		if len(others) > 0 {
			m.kafka.cfg.Log.Info("waiting to join the group until all of its other members have joined again: one that has died counts until its session ends",
				"members", others, "session", m.cfg.SessionTimeout)
			return
		}
		timer.Reset(slowJoin)
	}
}

// others returns the names of the other members if the group is waiting for its members to rejoin.
func (m *member) others(ctx context.Context) (names []string) {
	req := kmsg.NewPtrDescribeGroupsRequest()
	req.Groups = []string{m.kafka.cfg.Group}
	resp, err := req.RequestWith(ctx, requestor{m.kafka.main})
	if err != nil {
		return nil // the application's state already reports unreachable brokers
	}
	mine, _ := m.client.GroupMetadata()
	for _, g := range resp.Groups {
		if g.State != "PreparingRebalance" {
			continue
		}
		for _, other := range g.Members {
			switch {
			case other.MemberID == mine || other.InstanceID != nil && *other.InstanceID == m.cfg.Instance:
			case other.InstanceID != nil:
				names = append(names, *other.InstanceID)
			default:
				names = append(names, other.MemberID)
			}
		}
	}
	return names
}
