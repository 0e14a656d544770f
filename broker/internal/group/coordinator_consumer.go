// SPDX-License-Identifier: Apache-2.0

package group

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/machine"
)

// ConsumerGroupHeartbeat serves the only membership request of the consumer protocol (see consumerHeartbeatEvent). It
// returns once the changes are in the log.
func (c *Coordinator) ConsumerGroupHeartbeat(ctx context.Context, client Client, sees Sight, req *kmsg.ConsumerGroupHeartbeatRequest) *kmsg.ConsumerGroupHeartbeatResponse {
	return one(ctx, c, c.partitionOf(req.Group), func(t token) event {
		return consumerHeartbeatEvent{token: t, client: client, sees: sees, req: req, fresh: newUUID()}
	}, func(code int16) *kmsg.ConsumerGroupHeartbeatResponse {
		return consumerHeartbeatFailure(req.Version, fault{code: code})
	})
}

// ConsumerGroupDescribe describes the named consumer groups, each with its own error code. The caller fills in the
// authorized operations.
func (c *Coordinator) ConsumerGroupDescribe(ctx context.Context, _ Client, req *kmsg.ConsumerGroupDescribeRequest) *kmsg.ConsumerGroupDescribeResponse {
	resp := kmsg.NewPtrConsumerGroupDescribeResponse()
	resp.Version = req.Version
	calls := make([]*machine.Call, len(req.Groups))
	for i, id := range req.Groups {
		calls[i] = c.ask(ctx, c.partitionOf(id), func(t token) event {
			return consumerDescribeEvent{token: t, group: id}
		})
	}
	for i, id := range req.Groups {
		a := calls[i].Wait(ctx)
		d, ok := a.Body.(kmsg.ConsumerGroupDescribeResponseGroup)
		if !ok {
			d = describeFailure(id, fault{code: a.Code})
		}
		resp.Groups = append(resp.Groups, d)
	}
	return resp
}

// OffsetDelete deletes offsets of a group and returns once the deletion is in the log.
func (c *Coordinator) OffsetDelete(ctx context.Context, _ Client, req *kmsg.OffsetDeleteRequest) *kmsg.OffsetDeleteResponse {
	return one(ctx, c, c.partitionOf(req.Group), func(t token) event {
		return offsetDeleteEvent{token: t, req: req, exists: c.cfg.PartitionExists}
	}, func(code int16) *kmsg.OffsetDeleteResponse {
		resp := kmsg.NewPtrOffsetDeleteResponse()
		resp.ErrorCode = code
		return resp
	})
}
