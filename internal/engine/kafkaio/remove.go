// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/engine/assign"
	core "github.com/millrace/millrace/internal/engine/kafkaio/member"
)

// Yield implements [Cluster].
func (k *Kafka) Yield(ctx context.Context, instance string) (others bool, _ error) {
	members, err := k.group.joined(ctx)
	known := false
	for _, m := range members {
		known, others = known || m.Instance == instance, others || m.Instance != instance
	}
	if known && others {
		err = k.group.remove(ctx, "", instance, "its process keeps exiting")
	}
	return others, err
}

// Members implements [Cluster].
func (k *Kafka) Members(ctx context.Context) (ours []assign.Member, _ error) {
	members, err := k.group.joined(ctx)
	for _, j := range members {
		if m, err := core.Parse(j); err == nil && len(m.Data.Subs) > 0 {
			ours = append(ours, m)
		}
	}
	return ours, err
}

// joined lists the members of the group.
func (a groupAdmin) joined(ctx context.Context) (members []core.Joined, _ error) {
	req := kmsg.NewPtrDescribeGroupsRequest()
	req.Groups = []string{a.group}
	resp, err := req.RequestWith(ctx, requestor{a.client})
	if err != nil {
		return nil, fmt.Errorf("describe the group: %w", err)
	}
	for _, g := range resp.Groups {
		for _, m := range g.Members {
			j := core.Joined{ID: m.MemberID, Metadata: m.ProtocolMetadata}
			if m.InstanceID != nil {
				j.Instance = *m.InstanceID
			}
			members = append(members, j)
		}
	}
	return members, nil
}

// Evict implements [Member].
func (m *member) Evict(ctx context.Context, id string) error {
	if err := m.kafka.group.remove(ctx, id, "", "its process has died"); err != nil {
		return fmt.Errorf("remove a member of the group: %w", err)
	}
	m.Rebalance() // otherwise the member would notice only at its next heartbeat
	return nil
}

// remove removes a member from the group, by its member id, its instance id, or both.
func (a groupAdmin) remove(ctx context.Context, id, instance, why string) error {
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group, req.MemberID = a.group, id
	who := kmsg.NewLeaveGroupRequestMember()
	who.MemberID, who.Reason = id, &why
	if instance != "" {
		who.InstanceID = &instance
	}
	req.Members = append(req.Members, who)
	resp, err := req.RequestWith(ctx, requestor{a.client})
	if err != nil {
		return err
	}
	errs := []error{kerr.ErrorForCode(resp.ErrorCode)}
	for _, gone := range resp.Members {
		errs = append(errs, kerr.ErrorForCode(gone.ErrorCode))
	}
	err = errors.Join(errs...)
	if errors.Is(err, kerr.UnknownMemberID) {
		return nil // the member is already gone
	}
	return err
}
