// SPDX-License-Identifier: Apache-2.0

package group

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/machine"
)

// A Coordinator is the group coordinator of all partitions of __consumer_offsets. It is safe for concurrent use.
//
// A request method blocks until its response may be sent, and never returns nil. If ctx ends first, or the coordinator
// is not running, the response is COORDINATOR_NOT_AVAILABLE. The request may still have taken effect. For example, a
// member that abandons its JoinGroup stays in the group until its session expires.
//
// The methods do not modify a request. They copy the byte slices that they keep, but not the strings.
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

// Start begins to load all partitions and returns at once. Until a partition is loaded its requests fail with
// COORDINATOR_LOAD_IN_PROGRESS. The coordinator stops when ctx ends or at Close. Start is called once, and not at the
// same time as Close.
func (c *Coordinator) Start(ctx context.Context) { c.machines.Start(ctx) }

// Close stops the coordinator and waits for all its goroutines. Requests in flight fail with COORDINATOR_NOT_AVAILABLE.
// Calling it twice is safe.
func (c *Coordinator) Close() { c.machines.Close() }

// partitionOf returns the partition that holds group.
func (c *Coordinator) partitionOf(group string) int32 { return c.machines.PartitionFor(group) }

// ask sends an event to the state machine of partition p. The function event builds the event from the token that
// identifies the request.
func (c *Coordinator) ask(ctx context.Context, p int32, event func(token) event) *machine.Call {
	return c.machines.Ask(ctx, p, func(t machine.Token) machine.Event { return event(t) })
}

// one sends an event to the state machine of partition p, and waits for its reply of type R. If there is an error code
// instead of a reply, it returns failed(code).
func one[R any](ctx context.Context, c *Coordinator, p int32, event func(token) event, failed func(code int16) R) R {
	return machine.One(ctx, c.machines, p, func(t machine.Token) machine.Event { return event(t) }, failed)
}

// JoinGroup adds a member to a rebalance, and returns when the join phase of that rebalance ends.
func (c *Coordinator) JoinGroup(ctx context.Context, client Client, req *kmsg.JoinGroupRequest) *kmsg.JoinGroupResponse {
	return one(ctx, c, c.partitionOf(req.Group), func(t token) event {
		return joinEvent{token: t, client: client, req: req, fresh: newUUID()}
	}, func(code int16) *kmsg.JoinGroupResponse {
		return joinFailure(req.Version, req.MemberID, code)
	})
}

// SyncGroup returns a member's assignment once the leader's assignment is in the log.
func (c *Coordinator) SyncGroup(ctx context.Context, _ Client, req *kmsg.SyncGroupRequest) *kmsg.SyncGroupResponse {
	return one(ctx, c, c.partitionOf(req.Group), func(t token) event {
		return syncEvent{token: t, req: req}
	}, func(code int16) *kmsg.SyncGroupResponse {
		return syncFailure(req.Version, code)
	})
}

// Heartbeat keeps the session of a member alive, and reports rebalances to the member.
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

// TopicDeleted drops the committed offsets of a topic in all groups. It returns when the state machine of every
// partition has been notified or has stopped. The tombstones reach the log soon afterwards, even if an append fails in
// between.
func (c *Coordinator) TopicDeleted(topic string) {
	ctx := context.Background()
	calls := make([]*machine.Call, len(c.deleted))
	for p := range c.machines.Len() {
		c.deleted[p].add(topic)
		calls[p] = c.ask(ctx, p, func(t token) event { return deletionsEvent{t} })
	}
	for p, q := range calls {
		// Another broker coordinates this partition. Forget the deletion, or it could later apply to a new topic with
		// the same name.
		if q.Wait(ctx).Code == machine.CodeNotCoordinator {
			c.deleted[p].done(c.deleted[p].all())
		}
	}
}
