// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/acl"
)

// The requests that the group coordinator answers: see package group.

// joinGroup is JoinGroup (11), versions 0-9.
func (b *Broker) joinGroup(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.JoinGroupRequest)
	if err := b.authorize(r, acl.Read, acl.Group(req.Group)); err != nil {
		return &kmsg.JoinGroupResponse{Version: req.Version, ErrorCode: codeOf(err), Generation: -1}
	}
	return b.groups.JoinGroup(ctx, r.client(), req)
}

// syncGroup is SyncGroup (14), versions 0-5.
func (b *Broker) syncGroup(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.SyncGroupRequest)
	if req.Version >= 5 && (req.ProtocolType == nil || req.Protocol == nil) { // KIP-559
		resp := req.ResponseKind().(*kmsg.SyncGroupResponse)
		resp.ErrorCode = kerr.InconsistentGroupProtocol.Code
		return resp
	}
	if err := b.authorize(r, acl.Read, acl.Group(req.Group)); err != nil {
		return &kmsg.SyncGroupResponse{Version: req.Version, ErrorCode: codeOf(err)}
	}
	return b.groups.SyncGroup(ctx, r.client(), req)
}

// heartbeat is Heartbeat (12), versions 0-4.
func (b *Broker) heartbeat(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.HeartbeatRequest)
	if err := b.authorize(r, acl.Read, acl.Group(req.Group)); err != nil {
		return &kmsg.HeartbeatResponse{Version: req.Version, ErrorCode: codeOf(err)}
	}
	return b.groups.Heartbeat(ctx, r.client(), req)
}

// leaveGroup is LeaveGroup (13), versions 0-5.
func (b *Broker) leaveGroup(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.LeaveGroupRequest)
	if err := b.authorize(r, acl.Read, acl.Group(req.Group)); err != nil {
		return &kmsg.LeaveGroupResponse{Version: req.Version, ErrorCode: codeOf(err)}
	}
	return b.groups.LeaveGroup(ctx, r.client(), req)
}

// consumerGroupHeartbeat is ConsumerGroupHeartbeat (68), versions 0-1.
func (b *Broker) consumerGroupHeartbeat(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.ConsumerGroupHeartbeatRequest)
	if err := cmp.Or(b.require("group.version", 1), b.authorizeMember(r, req.Group, req.SubscribedTopicNames)); err != nil {
		return &kmsg.ConsumerGroupHeartbeatResponse{Version: req.Version, ErrorCode: codeOf(err), ErrorMessage: message(err)}
	}
	return b.groups.ConsumerGroupHeartbeat(ctx, r.client(), b.sightOf(r), req)
}

// listGroups is ListGroups (16), versions 0-5.
func (b *Broker) listGroups(ctx context.Context, r *request) kmsg.Response {
	resp := b.groups.ListGroups(ctx, r.client(), r.Request.(*kmsg.ListGroupsRequest))
	if !b.allows(r, acl.Describe, acl.Cluster()) {
		resp.Groups = slices.DeleteFunc(resp.Groups, func(g kmsg.ListGroupsResponseGroup) bool { return !b.allows(r, acl.Describe, acl.Group(g.Group)) })
	}
	return resp
}

// describeGroups is DescribeGroups (15), versions 0-6.
func (b *Broker) describeGroups(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.DescribeGroupsRequest)
	refused := sift(&req.Groups, b.groupCheck(r, acl.Describe), func(id string, err error) kmsg.DescribeGroupsResponseGroup {
		g := kmsg.NewDescribeGroupsResponseGroup()
		g.Group, g.ErrorCode, g.ErrorMessage = id, codeOf(err), message(err)
		return g
	})
	resp := b.groups.DescribeGroups(ctx, r.client(), req)
	for i := range resp.Groups {
		if g := &resp.Groups[i]; req.IncludeAuthorizedOperations && g.ErrorCode == 0 {
			g.AuthorizedOperations = b.authorizedOperations(r, acl.Group(g.Group))
		}
	}
	resp.Groups = append(resp.Groups, refused...)
	return resp
}

// consumerGroupDescribe is ConsumerGroupDescribe (69), versions 0-1.
func (b *Broker) consumerGroupDescribe(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.ConsumerGroupDescribeRequest)
	refuse := func(id string, err error) kmsg.ConsumerGroupDescribeResponseGroup {
		g := kmsg.NewConsumerGroupDescribeResponseGroup()
		g.Group, g.ErrorCode, g.ErrorMessage = id, codeOf(err), message(err)
		return g
	}
	check := b.groupCheck(r, acl.Describe)
	refused := sift(&req.Groups, func(id string) error { return cmp.Or(b.require("group.version", 1), check(id)) }, refuse)
	resp := b.groups.ConsumerGroupDescribe(ctx, r.client(), req)
	for i := range resp.Groups {
		g := &resp.Groups[i]
		if err := b.hiddenTopics(r, assignedTopics(g)); err != nil {
			*g = refuse(g.Group, err)
		}
		if req.IncludeAuthorizedOperations && g.ErrorCode == 0 {
			g.AuthorizedOperations = b.authorizedOperations(r, acl.Group(g.Group))
		}
	}
	resp.Groups = append(resp.Groups, refused...)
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
func (b *Broker) deleteGroups(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.DeleteGroupsRequest)
	refused := sift(&req.Groups, b.groupCheck(r, acl.Delete), func(id string, err error) kmsg.DeleteGroupsResponseGroup {
		g := kmsg.NewDeleteGroupsResponseGroup()
		g.Group, g.ErrorCode, g.ErrorMessage = id, codeOf(err), message(err)
		return g
	})
	resp := b.shares.DeleteGroups(ctx, r.client(), req)
	resp.Groups = append(resp.Groups, refused...)
	return resp
}
