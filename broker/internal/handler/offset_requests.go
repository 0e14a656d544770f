// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/acl"
)

// The requests about committed offsets: see package group. The coordinator gets only the groups and topics that
// the client is authorized for.

// offsetCommit is OffsetCommit (8), versions 2-10.
func (h *groupAPI) offsetCommit(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.OffsetCommitRequest)
	resp := req.ResponseKind().(*kmsg.OffsetCommitResponse)
	req.Topics = slices.DeleteFunc(req.Topics, func(t kmsg.OffsetCommitRequestTopic) bool { return len(t.Partitions) == 0 })
	err := h.auth.authorize(r, acl.Read, acl.Group(req.Group))
	rejected := removeRejected(&req.Topics, func(t kmsg.OffsetCommitRequestTopic) error {
		if err != nil {
			return err
		}
		return h.auth.authorizeTopic(r, acl.Read, req.Version >= 10, t.Topic, t.TopicID)
	}, func(t kmsg.OffsetCommitRequestTopic, err error) kmsg.OffsetCommitResponseTopic {
		at := kmsg.OffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
		for _, p := range t.Partitions {
			at.Partitions = append(at.Partitions, kmsg.OffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: codeOf(err)})
		}
		return at
	})
	if len(req.Topics) > 0 {
		resp = h.groups.OffsetCommit(ctx, r.client(), req)
	}
	resp.Topics = append(resp.Topics, rejected...)
	return resp
}

// offsetDelete is OffsetDelete (47), version 0.
func (h *groupAPI) offsetDelete(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.OffsetDeleteRequest)
	if err := h.auth.authorize(r, acl.Delete, acl.Group(req.Group)); err != nil {
		return &kmsg.OffsetDeleteResponse{ErrorCode: codeOf(err)}
	}
	rejected := removeRejected(&req.Topics, func(t kmsg.OffsetDeleteRequestTopic) error {
		return h.auth.authorize(r, acl.Read, acl.Topic(t.Topic))
	}, func(t kmsg.OffsetDeleteRequestTopic, err error) kmsg.OffsetDeleteResponseTopic {
		at := kmsg.OffsetDeleteResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			at.Partitions = append(at.Partitions, kmsg.OffsetDeleteResponseTopicPartition{Partition: p.Partition, ErrorCode: codeOf(err)})
		}
		return at
	})
	resp := h.groups.OffsetDelete(ctx, r.client(), req)
	if resp.ErrorCode == 0 {
		resp.Topics = append(resp.Topics, rejected...)
	}
	return resp
}

// offsetFetch is OffsetFetch (9), versions 1-10. A request for all topics returns the topics that the client may
// describe.
func (h *groupAPI) offsetFetch(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.OffsetFetchRequest)
	if req.Version < 8 {
		return h.offsetsOfOneGroup(ctx, r, req)
	}
	rejectedGroups := removeRejected(&req.Groups, func(g kmsg.OffsetFetchRequestGroup) error {
		return h.auth.authorize(r, acl.Describe, acl.Group(g.Group))
	}, func(g kmsg.OffsetFetchRequestGroup, err error) kmsg.OffsetFetchResponseGroup {
		return kmsg.OffsetFetchResponseGroup{Group: g.Group, ErrorCode: codeOf(err)}
	})
	rejected := make([][]kmsg.OffsetFetchResponseGroupTopic, len(req.Groups))
	for i := range req.Groups {
		rejected[i] = removeRejected(&req.Groups[i].Topics, func(t kmsg.OffsetFetchRequestGroupTopic) error {
			return h.auth.authorizeTopic(r, acl.Describe, req.Version >= 10, t.Topic, t.TopicID)
		}, func(t kmsg.OffsetFetchRequestGroupTopic, err error) kmsg.OffsetFetchResponseGroupTopic {
			at := kmsg.OffsetFetchResponseGroupTopic{Topic: t.Topic, TopicID: t.TopicID}
			for _, p := range t.Partitions {
				at.Partitions = append(at.Partitions, kmsg.OffsetFetchResponseGroupTopicPartition(noOffset(p, err)))
			}
			return at
		})
	}
	resp := h.groups.OffsetFetch(ctx, r.client(), req)
	for i := range resp.Groups {
		if g := &resp.Groups[i]; req.Groups[i].Topics == nil {
			g.Topics = slices.DeleteFunc(g.Topics, func(t kmsg.OffsetFetchResponseGroupTopic) bool { return !h.auth.mayDescribe(r, t.Topic) })
		} else if g.ErrorCode == 0 {
			g.Topics = append(g.Topics, rejected[i]...)
		}
	}
	resp.Groups = append(resp.Groups, rejectedGroups...)
	return resp
}

// offsetsOfOneGroup serves versions 1-7. Version 1 has error codes for partitions only.
func (h *groupAPI) offsetsOfOneGroup(ctx context.Context, r *request, req *kmsg.OffsetFetchRequest) kmsg.Response {
	reject := func(t kmsg.OffsetFetchRequestTopic, err error) kmsg.OffsetFetchResponseTopic {
		at := kmsg.OffsetFetchResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			at.Partitions = append(at.Partitions, noOffset(p, err))
		}
		return at
	}
	if err := h.auth.authorize(r, acl.Describe, acl.Group(req.Group)); err != nil {
		resp := &kmsg.OffsetFetchResponse{Version: req.Version, ErrorCode: codeOf(err)}
		if req.Version == 1 {
			for _, t := range req.Topics {
				resp.Topics = append(resp.Topics, reject(t, err))
			}
		}
		return resp
	}
	rejected := removeRejected(&req.Topics, func(t kmsg.OffsetFetchRequestTopic) error {
		return h.auth.authorize(r, acl.Describe, acl.Topic(t.Topic))
	}, reject)
	resp := h.groups.OffsetFetch(ctx, r.client(), req)
	if req.Topics == nil {
		resp.Topics = slices.DeleteFunc(resp.Topics, func(t kmsg.OffsetFetchResponseTopic) bool { return !h.auth.mayDescribe(r, t.Topic) })
	}
	resp.Topics = append(resp.Topics, rejected...)
	return resp
}

func noOffset(partition int32, err error) kmsg.OffsetFetchResponseTopicPartition {
	return kmsg.OffsetFetchResponseTopicPartition{Partition: partition, Offset: -1, LeaderEpoch: -1, Metadata: new(string), ErrorCode: codeOf(err)}
}
