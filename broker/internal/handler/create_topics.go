// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/refusal"
	"github.com/millrace/millrace/broker/internal/topics"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// CreateTopics (19), versions 2-7. A topic accepts records as soon as the response is sent.

var (
	errTimedOut   = errors.New("the request's timeout is negative") // as in Kafka, such a request has no effect
	errNamedTwice = refusal.New(kerr.InvalidRequest, "Duplicate topic name.")
)

func (h *topicAPI) createTopics(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.CreateTopicsRequest)
	resp := req.ResponseKind().(*kmsg.CreateTopicsResponse)
	times := make(map[string]int)
	for _, rt := range req.Topics {
		times[rt.Topic]++
	}
	responded := make(map[string]bool)
	for _, rt := range req.Topics {
		if responded[rt.Topic] {
			continue // as in Kafka, a topic that is named twice gets one result
		}
		responded[rt.Topic] = true
		at := kmsg.NewCreateTopicsResponseTopic()
		at.Topic = rt.Topic
		at.NumPartitions, at.ReplicationFactor = -1, -1
		at.Configs = []kmsg.CreateTopicsResponseTopicConfig{} // never null: clients iterate over it
		n, err := h.parseNewTopic(&rt)
		err = cmp.Or(h.auth.authorizeCreation(r, rt.Topic), err)
		switch {
		case req.TimeoutMillis < 0:
			err = errTimedOut
		case times[rt.Topic] > 1:
			err = errNamedTwice
		case err != nil:
		case req.ValidateOnly:
			err = h.topics.CheckNew(n)
			_, _ = rand.Read(at.TopicID[:]) // as in Kafka, a validate-only request gets a random id
		default:
			var t *topics.Topic
			if t, err = h.createWithinQuota(ctx, r, n); err == nil {
				at.TopicID = t.ID
			}
		}
		switch {
		case err != nil:
			h.createFailed(&at, err)
		case !h.auth.allows(r, acl.DescribeConfigs, acl.Topic(rt.Topic)):
			at.ConfigErrorCode = kerr.TopicAuthorizationFailed.Code
		default:
			at.NumPartitions, at.ReplicationFactor = n.Partitions, int16(h.topics.Factor(n))
			at.Configs = h.createdConfigs(n.Configs)
		}
		resp.Topics = append(resp.Topics, at)
	}
	return resp
}

// createWithinQuota creates a topic and charges it to the quota of the sender of r.
func (h *topicAPI) createWithinQuota(ctx context.Context, r *request, n topics.NewTopic) (*topics.Topic, error) {
	if r.usage != nil && h.topics.CheckNew(n) == nil {
		if err := r.usage.Mutate(int(n.Partitions)); err != nil {
			return nil, err
		}
	}
	return h.topics.Create(ctx, n)
}

func (h *topicAPI) createFailed(at *kmsg.CreateTopicsResponseTopic, err error) {
	at.ErrorCode, at.ErrorMessage, at.TopicID = codeOf(err), message(err), topics.ID{}
	if isStorage(at.ErrorCode) {
		h.log.Error("create topic", "topic", at.Topic, "err", err)
	}
}

// parseNewTopic validates a requested topic and converts it for the registry.
func (h *topicAPI) parseNewTopic(rt *kmsg.CreateTopicsRequestTopic) (topics.NewTopic, error) {
	n := topics.NewTopic{Name: rt.Topic, Partitions: rt.NumPartitions}
	if n.Partitions == -1 {
		n.Partitions = h.numPartitions
	}
	if len(rt.ReplicaAssignment) > 0 {
		n.Partitions = int32(len(rt.ReplicaAssignment))
	}
	// Check this first, so that kafka-topics --if-not-exists succeeds even if the rest of the request is invalid.
	if h.topics.Named(n.Name) != nil {
		if err := h.topics.CheckNew(n); err != nil {
			return n, err
		}
	}
	if err := h.checkPlacement(rt); err != nil {
		return n, err
	}
	n.Factor = int(rt.ReplicationFactor)
	n.Assignment = make([][]int32, len(rt.ReplicaAssignment))
	for _, a := range rt.ReplicaAssignment {
		n.Assignment[a.Partition] = a.Replicas
	}
	for _, c := range rt.Configs {
		if c.Value == nil {
			return n, refusal.New(conf.ErrInvalid, "Null value not supported for topic configs: %s", c.Name)
		}
		o, err := conf.Find(kmsg.ConfigResourceTypeTopic, c.Name)
		if err == nil {
			err = o.Check(c.Name, *c.Value)
		}
		if err != nil {
			return n, err
		}
		if n.Configs == nil {
			n.Configs = make(map[string]string)
		}
		n.Configs[c.Name] = *c.Value
	}
	if _, err := conf.ClientChange(nil, n.Configs); err != nil {
		return n, err
	}
	return n, h.topics.Configs.Defaults().CheckTopic(n.Configs)
}

// createdConfigs returns all configs of a new topic, for versions 5 and later.
func (h *topicAPI) createdConfigs(configs map[string]string) []kmsg.CreateTopicsResponseTopicConfig {
	l := &conf.Layers{Topic: configs, Defaults: h.topics.Configs.Defaults()}
	var all []kmsg.CreateTopicsResponseTopicConfig
	for _, o := range l.Listed(kmsg.ConfigResourceTypeTopic) {
		c := kmsg.NewCreateTopicsResponseTopicConfig()
		value, source := l.Value(o)
		c.Name, c.Value, c.Source = o.Topic, &value, int8(source)
		all = append(all, c)
	}
	return all
}
