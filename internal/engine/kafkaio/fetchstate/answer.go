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

// An Answer is a broker's answer about one partition of a request.
type Answer struct {
	err        error // ends the partition, unless one of the next two is set
	retriable  bool  // the request is repeated once the leader was looked up
	outOfRange bool  // the log does not have the offset

	// Of the kind EpochEnds:
	offset int64 // where the epoch ends, -1 if the broker does not know
	epoch  int32

	// Of the kind Fetch:
	batch.Fetched
	end      int64 // of what may be read
	hasBytes bool  // even if there is no whole batch in them
	first    int32 // bytes of the first batch
}

// noRecords is the answer about each partition that has nothing new, as most of many have.
var noRecords = &Answer{Fetched: batch.Fetched{Next: math.MinInt64}}

// refusal returns the answer for an error.
func refusal(err error) *Answer {
	return &Answer{err: err, retriable: kerr.IsRetriable(err), outOfRange: errors.Is(err, kerr.OffsetOutOfRange)}
}

// find returns the place of a partition among the items.
func (r *Request) find(topic string, num int32) (i int, ok bool) {
	p := assign.Partition{Topic: topic, Num: num}
	return sort.Find(len(r.items), func(i int) int { return p.Compare(r.items[i].Partition) })
}

// EpochAnswers reads the response to an EpochRequest.
func (r *Request) EpochAnswers(resp *kmsg.OffsetForLeaderEpochResponse) []*Answer {
	answers := make([]*Answer, len(r.items))
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			i, ok := r.find(t.Topic, p.Partition)
			if !ok {
				continue
			}
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				answers[i] = refusal(fmt.Errorf("ask for the end of epoch %d: %w", r.items[i].Epoch, err))
				continue
			}
			answers[i] = &Answer{offset: p.EndOffset, epoch: p.LeaderEpoch}
		}
	}
	return answers
}

// Truncated calls f for each partition whose leader has less than was read of it: the offset that was to be
// read next, and the one where the leader's log parts from what was read.
func (r *Request) Truncated(answers []*Answer, f func(p assign.Partition, was, to int64)) {
	for i, a := range answers {
		if it := &r.items[i]; r.Kind == EpochEnds && a != nil && a.err == nil && a.offset >= 0 && a.offset < it.Offset {
			f(it.Partition, it.Offset, a.offset)
		}
	}
}

// Decode reads the batches in a broker's answer about a partition, from an offset on.
type Decode func(p assign.Partition, offset int64, rp *kmsg.FetchResponseTopicPartition) (batch.Fetched, error)

// fetchAnswers reads the response to a fetch. Partitions that it leaves out get nil.
func (r *Request) fetchAnswers(resp *kmsg.FetchResponse, decode Decode) []*Answer {
	answers := make([]*Answer, len(r.items))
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
			if i, ok := r.find(name, rp.Partition); ok && answers[i] == nil {
				answers[i] = r.items[i].answer(rp, decode)
			}
		}
	}
	return answers
}

// answer reads what the broker returned of a partition.
func (it *Item) answer(rp *kmsg.FetchResponseTopicPartition, decode Decode) *Answer {
	if err := kerr.ErrorForCode(rp.ErrorCode); err != nil {
		return refusal(err)
	}
	if len(rp.RecordBatches) == 0 {
		return noRecords
	}
	a := &Answer{end: rp.HighWatermark, hasBytes: true}
	if rp.LastStableOffset >= 0 {
		a.end = rp.LastStableOffset
	}
	if b := rp.RecordBatches; len(b) >= lengthEnd {
		a.first = lengthEnd + int32(min(binary.BigEndian.Uint32(b[lengthEnd-4:]), mostBatch))
	}
	var err error
	if a.Fetched, err = decode(it.Partition, it.Offset, rp); err != nil {
		return refusal(err)
	}
	return a
}

// Yield returns how many records the answers to a fetch of up to maxBytes have at least, and whether the broker may have more.
func Yield(answers []*Answer, maxBytes int32) (records int, behind bool) {
	stored := 0
	for _, a := range answers {
		if a != nil && a.hasBytes {
			records, stored, behind = records+len(a.Records), stored+a.Stored, behind || a.Next < a.end
		}
	}
	return records, behind || stored >= int(maxBytes)/2 // partitions that did not fit have no bytes
}

// Done ends a request. It takes an answer for each partition, nil for one that the broker left out; answers is
// nil if the broker did not answer at all.
func (s *Set) Done(r *Request, answers []*Answer) {
	if r.Conn.Second { // its partitions are free for the first connection, whose fetch may have ended meanwhile
		s.touch(r.Conn.Node)
	}
	progress := false
	for i, a := range answers {
		progress = progress || a != nil && a.Next > r.items[i].Offset
	}
	if r.Kind == Fetch {
		s.line(r.Conn).ended(progress)
		s.noteBatches(r.items, answers)
	}
	for i := range r.items {
		it := &r.items[i]
		c := it.current()
		if c == nil {
			continue
		}
		s.free(c)
		switch {
		case answers == nil, answers[i] == nil, answers[i].retriable:
			s.needLeader(c)
		case answers[i].outOfRange:
			s.loseOffset(c)
		case answers[i].err != nil:
			s.fail(c, answers[i].err)
		default:
			switch r.Kind {
			case EpochEnds:
				s.checked(c, answers[i])
			case Fetch:
				s.fetched(c, r.Conn, it, answers[i], progress)
			case Nothing:
			}
		}
	}
}

// loseOffset puts a cursor's offset, which the log does not have, on the list of those to be replaced.
func (s *Set) loseOffset(c *cursor) {
	s.discard(c)
	c.begun, c.checkEpoch = false, false
	s.outOfRange = append(s.outOfRange, c.item())
	s.needLeader(c) // whose lookup delays the next try, in case that is out of range as well
}

// checked takes the end of an epoch. If the leader's log ends before the cursor, the cursor goes back to where the
// log of the former leader and that of the new one are the same.
func (s *Set) checked(c *cursor, a *Answer) {
	c.checkEpoch = false
	switch {
	case a.offset < 0 && c.moved: // where that is, is unknown
		s.loseOffset(c)
	case a.offset >= 0 && a.offset < c.offset:
		c.offset, c.epoch = a.offset, a.epoch
	}
}

// fetched moves a cursor behind what was fetched. If it was paused meanwhile, the records are kept as long as
// keepBytes allows, and fetched again otherwise.
func (s *Set) fetched(c *cursor, conn Conn, it *Item, a *Answer, progress bool) {
	c.pinned = true // only a fetch names the topic by its id
	if a.Next <= it.Offset {
		if a.hasBytes && !progress {
			s.needLeader(c) // an incomplete batch: the lookup delays the next try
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
		b := Batch{Partition: c.part, Records: a.Records, More: a.More, Loan: a.Loan, Next: a.Next, Epoch: a.Epoch, End: a.end, Bytes: a.Bytes}
		c.ahead = &ahead{Batch: b, memory: memory, from: it.Offset, epoch: it.Epoch, conn: conn}
		s.queue(c)
	}
	c.offset, c.emptyFetches, c.tries, c.moved = a.Next, 0, 0, true
	if a.Epoch >= 0 {
		c.epoch = a.Epoch
	}
}
