// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/acl"
)

// The requests for the group coordinator: see package group.

// joinGroup is JoinGroup (11), versions 0-9.
func (h *groupAPI) joinGroup(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.JoinGroupRequest)
	if err := h.auth.authorize(r, acl.Read, acl.Group(req.Group)); err != nil {
		return &kmsg.JoinGroupResponse{Version: req.Version, ErrorCode: codeOf(err), Generation: -1}
	}
	return h.groups.JoinGroup(ctx, r.client(), req)
}

// syncGroup is SyncGroup (14), versions 0-5.
func (h *groupAPI) syncGroup(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.SyncGroupRequest)
	if req.Version >= 5 && (req.ProtocolType == nil || req.Protocol == nil) { // KIP-559
		resp := req.ResponseKind().(*kmsg.SyncGroupResponse)
		resp.ErrorCode = kerr.InconsistentGroupProtocol.Code
		return resp
	}
	if err := h.auth.authorize(r, acl.Read, acl.Group(req.Group)); err != nil {
		return &kmsg.SyncGroupResponse{Version: req.Version, ErrorCode: codeOf(err)}
	}
	return h.groups.SyncGroup(ctx, r.client(), req)
}

// heartbeat is Heartbeat (12), versions 0-4.
func (h *groupAPI) heartbeat(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.HeartbeatRequest)
	if err := h.auth.authorize(r, acl.Read, acl.Group(req.Group)); err != nil {
		return &kmsg.HeartbeatResponse{Version: req.Version, ErrorCode: codeOf(err)}
	}
	return h.groups.Heartbeat(ctx, r.client(), req)
}

// leaveGroup is LeaveGroup (13), versions 0-5.
func (h *groupAPI) leaveGroup(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.LeaveGroupRequest)
	if err := h.auth.authorize(r, acl.Read, acl.Group(req.Group)); err != nil {
		return &kmsg.LeaveGroupResponse{Version: req.Version, ErrorCode: codeOf(err)}
	}
	return h.groups.LeaveGroup(ctx, r.client(), req)
}

// consumerGroupHeartbeat is ConsumerGroupHeartbeat (68), versions 0-1.
func (h *groupAPI) consumerGroupHeartbeat(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.ConsumerGroupHeartbeatRequest)
	if err := cmp.Or(h.require("group.version", 1), h.auth.authorizeMember(r, req.Group, req.SubscribedTopicNames)); err != nil {
		return &kmsg.ConsumerGroupHeartbeatResponse{Version: req.Version, ErrorCode: codeOf(err), ErrorMessage: message(err)}
	}
	return h.groups.ConsumerGroupHeartbeat(ctx, r.client(), h.auth.topicFilter(r), req)
}

// listGroups is ListGroups (16), versions 0-5.
func (h *groupAPI) listGroups(ctx context.Context, r *request) kmsg.Response {
	resp := h.groups.ListGroups(ctx, r.client(), r.Request.(*kmsg.ListGroupsRequest))
	if !h.auth.allows(r, acl.Describe, acl.Cluster()) {
		resp.Groups = slices.DeleteFunc(resp.Groups, func(g kmsg.ListGroupsResponseGroup) bool { return !h.auth.allows(r, acl.Describe, acl.Group(g.Group)) })
	}
	return resp
}

// describeGroups is DescribeGroups (15), versions 0-6.
func (h *groupAPI) describeGroups(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.DescribeGroupsRequest)
	rejected := removeRejected(&req.Groups, h.auth.groupCheck(r, acl.Describe), func(id string, err error) kmsg.DescribeGroupsResponseGroup {
		g := kmsg.NewDescribeGroupsResponseGroup()
		g.Group, g.ErrorCode, g.ErrorMessage = id, codeOf(err), message(err)
		return g
	})
	resp := h.groups.DescribeGroups(ctx, r.client(), req)
	for i := range resp.Groups {
		if g := &resp.Groups[i]; req.IncludeAuthorizedOperations && g.ErrorCode == 0 {
			g.AuthorizedOperations = h.auth.authorizedOperations(r, acl.Group(g.Group))
		}
	}
	resp.Groups = append(resp.Groups, rejected...)
	return resp
}

// consumerGroupDescribe is ConsumerGroupDescribe (69), versions 0-1.
func (h *groupAPI) consumerGroupDescribe(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.ConsumerGroupDescribeRequest)
	reject := func(id string, err error) kmsg.ConsumerGroupDescribeResponseGroup {
		g := kmsg.NewConsumerGroupDescribeResponseGroup()
		g.Group, g.ErrorCode, g.ErrorMessage = id, codeOf(err), message(err)
		return g
	}
	check := h.auth.groupCheck(r, acl.Describe)
	rejected := removeRejected(&req.Groups, func(id string) error { return cmp.Or(h.require("group.version", 1), check(id)) }, reject)
	resp := h.groups.ConsumerGroupDescribe(ctx, r.client(), req)
	for i := range resp.Groups {
		g := &resp.Groups[i]
		if err := h.auth.authorizeGroupTopics(r, assignedTopics(g)); err != nil {
			*g = reject(g.Group, err)
		}
		if req.IncludeAuthorizedOperations && g.ErrorCode == 0 {
			g.AuthorizedOperations = h.auth.authorizedOperations(r, acl.Group(g.Group))
		}
	}
	resp.Groups = append(resp.Groups, rejected...)
	return resp
}

func assignedTopics(g *kmsg.ConsumerGroupDescribeResponseGroup) (names []string) {
	for i := range g.Members {
		m := &g.Members[i]
		for _, t := range slices.Concat(m.Assignment.TopicPartitions, m.TargetAssignment.TopicPartitions) {
			names = append(names, t.Topic)
		}
	}
	return names
}

// deleteGroups is DeleteGroups (42), versions 0-3.
func (h *groupAPI) deleteGroups(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.DeleteGroupsRequest)
	rejected := removeRejected(&req.Groups, h.auth.groupCheck(r, acl.Delete), func(id string, err error) kmsg.DeleteGroupsResponseGroup {
		g := kmsg.NewDeleteGroupsResponseGroup()
		g.Group, g.ErrorCode, g.ErrorMessage = id, codeOf(err), message(err)
		return g
	})
	resp := h.shares.DeleteGroups(ctx, r.client(), req)
	resp.Groups = append(resp.Groups, rejected...)
	return resp
}
