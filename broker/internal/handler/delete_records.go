// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/topics"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// DeleteRecords (21), versions 0-2. Kafka Streams purges its repartition topics
// with it.

var errCompacted = errors.New("records of a compacted topic can't be deleted by offset")

func (h *topicAPI) deleteRecords(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.DeleteRecordsRequest)
	resp := req.ResponseKind().(*kmsg.DeleteRecordsResponse)
	ctx, cancel := context.WithTimeout(ctx, time.Duration(req.TimeoutMillis)*time.Millisecond)
	defer cancel()
	last := make(map[topicPartition]int64) // as in Kafka, the last offset wins if a partition is named twice
	for _, rt := range req.Topics {
		for _, rp := range rt.Partitions {
			last[topicPartition{rt.Topic, rp.Partition}] = rp.Offset
		}
	}
	for _, rt := range req.Topics {
		at := kmsg.NewDeleteRecordsResponseTopic()
		at.Topic = rt.Topic
		rejected := codeOf(h.auth.authorize(r, acl.Delete, acl.Topic(rt.Topic)))
		for _, rp := range rt.Partitions {
			tp := topicPartition{rt.Topic, rp.Partition}
			offset, ok := last[tp]
			if !ok {
				continue
			}
			delete(last, tp)
			ap := kmsg.NewDeleteRecordsResponseTopicPartition()
			ap.Partition, ap.LowWatermark, ap.ErrorCode = rp.Partition, -1, rejected
			if rejected == 0 {
				ap.LowWatermark, ap.ErrorCode = h.deletePartitionRecords(ctx, rt.Topic, rp.Partition, offset)
			}
			at.Partitions = append(at.Partitions, ap)
		}
		resp.Topics = append(resp.Topics, at)
	}
	return resp
}

func (h *topicAPI) deletePartitionRecords(ctx context.Context, name string, partition int32, upTo int64) (int64, int16) {
	t, code := lookup(h.topics, false, name, topics.ID{})
	switch {
	case code != 0:
		return -1, code
	case t.Internal:
		return -1, codeOf(topics.ErrInvalid)
	case t.IsMirror():
		return -1, codeOf(topics.ErrMirror)
	case !t.Config().Delete:
		return -1, codeOf(errCompacted)
	}
	p := t.Partition(partition)
	if p == nil {
		return -1, kerr.UnknownTopicOrPartition.Code
	}
	if !p.Leads() {
		return -1, kerr.NotLeaderForPartition.Code
	}
	if !p.KnowsHighWatermark() && (upTo == -1 || upTo > p.HighWatermark()) {
		return -1, kerr.LeaderNotAvailable.Code
	}
	start, err := p.DeleteRecords(upTo)
	if err == nil {
		err = p.AwaitDeletion(ctx, start)
	}
	if err != nil {
		code := codeOf(err)
		if isStorage(code) {
			h.log.Error("delete records", "topic", name, "partition", partition, "err", err)
		}
		return -1, code
	}
	return start, 0
}
