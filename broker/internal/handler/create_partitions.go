// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/refusal"
	"github.com/millrace/millrace/broker/internal/topics"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// CreatePartitions (37), versions 0-3.

func (h *topicAPI) createPartitions(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.CreatePartitionsRequest)
	resp := req.ResponseKind().(*kmsg.CreatePartitionsResponse)
	resp.Topics = removeRejected(&req.Topics, func(t kmsg.CreatePartitionsRequestTopic) error {
		return h.auth.authorize(r, acl.Alter, acl.Topic(t.Topic))
	}, func(t kmsg.CreatePartitionsRequestTopic, err error) kmsg.CreatePartitionsResponseTopic {
		return kmsg.CreatePartitionsResponseTopic{Topic: t.Topic, ErrorCode: codeOf(err), ErrorMessage: message(err)}
	})
	times := make(map[string]int)
	for i := range req.Topics {
		times[req.Topics[i].Topic]++
	}
	for _, rt := range req.Topics {
		n := times[rt.Topic]
		if n == 0 {
			continue // already in the response
		}
		times[rt.Topic] = 0
		at := kmsg.NewCreatePartitionsResponseTopic()
		at.Topic = rt.Topic
		err := errNamedTwice
		if req.TimeoutMillis < 0 {
			err = errTimedOut
		} else if n == 1 {
			err = h.addPartitions(ctx, r, &rt, req.ValidateOnly)
		}
		at.ErrorCode, at.ErrorMessage = codeOf(err), message(err)
		if isStorage(at.ErrorCode) {
			h.log.Error("create partitions", "topic", rt.Topic, "err", err)
		}
		resp.Topics = append(resp.Topics, at)
	}
	return resp
}

func (h *topicAPI) addPartitions(ctx context.Context, r *request, rt *kmsg.CreatePartitionsRequestTopic, validateOnly bool) error {
	t := h.topics.Named(rt.Topic)
	if t == nil {
		return kerr.UnknownTopicOrPartition
	}
	if err := h.topics.CheckGrowth(t, rt.Count); err != nil {
		return err
	}
	if t.Internal {
		return fmt.Errorf("%w: %q is internal", topics.ErrInvalid, t.Name)
	}
	if t.IsMirror() {
		return topics.ErrMirror
	}
	if n := int(rt.Count) - len(t.Partitions()); rt.Assignment != nil && len(rt.Assignment) != n {
		return refusal.New(kerr.InvalidReplicaAssignment,
			"Attempted to add %d additional partition(s), but only %d assignment(s) were specified.", n, len(rt.Assignment))
	}
	var assignment [][]int32
	for _, a := range rt.Assignment {
		assignment = append(assignment, a.Replicas)
		if err := h.checkReplicas(a.Replicas, t.Factor()); err != nil {
			return err
		}
	}
	if validateOnly {
		return nil
	}
	if err := r.usage.Mutate(max(int(rt.Count)-len(t.Partitions()), 0)); err != nil {
		return err
	}
	return h.topics.AddPartitions(ctx, rt.Topic, rt.Count, assignment)
}
