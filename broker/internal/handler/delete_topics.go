// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"cmp"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/topics"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// DeleteTopics (20), versions 1-6, by name or, from version 6, by id. A topic and its committed offsets are permanently
// deleted before the response is sent.

func (h *topicAPI) deleteTopics(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.DeleteTopicsRequest)
	resp := req.ResponseKind().(*kmsg.DeleteTopicsResponse)
	requested := req.Topics
	for i := range req.TopicNames {
		q := kmsg.NewDeleteTopicsRequestTopic()
		q.Topic = &req.TopicNames[i]
		requested = append(requested, q)
	}
	resp.Topics = h.denyDeletions(r, &requested)
	times := make(map[topicToDelete]int)
	byName, byID := make(map[topicToDelete]*string), make(map[topicToDelete]bool)
	for _, q := range requested {
		key := h.keyToDelete(&q)
		times[key]++
		byName[key], byID[key] = cmp.Or(q.Topic, byName[key]), byID[key] || q.Topic == nil
	}
	for _, q := range requested {
		key := h.keyToDelete(&q)
		n := times[key]
		if n == 0 {
			continue // already in the response
		}
		times[key] = 0
		at := kmsg.NewDeleteTopicsResponseTopic()
		at.Topic, at.TopicID = q.Topic, q.TopicID
		if req.TimeoutMillis < 0 {
			at.ErrorCode, at.ErrorMessage = codeOf(errTimedOut), message(errTimedOut)
			resp.Topics = append(resp.Topics, at)
			continue
		}
		t, code := h.toDelete(&q)
		if n > 1 {
			t, code, at.Topic = nil, kerr.InvalidRequest.Code, byName[key]
		}
		if t != nil {
			at.Topic, at.TopicID = &t.Name, t.ID
		}
		if at.ErrorCode = code; code == 0 {
			h.deleteTopic(ctx, r, t, &at)
		} else {
			at.ErrorMessage = new(deletionErrorText(&q, code, byName[key] != nil && byID[key]))
		}
		resp.Topics = append(resp.Topics, at)
	}
	return resp
}

// denyDeletions filters the given list: it removes the topics that the client may not delete, and returns their
// results. As in Kafka, the Delete permission on the cluster covers all topics. If a topic does not exist, only a
// client that may describe the topic learns that.
func (h *topicAPI) denyDeletions(r *request, requested *[]kmsg.DeleteTopicsRequestTopic) []kmsg.DeleteTopicsResponseTopic {
	if h.auth.allows(r, acl.Delete, acl.Cluster()) {
		return nil
	}
	return removeRejected(requested, func(q kmsg.DeleteTopicsRequestTopic) error {
		if q.Topic == nil {
			return h.auth.authorizeTopic(r, acl.Delete, true, "", q.TopicID)
		}
		if h.auth.mayDescribe(r, *q.Topic) && h.topics.Named(*q.Topic) == nil {
			return kerr.UnknownTopicOrPartition
		}
		if err := h.auth.authorize(r, acl.Delete, acl.Topic(*q.Topic)); err != nil {
			return err
		}
		return h.auth.authorize(r, acl.Describe, acl.Topic(*q.Topic))
	}, func(q kmsg.DeleteTopicsRequestTopic, err error) kmsg.DeleteTopicsResponseTopic {
		if name, ok := h.topicName(q.TopicID); ok && h.auth.mayDescribe(r, name) {
			q.Topic = &name
		}
		return kmsg.DeleteTopicsResponseTopic{Topic: q.Topic, TopicID: q.TopicID, ErrorCode: codeOf(err), ErrorMessage: message(err)}
	})
}

// deletionErrorText returns Kafka's text for an error code. bothWays means that the request names the topic both by
// name and by id.
func deletionErrorText(q *kmsg.DeleteTopicsRequestTopic, code int16, bothWays bool) string {
	switch hasName, hasID := q.Topic != nil, q.TopicID != [16]byte{}; {
	case code != kerr.InvalidRequest.Code:
		return kerr.TypedErrorForCode(code).Description
	case hasName && hasID:
		return "You may not specify both topic name and topic id."
	case bothWays:
		return "The provided topic name maps to an ID that was already supplied."
	case hasName:
		return errNamedTwice.Error()
	case hasID:
		return "Duplicate topic id."
	default:
		return "Neither topic name nor id were specified."
	}
}

// A topicToDelete identifies a topic in a request, in order to find duplicates. An existing topic is identified by its
// id, and a missing one as the request names it. As in Kafka, duplicates are rejected, even if the request names a
// topic once by name and once by id.
type topicToDelete struct {
	name string
	id   topics.ID
}

func (h *topicAPI) keyToDelete(q *kmsg.DeleteTopicsRequestTopic) topicToDelete {
	if t, code := h.toDelete(q); code == 0 {
		return topicToDelete{id: t.ID}
	}
	k := topicToDelete{id: q.TopicID}
	if q.Topic != nil {
		k.name = *q.Topic
	}
	return k
}

func (h *topicAPI) toDelete(q *kmsg.DeleteTopicsRequestTopic) (*topics.Topic, int16) {
	switch {
	case q.Topic != nil && q.TopicID != [16]byte{}, q.Topic == nil && q.TopicID == [16]byte{}:
		return nil, kerr.InvalidRequest.Code
	case q.Topic == nil:
		return lookup(h.topics, true, "", q.TopicID)
	default:
		return lookup(h.topics, false, *q.Topic, topics.ID{})
	}
}

func (h *topicAPI) deleteTopic(ctx context.Context, r *request, t *topics.Topic, at *kmsg.DeleteTopicsResponseTopic) {
	var err error
	if t.Internal {
		err = fmt.Errorf("%w: %q is internal", topics.ErrInvalid, t.Name)
	} else if err = r.usage.Mutate(len(t.Partitions())); err == nil {
		err = h.topics.Delete(ctx, t.ID)
	}
	at.ErrorCode, at.ErrorMessage = codeOf(err), message(err)
	if isStorage(at.ErrorCode) {
		h.log.Error("delete topic", "topic", t.Name, "err", err)
	}
	if err == nil && h.cluster == nil { // in a cluster, each broker learns of the deletion from the metadata
		h.groups.TopicDeleted(t.Name)
		h.shares.TopicDeleted(ctx)
	}
}
