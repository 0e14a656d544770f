// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/acl"
)

// describeShareGroupOffsets is DescribeShareGroupOffsets (90), versions 0-1.
func (h *shareAPI) describeShareGroupOffsets(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.DescribeShareGroupOffsetsRequest)
	resp := req.ResponseKind().(*kmsg.DescribeShareGroupOffsetsResponse)
	listed := make(map[string]bool) // keeps a small request from listing all partitions of a group many times
	for i := range req.Groups {
		if g := &req.Groups[i]; !listed[g.GroupID] {
			listed[g.GroupID] = g.Topics == nil
			resp.Groups = append(resp.Groups, h.shareOffsetsOf(ctx, r, g))
		}
	}
	return resp
}

func (h *shareAPI) shareOffsetsOf(ctx context.Context, r *request, req *kmsg.DescribeShareGroupOffsetsRequestGroup) kmsg.DescribeShareGroupOffsetsResponseGroup {
	type (
		reqTopic  = kmsg.DescribeShareGroupOffsetsRequestGroupTopic
		respTopic = kmsg.DescribeShareGroupOffsetsResponseGroupTopic
	)
	if err := h.checkShareGroup(r, acl.Describe, req.GroupID); err != nil {
		return kmsg.DescribeShareGroupOffsetsResponseGroup{GroupID: req.GroupID, ErrorCode: codeOf(err), ErrorMessage: message(err)}
	}
	rejected := removeRejected(&req.Topics, func(t reqTopic) error { return h.auth.authorize(r, acl.Describe, acl.Topic(t.Topic)) }, func(t reqTopic, err error) respTopic {
		at := respTopic{Topic: t.Topic}
		ap := kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition{StartOffset: -1, Lag: -1, ErrorCode: codeOf(err), ErrorMessage: message(err)}
		for _, ap.Partition = range t.Partitions {
			at.Partitions = append(at.Partitions, ap)
		}
		return at
	})
	g := h.shares.DescribeOffsets(ctx, req)
	g.Topics = append(slices.DeleteFunc(g.Topics, func(t respTopic) bool { return !h.auth.mayDescribe(r, t.Topic) }), rejected...)
	return g
}

// alterShareGroupOffsets is AlterShareGroupOffsets (91), version 0.
func (h *shareAPI) alterShareGroupOffsets(ctx context.Context, r *request) kmsg.Response {
	type (
		reqTopic  = kmsg.AlterShareGroupOffsetsRequestTopic
		respTopic = kmsg.AlterShareGroupOffsetsResponseTopic
	)
	req := r.Request.(*kmsg.AlterShareGroupOffsetsRequest)
	if err := h.checkShareGroup(r, acl.Read, req.GroupID); err != nil {
		return &kmsg.AlterShareGroupOffsetsResponse{Version: req.Version, ErrorCode: codeOf(err), ErrorMessage: message(err)}
	}
	rejected := removeRejected(&req.Topics, func(t reqTopic) error { return h.auth.authorize(r, acl.Read, acl.Topic(t.Topic)) }, func(t reqTopic, err error) respTopic {
		at, text := respTopic{Topic: t.Topic}, message(err)
		for _, p := range t.Partitions {
			at.Partitions = append(at.Partitions, kmsg.AlterShareGroupOffsetsResponseTopicPartition{Partition: p.Partition, ErrorCode: codeOf(err), ErrorMessage: text})
		}
		return at
	})
	resp := h.shares.AlterOffsets(ctx, req)
	if resp.ErrorCode == 0 {
		resp.Topics = append(resp.Topics, rejected...)
	}
	return resp
}

// deleteShareGroupOffsets is DeleteShareGroupOffsets (92), version 0.
func (h *shareAPI) deleteShareGroupOffsets(ctx context.Context, r *request) kmsg.Response {
	type (
		reqTopic  = kmsg.DeleteShareGroupOffsetsRequestTopic
		respTopic = kmsg.DeleteShareGroupOffsetsResponseTopic
	)
	req := r.Request.(*kmsg.DeleteShareGroupOffsetsRequest)
	if err := h.checkShareGroup(r, acl.Delete, req.GroupID); err != nil {
		return &kmsg.DeleteShareGroupOffsetsResponse{Version: req.Version, ErrorCode: codeOf(err), ErrorMessage: message(err)}
	}
	rejected := removeRejected(&req.Topics, func(t reqTopic) error { return h.auth.authorize(r, acl.Read, acl.Topic(t.Topic)) }, func(t reqTopic, err error) respTopic {
		return respTopic{Topic: t.Topic, ErrorCode: codeOf(err), ErrorMessage: message(err)}
	})
	resp := h.shares.DeleteOffsets(ctx, req)
	if resp.ErrorCode == 0 {
		resp.Topics = append(resp.Topics, rejected...)
	}
	return resp
}
