// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/group/tasks"
	"github.com/millrace/millrace/broker/internal/refusal"
	"github.com/millrace/millrace/broker/internal/statelog"
	"github.com/millrace/millrace/broker/internal/topics"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// The requests of streams groups (KIP-1071, KIP-1331): see package group.

// streamsGroupHeartbeat is StreamsGroupHeartbeat (88), versions 0-1.
func (h *groupAPI) streamsGroupHeartbeat(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.StreamsGroupHeartbeatRequest)
	err := h.checkStreamsGroup(r, acl.Read, req.Group)
	if err == nil && req.Topology != nil {
		err = h.checkTopology(r, req.Topology)
	}
	if err != nil {
		resp := req.ResponseKind().(*kmsg.StreamsGroupHeartbeatResponse)
		resp.ErrorCode, resp.ErrorMessage, resp.Status = codeOf(err), message(err), []tasks.Status{}
		return resp
	}
	resp, missing := h.groups.StreamsGroupHeartbeat(ctx, r.client(), req)
	for i := range resp.Status {
		if s := &resp.Status[i]; s.StatusCode == tasks.MissingInternalTopics {
			if err := h.createInternalTopics(ctx, r, missing); err != nil {
				h.log.Warn("create an internal topic of a streams group", "group", req.Group, "err", err)
				s.StatusDetail += fmt.Sprintf("; Creation failed: %.1000s", err)
			}
		}
	}
	return resp
}

// checkStreamsGroup returns an error unless streams groups are enabled and the sender of r may perform op on the group.
func (h *groupAPI) checkStreamsGroup(r *request, op acl.Operation, group string) error {
	return cmp.Or(h.require("streams.version", 1), h.auth.authorize(r, op, acl.Group(group)))
}

// checkTopology validates and authorizes the topics that a topology names.
func (h *groupAPI) checkTopology(r *request, t *tasks.Topology) error {
	for _, name := range tasks.Topics(t) {
		if topics.CheckName(name) != nil {
			return refusal.New(kerr.StreamsInvalidTopology, "The topology names %q, which is not a valid topic name.", name)
		}
		if name == statelog.OffsetsTopic || name == statelog.TransactionsTopic || name == statelog.ShareTopic {
			return refusal.New(kerr.StreamsInvalidTopology, "The topology names %s, which is an internal topic of the broker.", name)
		}
		if err := h.auth.authorize(r, acl.Describe, acl.Topic(name)); err != nil {
			return err
		}
	}
	return nil
}

// createInternalTopics creates as many of the missing topics as it can, and returns the first error. The next heartbeat
// retries the failed ones.
func (h *groupAPI) createInternalTopics(ctx context.Context, r *request, missing []kmsg.TopicInfo) (first error) {
	for _, t := range missing {
		if err := h.createInternalTopic(ctx, r, t); first == nil && err != nil && !errors.Is(err, topics.ErrExists) {
			first = fmt.Errorf("%s: %w", t.Topic, err)
		}
	}
	return first
}

// createInternalTopic creates t with the permissions and the quota of the sender of r.
func (h *groupAPI) createInternalTopic(ctx context.Context, r *request, t kmsg.TopicInfo) error {
	if err := h.auth.authorizeCreation(r, t.Topic); err != nil {
		return err
	}
	rt := kmsg.CreateTopicsRequestTopic{Topic: t.Topic, NumPartitions: t.NumPartitions, ReplicationFactor: cmp.Or(t.ReplicationFactor, -1)}
	for _, c := range t.Configs {
		rt.Configs = append(rt.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: c.Key, Value: &c.Value})
	}
	n, err := h.creator.parseNewTopic(&rt)
	if err == nil {
		_, err = h.creator.createWithinQuota(ctx, r, n)
	}
	return err
}

// streamsGroupDescribe is StreamsGroupDescribe (89), versions 0-1.
func (h *groupAPI) streamsGroupDescribe(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.StreamsGroupDescribeRequest)
	reject := func(id string, err error) kmsg.StreamsGroupDescribeResponseGroup {
		g := kmsg.NewStreamsGroupDescribeResponseGroup()
		g.Group, g.ErrorCode, g.ErrorMessage = id, codeOf(err), message(err)
		return g
	}
	rejected := removeRejected(&req.Groups, func(id string) error { return h.checkStreamsGroup(r, acl.Describe, id) }, reject)
	resp := h.groups.StreamsGroupDescribe(ctx, req)
	for i := range resp.Groups {
		g := &resp.Groups[i]
		if g.ErrorCode != 0 {
			continue
		}
		if err := h.auth.authorizeGroupTopics(r, topologyTopics(g.Topology)); err != nil {
			*g = reject(g.Group, err)
		} else if req.IncludeAuthorizedOperations {
			g.AuthorizedOperations = h.auth.authorizedOperations(r, acl.Group(g.Group))
		}
	}
	resp.Groups = append(resp.Groups, rejected...)
	return resp
}

func topologyTopics(t *kmsg.StreamsGroupDescribeResponseGroupTopology) (names []string) {
	for _, s := range t.Subtopologies {
		internal := tasks.Names(slices.Concat(s.RepartitionSourceTopics, s.StateChangelogTopics))
		names = append(names, slices.Concat(s.SourceTopics, s.RepartitionSinkTopics, internal)...)
	}
	return names
}

// updateTopologyDescription is StreamsGroupTopologyDescriptionUpdate (93), version 0.
func (h *groupAPI) updateTopologyDescription(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.StreamsGroupTopologyDescriptionUpdateRequest)
	if err := h.checkStreamsGroup(r, acl.Read, req.Group); err != nil {
		resp := req.ResponseKind().(*kmsg.StreamsGroupTopologyDescriptionUpdateResponse)
		resp.ErrorCode, resp.ErrorMessage = codeOf(err), message(err)
		return resp
	}
	return h.groups.UpdateTopologyDescription(ctx, req)
}
