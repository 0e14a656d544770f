// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"context"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/acl"
)

// ListOffsets (2), versions 1-11. There is no tiered storage, so the earliest local offset is the log start, and there
// are no tiered or pending offsets.

// Timestamps with a special meaning.
const (
	latestOffset        = -1
	earliestOffset      = -2
	maxTimestampOffset  = -3 // KIP-734
	earliestLocalOffset = -4 // KIP-405
	latestTieredOffset  = -5 // KIP-1005
	earliestPending     = -6 // KIP-1023
)

func (h *fetchAPI) listOffsets(_ context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.ListOffsetsRequest)
	resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
	twice := duplicatePartitions(req)
	at := make(map[string]int) // by topic, its index in resp.Topics; as in Kafka, nothing is listed twice
	for _, rt := range req.Topics {
		denied := codeOf(h.auth.authorize(r, acl.Describe, acl.Topic(rt.Topic)))
		for _, rp := range rt.Partitions {
			tp := topicPartition{rt.Topic, rp.Partition}
			responded, rejected := twice[tp]
			if responded {
				continue
			}
			ap := kmsg.NewListOffsetsResponseTopicPartition()
			ap.Partition = rp.Partition
			switch {
			case req.IsolationLevel != 0 && req.IsolationLevel != 1:
				ap.ErrorCode = kerr.UnknownServerError.Code // Kafka's code
			case denied != 0:
				ap.ErrorCode = denied
			case rejected:
				twice[tp] = true
				ap.ErrorCode = kerr.InvalidRequest.Code
			default:
				h.listOffset(req, rt.Topic, &rp, &ap)
			}
			i, ok := at[rt.Topic]
			if !ok {
				i = len(resp.Topics)
				at[rt.Topic] = i
				t := kmsg.NewListOffsetsResponseTopic()
				t.Topic = rt.Topic
				resp.Topics = append(resp.Topics, t)
			}
			resp.Topics[i].Partitions = append(resp.Topics[i].Partitions, ap)
		}
	}
	return resp
}

type topicPartition struct {
	topic     string
	partition int32
}

// duplicatePartitions returns the partitions that a request names more than once. All values in the map are false. The
// caller sets a value to true once it has added the partition to the response.
func duplicatePartitions(req *kmsg.ListOffsetsRequest) map[topicPartition]bool {
	seen := make(map[topicPartition]bool)
	twice := make(map[topicPartition]bool)
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			tp := topicPartition{t.Topic, p.Partition}
			if seen[tp] {
				twice[tp] = false
			}
			seen[tp] = true
		}
	}
	return twice
}

// firstVersion returns the first request version that supports a special timestamp.
func firstVersion(timestamp int64) int16 {
	switch timestamp {
	case latestOffset, earliestOffset:
		return 1
	case maxTimestampOffset:
		return 7
	case earliestLocalOffset:
		return 8
	case latestTieredOffset:
		return 9
	case earliestPending:
		return 11
	default:
		return math.MaxInt16
	}
}

func (h *fetchAPI) listOffset(req *kmsg.ListOffsetsRequest, name string, q *kmsg.ListOffsetsRequestTopicPartition, a *kmsg.ListOffsetsResponseTopicPartition) {
	p, code := h.lookupPartition(name, q.Partition, q.CurrentLeaderEpoch)
	if code != 0 {
		a.ErrorCode = code
		return
	}
	if q.Timestamp < 0 && req.Version < firstVersion(q.Timestamp) {
		a.ErrorCode = kerr.UnsupportedVersion.Code
		return
	}
	if q.Timestamp != earliestOffset && q.Timestamp != earliestLocalOffset && !p.KnowsHighWatermark() { // KIP-207
		if a.ErrorCode = kerr.OffsetNotAvailable.Code; req.Version < 5 {
			a.ErrorCode = kerr.LeaderNotAvailable.Code
		}
		return
	}
	end := p.HighWatermark()
	if req.IsolationLevel == 1 {
		end = p.Stable()
	}
	var ok bool
	var err error
	switch q.Timestamp {
	case latestOffset:
		a.Offset, a.LeaderEpoch = end, p.Epoch // the epoch of the next record
		return
	case earliestOffset, earliestLocalOffset:
		a.Offset = p.Log.LogStartOffset()
		a.LeaderEpoch = p.EpochAt(a.Offset)
		return
	case latestTieredOffset, earliestPending:
		return
	case maxTimestampOffset:
		a.Offset, a.Timestamp, a.LeaderEpoch, ok, err = p.Log.MaxTimestamp(end)
	default:
		a.Offset, a.Timestamp, a.LeaderEpoch, ok, err = p.Log.OffsetForTimestamp(q.Timestamp, end)
	}
	if a.ErrorCode = codeOf(err); !ok || err != nil {
		a.Offset, a.Timestamp, a.LeaderEpoch = -1, -1, -1
	}
	if isStorage(a.ErrorCode) {
		p.Log.Suspect(err)
		h.log.Error("list offsets", "topic", name, "partition", q.Partition, "timestamp", q.Timestamp, "err", err)
	}
}
