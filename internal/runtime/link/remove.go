// SPDX-License-Identifier: Apache-2.0

package link

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Yield implements [Cluster].
func (k *Kafka) Yield(ctx context.Context, instance string) (others bool, _ error) {
	req := kmsg.NewPtrDescribeGroupsRequest()
	req.Groups = []string{k.cfg.Group}
	resp, err := req.RequestWith(ctx, asker{k.main})
	if err != nil {
		return false, fmt.Errorf("describe the group: %w", err)
	}
	known := false
	for _, g := range resp.Groups {
		for _, m := range g.Members {
			if m.InstanceID != nil && *m.InstanceID == instance {
				known = true
			} else {
				others = true
			}
		}
	}
	if known && others {
		err = k.remove(ctx, "", instance, "its process ends again and again")
	}
	return others, err
}

// Evict implements [Member].
func (m *member) Evict(ctx context.Context, id string) error {
	if err := m.link.remove(ctx, id, "", "its process has died"); err != nil {
		return fmt.Errorf("remove a member of the group: %w", err)
	}
	m.Rebalance() // the group would tell only with the next heartbeat
	return nil
}

// remove takes a member out of the group, by its member id, its instance id, or both.
func (k *Kafka) remove(ctx context.Context, id, instance, why string) error {
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group, req.MemberID = k.cfg.Group, id
	who := kmsg.NewLeaveGroupRequestMember()
	who.MemberID, who.Reason = id, &why
	if instance != "" {
		who.InstanceID = &instance
	}
	req.Members = append(req.Members, who)
	resp, err := req.RequestWith(ctx, asker{k.main})
	if err != nil {
		return err
	}
	errs := []error{kerr.ErrorForCode(resp.ErrorCode)}
	for _, gone := range resp.Members {
		errs = append(errs, kerr.ErrorForCode(gone.ErrorCode))
	}
	err = errors.Join(errs...)
	if errors.Is(err, kerr.UnknownMemberID) {
		return nil // it is gone already
	}
	return err
}
