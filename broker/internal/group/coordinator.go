// SPDX-License-Identifier: Apache-2.0

package group

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/machine"
)

// A Coordinator is the group coordinator of all partitions of
// __consumer_offsets. Its methods may be called from many goroutines. A
// request method blocks until its answer may be sent, and never returns nil.
// If ctx ends first, or the coordinator does not run, the answer is
// COORDINATOR_NOT_AVAILABLE; what the request did stands, so that a member
// whose JoinGroup is given up stays until its session ends.
//
// A request is only read. Its byte slices are copied where they are kept, its
// strings are kept as they are.
type Coordinator struct {
	cfg      Config
	machines *machine.Machines
	deleted  []deletions // by partition
}

// New returns a Coordinator that does nothing before Start.
func New(cfg Config) *Coordinator {
	c := &Coordinator{cfg: cfg.withDefaults()}
	c.deleted = make([]deletions, c.cfg.Partitions)
	c.machines = machine.New(c.cfg.Partitions, func(p int32) machine.Config {
		return machine.Config{
			Log: c.cfg.Log, Partition: p, MaxAppendBytes: c.cfg.MaxRecordBytes, Logger: c.cfg.Logger,
			New: func() machine.Core { return &runner{core: newCore(c.cfg), deleted: &c.deleted[p]} },
		}
	})
	return c
}

// Start begins to load all partitions and returns at once. Until a partition
// is loaded its requests are answered COORDINATOR_LOAD_IN_PROGRESS. The
// coordinator stops when ctx ends or at Close. Start is called once, and not
// at the same time as Close.
func (c *Coordinator) Start(ctx context.Context) { c.machines.Start(ctx) }

// Close stops the coordinator and waits for all its goroutines. Requests under
// way are answered COORDINATOR_NOT_AVAILABLE. Calling it twice is safe.
func (c *Coordinator) Close() { c.machines.Close() }

// partitionOf returns the partition that holds group.
func (c *Coordinator) partitionOf(group string) int32 { return c.machines.PartitionFor(group) }

// ask has partition p step the event that make returns for a token.
func (c *Coordinator) ask(ctx context.Context, p int32, event func(token) event) *machine.Call {
	return c.machines.Ask(ctx, p, func(t machine.Token) machine.Event { return event(t) })
}

// one asks p for a reply of type R, or calls failed with an error code.
func one[R any](ctx context.Context, c *Coordinator, p int32, event func(token) event, failed func(code int16) R) R {
	return machine.One(ctx, c.machines, p, func(t machine.Token) machine.Event { return event(t) }, failed)
}

// JoinGroup answers when the join phase that it is part of ends.
func (c *Coordinator) JoinGroup(ctx context.Context, client Client, req *kmsg.JoinGroupRequest) *kmsg.JoinGroupResponse {
	return one(ctx, c, c.partitionOf(req.Group), func(t token) event {
		return joinEvent{token: t, client: client, req: req, fresh: newUUID()}
	}, func(code int16) *kmsg.JoinGroupResponse {
		return joinFailure(req.Version, req.MemberID, code)
	})
}

// SyncGroup answers when the assignment of the leader is in the log.
func (c *Coordinator) SyncGroup(ctx context.Context, _ Client, req *kmsg.SyncGroupRequest) *kmsg.SyncGroupResponse {
	return one(ctx, c, c.partitionOf(req.Group), func(t token) event {
		return syncEvent{token: t, req: req}
	}, func(code int16) *kmsg.SyncGroupResponse {
		return syncFailure(req.Version, code)
	})
}

// Heartbeat keeps the session of a member alive and tells it of rebalances.
func (c *Coordinator) Heartbeat(ctx context.Context, _ Client, req *kmsg.HeartbeatRequest) *kmsg.HeartbeatResponse {
	return one(ctx, c, c.partitionOf(req.Group), func(t token) event {
		return heartbeatEvent{token: t, req: req}
	}, func(code int16) *kmsg.HeartbeatResponse {
		resp := req.ResponseKind().(*kmsg.HeartbeatResponse)
		resp.ErrorCode = code
		return resp
	})
}

// LeaveGroup removes members.
func (c *Coordinator) LeaveGroup(ctx context.Context, _ Client, req *kmsg.LeaveGroupRequest) *kmsg.LeaveGroupResponse {
	return one(ctx, c, c.partitionOf(req.Group), func(t token) event {
		return leaveEvent{token: t, req: req}
	}, func(code int16) *kmsg.LeaveGroupResponse {
		resp := req.ResponseKind().(*kmsg.LeaveGroupResponse)
		resp.ErrorCode = code
		return resp
	})
}

// TopicDeleted drops the committed offsets of topic in all groups. It returns
// when every partition has taken note of it, or ends; the tombstones reach the
// log soon after, also if an append fails in between.
func (c *Coordinator) TopicDeleted(topic string) {
	ctx := context.Background()
	calls := make([]*machine.Call, len(c.deleted))
	for p := range c.machines.Len() {
		c.deleted[p].add(topic)
		calls[p] = c.ask(ctx, p, func(t token) event { return deletionsEvent{t} })
	}
	for p, q := range calls {
		if q.Wait(ctx).Code == machine.CodeNotCoordinator { // it must not hit a later topic of the same name
			c.deleted[p].done(c.deleted[p].all())
		}
	}
}
