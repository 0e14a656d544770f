// SPDX-License-Identifier: Apache-2.0

package share

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/group"
	"github.com/millrace/millrace/broker/internal/machine"
)

func (c *Coordinator) joinLock(id string) ctxLock {
	return c.joinLocks[machine.PartitionFor(id, int32(len(c.joinLocks)))]
}

// Heartbeat serves a ShareGroupHeartbeat request. A member learns of an assigned partition only after the group's
// delivery state for that partition (its share partition) is in the log.
func (c *Coordinator) Heartbeat(ctx context.Context, client group.Client, req *kmsg.ShareGroupHeartbeatRequest) *kmsg.ShareGroupHeartbeatResponse {
	unavailable := &kmsg.ShareGroupHeartbeatResponse{Version: req.Version, ErrorCode: machine.CodeNotAvailable}
	if req.MemberEpoch == 0 {
		if !c.joinLock(req.GroupID).lock(ctx) {
			return unavailable
		}
		defer c.joinLock(req.GroupID).unlock()
	}
	resp := c.cfg.Groups.ShareGroupHeartbeat(ctx, client, req)
	if resp.Assignment == nil || len(resp.Assignment.TopicPartitions) == 0 {
		return resp
	}
	err := c.create(ctx, req.GroupID, func(core *core) {
		for _, at := range resp.Assignment.TopicPartitions {
			if t := c.cfg.Topics.WithID(at.TopicID); t != nil {
				core.subscribe(req.GroupID, t.ID, int32(len(t.Partitions())))
			}
		}
	})
	if err != nil {
		return unavailable
	}
	return resp
}

// create is like [Coordinator.do], but first opens __share_group_state, because fn may add the first share partition.
func (c *Coordinator) create(ctx context.Context, id string, fn event) error {
	if err := c.Open(ctx); err != nil {
		c.cfg.Logger.Error("share group can't start", "group", id, "err", err)
		return err
	}
	return c.do(ctx, id, fn)
}

// whileEmpty calls fn if id is a share group without members, and blocks joins meanwhile. If create is set, it creates
// a missing group. It returns an error code and its message.
func (c *Coordinator) whileEmpty(ctx context.Context, id string, create bool, fn func() error) (int16, *string) {
	if !c.joinLock(id).lock(ctx) {
		return machine.CodeNotAvailable, nil
	}
	defer c.joinLock(id).unlock()
	code, message := c.cfg.Groups.CheckEmptyShareGroup(ctx, id, create)
	if code == 0 && fn() != nil {
		code = machine.CodeNotAvailable
	}
	return code, message
}

// DeleteGroups serves a DeleteGroups request for groups of all types. It deletes a share group's share partitions
// first, so that a crash leaves none behind for a later group of the same name.
func (c *Coordinator) DeleteGroups(ctx context.Context, client group.Client, req *kmsg.DeleteGroupsRequest) *kmsg.DeleteGroupsResponse {
	if c.machines.Load() == nil {
		return c.cfg.Groups.DeleteGroups(ctx, client, req)
	}
	var shared []kmsg.DeleteGroupsResponseGroup
	others := &kmsg.DeleteGroupsRequest{Version: req.Version}
	for _, id := range slices.Compact(slices.Sorted(slices.Values(req.Groups))) {
		code, _ := c.whileEmpty(ctx, id, false, func() error {
			if err := c.do(ctx, id, func(c *core) { c.drop(id, func(Partition) bool { return true }) }); err != nil {
				return err
			}
			return kerr.ErrorForCode(c.cfg.Groups.DeleteGroups(ctx, client, &kmsg.DeleteGroupsRequest{Groups: []string{id}}).Groups[0].ErrorCode)
		})
		if code == kerr.GroupIDNotFound.Code || code == kerr.InvalidGroupID.Code {
			others.Groups = append(others.Groups, id)
		} else {
			shared = append(shared, kmsg.DeleteGroupsResponseGroup{Group: id, ErrorCode: code})
		}
	}
	resp := c.cfg.Groups.DeleteGroups(ctx, client, others)
	resp.Groups = append(resp.Groups, shared...)
	return resp
}
