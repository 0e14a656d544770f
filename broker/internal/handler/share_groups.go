// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/acl"
)

// shareGroupHeartbeat is ShareGroupHeartbeat (76), version 1.
func (h *shareAPI) shareGroupHeartbeat(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.ShareGroupHeartbeatRequest)
	if err := cmp.Or(h.require(shareFeature, 1), h.auth.authorizeMember(r, req.GroupID, req.SubscribedTopicNames)); err != nil {
		return &kmsg.ShareGroupHeartbeatResponse{Version: req.Version, ErrorCode: codeOf(err), ErrorMessage: message(err)}
	}
	return h.shares.Heartbeat(ctx, r.client(), req)
}

// shareGroupDescribe is ShareGroupDescribe (77), version 1.
func (h *shareAPI) shareGroupDescribe(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.ShareGroupDescribeRequest)
	resp := req.ResponseKind().(*kmsg.ShareGroupDescribeResponse)
	reject := func(id string, err error) kmsg.ShareGroupDescribeResponseGroup {
		g := kmsg.NewShareGroupDescribeResponseGroup()
		g.GroupID, g.ErrorCode, g.ErrorMessage = id, codeOf(err), message(err)
		return g
	}
	resp.Groups = removeRejected(&req.GroupIDs, func(id string) error { return h.checkShareGroup(r, acl.Describe, id) }, reject)
	for _, id := range slices.Compact(slices.Sorted(slices.Values(req.GroupIDs))) {
		g := h.groups.DescribeShareGroup(ctx, id)
		var assigned []string
		for i := range g.Members {
			for _, t := range g.Members[i].Assignment.TopicPartitions {
				assigned = append(assigned, t.Topic)
			}
		}
		if err := h.auth.authorizeGroupTopics(r, assigned); err != nil {
			g = reject(id, err)
		}
		if req.IncludeAuthorizedOperations && g.ErrorCode == 0 {
			g.AuthorizedOperations = h.auth.authorizedOperations(r, acl.Group(id))
		}
		resp.Groups = append(resp.Groups, g)
	}
	return resp
}

// checkShareGroup returns an error unless share groups are enabled and the sender of r may perform op on the group.
func (h *shareAPI) checkShareGroup(r *request, op acl.Operation, id string) error {
	return cmp.Or(h.require(shareFeature, 1), h.auth.authorize(r, op, acl.Group(id)))
}

// isShareAPI reports whether a request key belongs to share groups.
func isShareAPI(key kmsg.Key) bool { return strings.Contains(key.Name(), "Share") }
