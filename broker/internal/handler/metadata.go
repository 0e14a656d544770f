// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/topics"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// Metadata (3), versions 0-13. An auto-created topic appears in the same response, whereas Kafka first returns
// LEADER_NOT_AVAILABLE. A request for all topics returns the topics that the client may describe.

func (h *topicAPI) metadata(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.MetadataRequest)
	resp := req.ResponseKind().(*kmsg.MetadataResponse)
	if req.Version < 12 && slices.ContainsFunc(req.Topics, func(q kmsg.MetadataRequestTopic) bool { return q.Topic == nil || q.TopicID != topics.ID{} }) {
		return rejectMetadata(req, resp, kerr.InvalidRequest.Code)
	}
	if slices.ContainsFunc(req.Topics, func(q kmsg.MetadataRequestTopic) bool { return q.Topic == nil && q.TopicID == topics.ID{} }) {
		// Kafka returns this code for a topic that has neither a name nor an id.
		return rejectMetadata(req, resp, kerr.UnknownServerError.Code)
	}
	live := h.liveNodes(r.conn.Listener)
	for _, n := range live {
		resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: n.id, Host: n.host, Port: n.port, Rack: n.rack})
	}
	resp.ClusterID = &h.topics.ClusterID
	resp.ControllerID = h.controller(live)
	if req.IncludeClusterAuthorizedOperations {
		resp.AuthorizedOperations = h.auth.clusterOperations(r)
	}
	resp.Topics = []kmsg.MetadataResponseTopic{}
	if req.Topics == nil || req.Version == 0 && len(req.Topics) == 0 {
		for _, t := range h.topics.All() {
			if h.auth.mayDescribe(r, t.Name) {
				resp.Topics = append(resp.Topics, describeTopic(t, live))
			}
		}
	} else {
		type topicKey struct {
			id   topics.ID
			name string
		}
		seen := make(map[topicKey]bool)
		for _, q := range req.Topics {
			key := topicKey{id: q.TopicID}
			if q.Topic != nil {
				key.name = *q.Topic
			}
			if seen[key] {
				continue // as in Kafka, each topic appears once
			}
			seen[key] = true
			t := h.findTopic(ctx, r, req, &q, live)
			if key = (topicKey{id: t.TopicID}); t.ErrorCode == 0 && q.TopicID == (topics.ID{}) {
				if seen[key] {
					continue // the request also names it by id
				}
				seen[key] = true
			}
			resp.Topics = append(resp.Topics, t)
		}
	}
	if req.IncludeTopicAuthorizedOperations {
		for i := range resp.Topics {
			if t := &resp.Topics[i]; t.Topic != nil && t.ErrorCode != kerr.TopicAuthorizationFailed.Code {
				t.AuthorizedOperations = h.auth.authorizedOperations(r, acl.Topic(*t.Topic))
			}
		}
	}
	return resp
}

// rejectMetadata rejects a whole request: one that names topics by id before v12, or has a topic with neither name nor
// id. The response has only errors.
func rejectMetadata(req *kmsg.MetadataRequest, resp *kmsg.MetadataResponse, code int16) kmsg.Response {
	resp.ControllerID, resp.ErrorCode = -1, code
	for i := range req.Topics {
		none := kmsg.NewMetadataResponseTopic()
		none.ErrorCode = code
		none.Topic, none.TopicID = new(string), req.Topics[i].TopicID
		if req.Topics[i].Topic != nil {
			none.Topic = req.Topics[i].Topic
		}
		resp.Topics = append(resp.Topics, none)
	}
	return resp
}

// findTopic describes one requested topic, and creates it first if it is missing and auto-creation is allowed.
func (h *topicAPI) findTopic(ctx context.Context, r *request, req *kmsg.MetadataRequest, q *kmsg.MetadataRequestTopic, live nodeList) kmsg.MetadataResponseTopic {
	none := kmsg.NewMetadataResponseTopic()
	none.Topic, none.TopicID = q.Topic, q.TopicID
	none.Partitions = []kmsg.MetadataResponseTopicPartition{}
	if q.TopicID != [16]byte{} {
		if err := h.auth.authorizeTopic(r, acl.Describe, true, "", q.TopicID); err != nil {
			none.Topic, none.ErrorCode = nil, codeOf(err)
			return none
		}
		if t := h.topics.WithID(q.TopicID); t != nil {
			return describeTopic(t, live)
		}
		none.ErrorCode = kerr.UnknownTopicID.Code
		return none
	}
	if q.Topic == nil {
		none.ErrorCode = kerr.InvalidRequest.Code
		return none
	}
	if none.ErrorCode = codeOf(h.auth.authorize(r, acl.Describe, acl.Topic(*q.Topic))); none.ErrorCode != 0 {
		return none
	}
	if t := h.topics.Named(*q.Topic); t != nil {
		return describeTopic(t, live)
	}
	if err := topics.CheckName(*q.Topic); err != nil {
		none.ErrorCode = codeOf(err)
		return none
	}
	if wantsCreation := req.Version < 4 || req.AllowAutoTopicCreation; !wantsCreation || !h.autoCreate {
		h.noteUnknownTopic(r, *q.Topic, wantsCreation)
		none.ErrorCode = kerr.UnknownTopicOrPartition.Code
		return none
	}
	if none.ErrorCode = codeOf(h.auth.authorizeCreation(r, *q.Topic)); none.ErrorCode != 0 {
		return none
	}
	t, err := h.createWithinQuota(ctx, r, topics.NewTopic{Name: *q.Topic, Partitions: h.numPartitions})
	if err == nil {
		return describeTopic(t, live)
	}
	if t := h.topics.Named(*q.Topic); t != nil { // another request has created it in the meantime
		return describeTopic(t, live)
	}
	if errors.Is(err, kerr.ThrottlingQuotaExceeded) || errors.Is(err, kerr.RequestTimedOut) {
		none.ErrorCode = kerr.LeaderNotAvailable.Code // clients retry
		return none
	}
	h.log.Error("auto-creation of a topic", "topic", *q.Topic, "err", err)
	none.ErrorCode = codeOf(err)
	return none
}

func describeTopic(t *topics.Topic, live nodeList) kmsg.MetadataResponseTopic {
	mt := kmsg.NewMetadataResponseTopic()
	mt.Topic, mt.TopicID, mt.IsInternal = &t.Name, t.ID, t.Internal
	for _, p := range t.Partitions() {
		mp := kmsg.NewMetadataResponseTopicPartition()
		s := viewOf(p, live)
		mp.Partition, mp.ErrorCode, mp.Leader, mp.LeaderEpoch = p.Index, s.code, s.Leader, s.LeaderEpoch
		mp.Replicas, mp.ISR, mp.OfflineReplicas = s.Replicas, s.ISR, s.offline
		mt.Partitions = append(mt.Partitions, mp)
	}
	return mt
}
