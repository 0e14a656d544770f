// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/acl"
)

// OffsetForLeaderEpoch (23), versions 2-4. It returns the end offset of a leader epoch, so that clients can detect log
// truncation (KIP-320).

func (h *fetchAPI) offsetForLeaderEpoch(_ context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.OffsetForLeaderEpochRequest)
	resp := req.ResponseKind().(*kmsg.OffsetForLeaderEpochResponse)
	follower := h.auth.allows(r, acl.ClusterAction, acl.Cluster())
	for _, rt := range req.Topics {
		at := kmsg.NewOffsetForLeaderEpochResponseTopic()
		at.Topic = rt.Topic
		var rejected int16
		if !follower {
			rejected = codeOf(h.auth.authorize(r, acl.Describe, acl.Topic(rt.Topic)))
		}
		for _, rp := range rt.Partitions {
			ap := kmsg.NewOffsetForLeaderEpochResponseTopicPartition()
			ap.Partition, ap.LeaderEpoch, ap.EndOffset = rp.Partition, -1, -1
			if ap.ErrorCode = rejected; rejected == 0 {
				h.epochEnd(rt.Topic, &rp, &ap)
			}
			at.Partitions = append(at.Partitions, ap)
		}
		resp.Topics = append(resp.Topics, at)
	}
	return resp
}

func (h *fetchAPI) epochEnd(name string, q *kmsg.OffsetForLeaderEpochRequestTopicPartition, a *kmsg.OffsetForLeaderEpochResponseTopicPartition) {
	p, code := h.lookupPartition(name, q.Partition, q.CurrentLeaderEpoch)
	if code != 0 {
		a.ErrorCode = code
		return
	}
	a.LeaderEpoch, a.EndOffset = p.EndOfEpoch(q.LeaderEpoch)
}
