// SPDX-License-Identifier: Apache-2.0

package group

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/machine"
)

// StreamsGroupHeartbeat serves a member of a streams group and returns once the changes are in the log. It also returns
// the internal topics that the group still lacks. The caller creates them and must not modify the slice.
func (c *Coordinator) StreamsGroupHeartbeat(ctx context.Context, client Client, req *kmsg.StreamsGroupHeartbeatRequest) (*kmsg.StreamsGroupHeartbeatResponse, []kmsg.TopicInfo) {
	e := streamsHeartbeatEvent{client: client, req: req}
	if f := checkStreamsHeartbeat(req); f.code != errNone {
		return e.rejection(f).resp, nil
	}
	a := one(ctx, c, c.partitionOf(req.Group), func(t token) event {
		return streamsHeartbeatEvent{token: t, client: client, req: req}
	}, func(code int16) streamsReply { return e.rejection(fault{code: code}) })
	return a.resp, a.missing
}

// StreamsGroupDescribe describes each named streams group once, with its own error code. The caller fills in the
// authorized operations.
func (c *Coordinator) StreamsGroupDescribe(ctx context.Context, req *kmsg.StreamsGroupDescribeRequest) *kmsg.StreamsGroupDescribeResponse {
	calls := make(map[string]*machine.Call, len(req.Groups))
	var ids []string
	for _, id := range req.Groups {
		if calls[id] == nil {
			ids = append(ids, id)
			calls[id] = c.ask(ctx, c.partitionOf(id), func(t token) event {
				return streamsDescribeEvent{token: t, group: id, description: req.IncludeTopologyDescription}
			})
		}
	}
	resp := req.ResponseKind().(*kmsg.StreamsGroupDescribeResponse)
	for _, id := range ids {
		a := calls[id].Wait(ctx)
		d, ok := a.Body.(kmsg.StreamsGroupDescribeResponseGroup)
		if !ok {
			d = describedStreamsGroup(id, fault{code: a.Code})
		}
		resp.Groups = append(resp.Groups, d)
	}
	return resp
}

// UpdateTopologyDescription stores the graph of an application's processors and returns once it is in the log.
func (c *Coordinator) UpdateTopologyDescription(ctx context.Context, req *kmsg.StreamsGroupTopologyDescriptionUpdateRequest) *kmsg.StreamsGroupTopologyDescriptionUpdateResponse {
	f := one(ctx, c, c.partitionOf(req.Group), func(t token) event {
		return streamsDescriptionEvent{token: t, req: req}
	}, func(code int16) fault { return fault{code: code} })
	resp := req.ResponseKind().(*kmsg.StreamsGroupTopologyDescriptionUpdateResponse)
	resp.ErrorCode, resp.ErrorMessage = f.code, f.message()
	return resp
}
