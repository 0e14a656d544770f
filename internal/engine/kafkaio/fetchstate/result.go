// SPDX-License-Identifier: Apache-2.0

package fetchstate

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"sort"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/kafkaio/batch"
)

// A Result is the part of a broker's response that concerns one partition.
type Result struct {
	err        error // stops the partition, unless one of the next two fields is set
	retriable  bool  // retry the request after looking up the leader
	outOfRange bool  // the log does not have the offset

	// For EpochEnds:
	offset int64 // where the epoch ends, -1 if the broker does not know
	epoch  int32

	// For Fetch:
	batch.Fetched
	end      int64 // the last stable offset
	hasBytes bool  // the response has bytes for the partition, though perhaps no complete batch
	first    int32 // size of the first batch
}

// noRecords is the shared result for partitions without new records, which is most of them if there are many.
var noRecords = &Result{Fetched: batch.Fetched{Next: math.MinInt64}}

// errorResult returns the result for an error.
func errorResult(err error) *Result {
	return &Result{err: err, retriable: kerr.IsRetriable(err), outOfRange: errors.Is(err, kerr.OffsetOutOfRange)}
}

// find returns the index of a partition in the items.
func (r *Request) find(topic string, num int32) (i int, ok bool) {
	p := assign.Partition{Topic: topic, Num: num}
	return sort.Find(len(r.items), func(i int) int { return p.Compare(r.items[i].Partition) })
}

// EpochResults reads the response to an EpochRequest.
func (r *Request) EpochResults(resp *kmsg.OffsetForLeaderEpochResponse) []*Result {
	results := make([]*Result, len(r.items))
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			i, ok := r.find(t.Topic, p.Partition)
			if !ok {
				continue
			}
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				results[i] = errorResult(fmt.Errorf("ask for the end of epoch %d: %w", r.items[i].Epoch, err))
				continue
			}
			results[i] = &Result{offset: p.EndOffset, epoch: p.LeaderEpoch}
		}
	}
	return results
}

// Truncated calls f for each partition whose leader's log was truncated below the read position. The argument was is
// the offset that would have been read next. The argument to is the offset at which the log was truncated.
func (r *Request) Truncated(results []*Result, f func(p assign.Partition, was, to int64)) {
	for i, a := range results {
		if it := &r.items[i]; r.Kind == EpochEnds && a != nil && a.err == nil && a.offset >= 0 && a.offset < it.Offset {
			f(it.Partition, it.Offset, a.offset)
		}
	}
}

// Decode decodes the batches of one partition in a fetch response, from an offset on.
type Decode func(p assign.Partition, offset int64, rp *kmsg.FetchResponseTopicPartition) (batch.Fetched, error)

// fetchResults reads the response to a fetch. Partitions that the response omits get nil.
func (r *Request) fetchResults(resp *kmsg.FetchResponse, decode Decode) []*Result {
	results := make([]*Result, len(r.items))
	names := map[[16]byte]string{}
	for run := range byTopic(r.items) {
		names[run[0].id] = run[0].Partition.Topic
	}
	for i := range resp.Topics {
		t := &resp.Topics[i]
		name := t.Topic
		if name == "" {
			name = names[t.TopicID]
		}
		for k := range t.Partitions {
			rp := &t.Partitions[k]
			if i, ok := r.find(name, rp.Partition); ok && results[i] == nil {
				results[i] = r.items[i].result(rp, decode)
			}
		}
	}
	return results
}

// result reads one partition of a fetch response.
func (it *Item) result(rp *kmsg.FetchResponseTopicPartition, decode Decode) *Result {
	if err := kerr.ErrorForCode(rp.ErrorCode); err != nil {
		return errorResult(err)
	}
	if len(rp.RecordBatches) == 0 {
		return noRecords
	}
	a := &Result{end: rp.HighWatermark, hasBytes: true}
	if rp.LastStableOffset >= 0 {
		a.end = rp.LastStableOffset
	}
	if b := rp.RecordBatches; len(b) >= lengthEnd {
		a.first = lengthEnd + int32(min(binary.BigEndian.Uint32(b[lengthEnd-4:]), maxBatchBytes))
	}
	var err error
	if a.Fetched, err = decode(it.Partition, it.Offset, rp); err != nil {
		return errorResult(err)
	}
	return a
}

// Yield summarizes the results of a fetch that asked for up to maxBytes. records is a lower bound on the number of
// records, and behind reports whether the broker may have more.
func Yield(results []*Result, maxBytes int32) (records int, behind bool) {
	stored := 0
	for _, a := range results {
		if a != nil && a.hasBytes {
			records, stored, behind = records+len(a.Records), stored+a.Stored, behind || a.Next < a.end
		}
	}
	return records, behind || stored >= int(maxBytes)/2 // a large response may have left partitions out
}

// Done ends a request. results has an element for each partition, which is nil if the broker omitted the partition.
// results itself is nil if the broker did not respond.
func (s *Set) Done(r *Request, results []*Result) {
	if r.Conn.Second { // the partitions become free for the first connection, whose fetch may have ended already
		s.touch(r.Conn.Node)
	}
	progress := false
	for i, a := range results {
		progress = progress || a != nil && a.Next > r.items[i].Offset
	}
	if r.Kind == Fetch {
		s.connState(r.Conn).ended(progress)
		s.noteBatches(r.items, results)
	}
	for i := range r.items {
		it := &r.items[i]
		c := it.current()
		if c == nil {
			continue
		}
		s.free(c)
		switch {
		case results == nil, results[i] == nil, results[i].retriable:
			s.needLeader(c)
		case results[i].outOfRange:
			s.loseOffset(c)
		case results[i].err != nil:
			s.fail(c, results[i].err)
		default:
			switch r.Kind {
			case EpochEnds:
				s.checked(c, results[i])
			case Fetch:
				s.fetched(c, r.Conn, it, results[i], progress)
			case Nothing:
			}
		}
	}
}

// loseOffset handles an offset that is out of range, by listing it for replacement.
func (s *Set) loseOffset(c *cursor) {
	s.discard(c)
	c.begun, c.checkEpoch = false, false
	s.outOfRange = append(s.outOfRange, c.item())
	s.needLeader(c) // the lookup delays the next fetch, in case the new offset is out of range too
}

// checked applies the response to an EpochEnds request. If the epoch of the last record read ends before the cursor's
// offset, the log was truncated, and the cursor moves back to the end of that epoch.
func (s *Set) checked(c *cursor, a *Result) {
	c.checkEpoch = false
	switch {
	case a.offset < 0 && c.moved: // the divergence point is unknown
		s.loseOffset(c)
	case a.offset >= 0 && a.offset < c.offset:
		c.offset, c.epoch = a.offset, a.epoch
	}
}

// fetched advances a cursor past the fetched records. If the partition was paused in the meantime, the records are kept
// as far as keepBytes allows, and are otherwise fetched again.
func (s *Set) fetched(c *cursor, conn Conn, it *Item, a *Result, progress bool) {
	c.pinned = true // unlike an EpochEnds request, a fetch has named the topic by its id
	if a.Next <= it.Offset {
		if a.hasBytes && !progress {
			s.needLeader(c) // an incomplete batch; the lookup delays the next try
			return
		}
		c.emptyFetches++
		c.tries = 0
		return
	}
	if c.end = a.end; len(a.Records) > 0 {
		memory := int64(a.Memory)
		if c.paused && s.keepBytes > 0 && s.keptBytes+memory > s.keepBytes {
			return
		}
		if c.paused {
			s.keptBytes += memory
		}
		b := Batch{Partition: c.part, Records: a.Records, More: a.More, Buffer: a.Buffer, Next: a.Next, Epoch: a.Epoch, End: a.end, Bytes: a.Bytes}
		c.pending = &pendingBatch{Batch: b, memory: memory, from: it.Offset, epoch: it.Epoch, conn: conn}
		s.queue(c)
	}
	c.offset, c.emptyFetches, c.tries, c.moved = a.Next, 0, 0, true
	if a.Epoch >= 0 {
		c.epoch = a.Epoch
	}
}
