// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/topics"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// DescribeProducers (61), version 0. It lists the idempotent producers that a partition remembers, with the first
// offsets of their open transactions.

func (h *transactionAPI) describeProducers(_ context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.DescribeProducersRequest)
	resp := req.ResponseKind().(*kmsg.DescribeProducersResponse)
	seen := make(map[topicPartition]bool)
	for i := range req.Topics {
		rt := &req.Topics[i]
		at := kmsg.NewDescribeProducersResponseTopic()
		at.Topic = rt.Topic
		rejected := cmp.Or(topics.CheckName(rt.Topic), h.auth.authorize(r, acl.Read, acl.Topic(rt.Topic)))
		text := message(rejected)
		t := h.topics.Named(rt.Topic)
		for _, i := range rt.Partitions {
			tp := topicPartition{rt.Topic, i}
			if seen[tp] {
				continue // duplicates would inflate the response
			}
			seen[tp] = true
			ap := kmsg.NewDescribeProducersResponseTopicPartition()
			ap.Partition = i
			ap.ActiveProducers = []kmsg.DescribeProducersResponseTopicPartitionActiveProducer{}
			switch {
			case rejected != nil:
				ap.ErrorCode, ap.ErrorMessage = codeOf(rejected), text
			case t == nil || t.Partition(i) == nil:
				ap.ErrorCode, ap.ErrorMessage = kerr.UnknownTopicOrPartition.Code, &kerr.UnknownTopicOrPartition.Description
			default:
				ap.ActiveProducers, ap.ErrorCode = activeProducers(t.Partition(i))
			}
			at.Partitions = append(at.Partitions, ap)
		}
		resp.Topics = append(resp.Topics, at)
	}
	return resp
}

func activeProducers(p *topics.Partition) (_ []kmsg.DescribeProducersResponseTopicPartitionActiveProducer, code int16) {
	all := []kmsg.DescribeProducersResponseTopicPartitionActiveProducer{}
	if p.Log == nil {
		return all, kerr.NotLeaderForPartition.Code
	}
	for _, s := range p.Log.Producers() {
		a := kmsg.NewDescribeProducersResponseTopicPartitionActiveProducer()
		a.ProducerID, a.ProducerEpoch, a.LastSequence, a.LastTimestamp = s.ID, int32(s.Epoch), s.LastSequence, s.LastTimestamp
		a.CoordinatorEpoch, a.CurrentTxnStartOffset = s.CoordinatorEpoch, s.TransactionStart
		all = append(all, a)
	}
	return all, 0
}
