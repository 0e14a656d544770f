// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/machine"
	"github.com/millrace/millrace/broker/internal/share"
	"github.com/millrace/millrace/broker/internal/topics"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// shareTopic holds the share partitions.
const shareTopic = topics.ShareState

// shareFeature has share groups from level 1 on, and their dead-letter topics from level 2 on.
const shareFeature = "share.version"

// startShares makes the coordinator of share groups, and begins to load their state if there is any.
func (b *Broker) startShares(ctx, serving context.Context) error {
	if err := b.topics.Defaults().CheckShare(nil); err != nil {
		return err
	}
	b.shares = share.New(share.Config{
		Topics: b.topics, Groups: b.groups, OpenLog: b.shareLog, MaxAppendBytes: maxGroupAppend, Closing: serving.Done(), Logger: b.log,
		DeadLetters: func() bool { return b.require(shareFeature, 2) == nil },
	})
	b.counts.more = append(b.counts.more, b.shares.Collector())
	if t := b.topics.Named(shareTopic); t == nil || !t.Internal || b.cluster != nil {
		return nil
	}
	return b.shares.Open(ctx)
}

func (b *Broker) shareLog(ctx context.Context) (machine.Log, int32, error) {
	t, err := b.stateTopic(ctx, shareTopic, int32(b.topics.Defaults().Int("share.coordinator.state.topic.num.partitions")))
	if err != nil {
		return nil, 0, err
	}
	if !t.Internal {
		return nil, 0, fmt.Errorf("a client has created the topic %s: delete it", shareTopic)
	}
	return b.stateLog(t), int32(len(t.Partitions())), nil
}

// shareGroupHeartbeat is ShareGroupHeartbeat (76), version 1.
func (b *Broker) shareGroupHeartbeat(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.ShareGroupHeartbeatRequest)
	if err := cmp.Or(b.require(shareFeature, 1), b.authorizeMember(r, req.GroupID, req.SubscribedTopicNames)); err != nil {
		return &kmsg.ShareGroupHeartbeatResponse{Version: req.Version, ErrorCode: codeOf(err), ErrorMessage: message(err)}
	}
	return b.shares.Heartbeat(ctx, r.client(), req)
}

// shareGroupDescribe is ShareGroupDescribe (77), version 1.
func (b *Broker) shareGroupDescribe(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.ShareGroupDescribeRequest)
	resp := req.ResponseKind().(*kmsg.ShareGroupDescribeResponse)
	refuse := func(id string, err error) kmsg.ShareGroupDescribeResponseGroup {
		g := kmsg.NewShareGroupDescribeResponseGroup()
		g.GroupID, g.ErrorCode, g.ErrorMessage = id, codeOf(err), message(err)
		return g
	}
	resp.Groups = sift(&req.GroupIDs, func(id string) error { return b.checkShareGroup(r, acl.Describe, id) }, refuse)
	for _, id := range slices.Compact(slices.Sorted(slices.Values(req.GroupIDs))) {
		g := b.groups.DescribeShareGroup(ctx, id)
		var assigned []string
		for i := range g.Members {
			for _, t := range g.Members[i].Assignment.TopicPartitions {
				assigned = append(assigned, t.Topic)
			}
		}
		if err := b.hiddenTopics(r, assigned); err != nil {
			g = refuse(id, err)
		}
		if req.IncludeAuthorizedOperations && g.ErrorCode == 0 {
			g.AuthorizedOperations = b.authorizedOperations(r, acl.Group(id))
		}
		resp.Groups = append(resp.Groups, g)
	}
	return resp
}

// checkShareGroup returns an error unless share groups are switched on and the sender of r may do op on one.
func (b *Broker) checkShareGroup(r *request, op acl.Operation, id string) error {
	return cmp.Or(b.require(shareFeature, 1), b.authorize(r, op, acl.Group(id)))
}

// isOfShareGroups reports whether only share groups have a request.
func isOfShareGroups(key kmsg.Key) bool { return strings.Contains(key.Name(), "Share") }
