// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// silentJoin is how long a first join may take before the log says what it waits for. Members that are
// alive join again with their next heartbeat.
const silentJoin = 5 * time.Second

// tellWait logs that the group waits for its other members before it takes this one in, if that takes long.
func (m *member) tellWait(ctx context.Context) {
	timer := time.NewTimer(silentJoin)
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
			m.link.cfg.Log.Info("waiting to join the group until all of its other members have joined again: one that has died counts until its session ends",
				"members", others, "session", m.cfg.SessionTimeout)
			return
		}
		timer.Reset(silentJoin)
	}
}

// others names the other members of a group that waits for its members, none if it does not.
func (m *member) others(ctx context.Context) (names []string) {
	req := kmsg.NewPtrDescribeGroupsRequest()
	req.Groups = []string{m.link.cfg.Group}
	resp, err := req.RequestWith(ctx, asker{m.link.main})
	if err != nil {
		return nil // the state of the application tells that no broker is there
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
