// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"encoding/binary"
	"fmt"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
)

// A combiner stands before the sink of a repartition topic in one task. It aggregates the records that have the same
// key and the same slice, a span of time whose records all belong to the same windows. It writes these partial
// aggregates in place of the records, and the aggregation after the topic merges them: see [plan.Partials].
//
// The combiner writes all partial aggregates before it takes a record that closes a window. So all records in a partial
// aggregate are late for the same windows, and the results stay the same. In event-time order, the partial aggregates
// get the position of the last record that the combiner took, except before a Suppress: see [lastRecords].
type combiner struct {
	*plan.Partials
	sink      *sink
	task      plan.Combining
	watermark plan.Watermark // of the aggregation
	nextClose func(watermark int64) int64
	encoder   *Encoder // of the aggregates
	store     string   // of the aggregation

	index    map[string]int // by partial.id
	partials []partial      // its spare capacity keeps aggregates for reuse
	last     *lastRecords   // nil unless a Suppress follows the aggregation
	bytes    int64          // the memory that partials, index and last use
	// The partial aggregates accept records while c.from <= watermark < c.until.
	from, until int64

	sliceStart, sliceEnd int64 // of the last record
	id                   []byte
	header               []byte // the value of partialHeader
	headers              []processor.Header
}

// A partial is the aggregate of some records that have the same key and windows.
type partial struct {
	id        string // the encoded key, followed by the start of the slice
	aggregate any
	records   uint64
	timestamp int64 // the highest
}

const (
	maxCombinedKey = 1 << 10 // in bytes, so that no partial aggregate is too large for its topic
	sliceBytes     = 8       // at the end of partial.id
	partialBytes   = 112     // the memory of a partial and of its entry in the index, without id and aggregate
)

// combining returns the function that takes the records for s. It goes through a combiner if the plan allows one.
func combining(s *sink) Entry {
	c := &combiner{sink: s}
	n, task := s.env.Combine(s.node, c.flush)
	if n == nil {
		return s.write
	}
	c.Partials, c.task, c.watermark, c.nextClose = n.Partials, task, s.env.Watermark(n), n.NextClose
	c.encoder, c.store, c.index = NewEncoder(c.Values, "value"), n.Stores[0].Name, map[string]int{}
	if n.ClosedBy != nil {
		c.last = &lastRecords{task: task}
	}
	return c.take
}

func (c *combiner) take(r Record) error {
	if c.sink.here.Diverts() {
		return c.sink.here.Trace(r, c.take)
	}
	c.sink.here.Enter()
	key, err := c.sink.keys.Encode(r.Key)
	if err != nil || key == nil || len(key) > maxCombinedKey || !c.isTimely(r.Timestamp) || c.last != nil && areLarge(r.Headers) {
		return c.pass(r)
	}
	now := c.watermark.With(r.Timestamp)
	if now < c.from || now >= c.until || c.bytes >= c.task.Bytes() {
		if err := c.flush(); err != nil {
			return err
		}
		c.until = c.nextClose(now)
	}
	c.from = now
	switch i, added := c.add(key, &r); {
	case !added:
		return c.pass(r)
	case c.last != nil:
		c.bytes += c.last.set(i, r.Headers)
	default:
		c.task.Mark(0)
	}
	c.sink.here.Explain(plan.Deferred, "added to a partial aggregate, which is written at the next commit or when a window closes")
	return nil
}

// isTimely reports whether the combiner can tell for which windows the current record is late.
func (c *combiner) isTimely(timestamp int64) bool {
	at := c.watermark.At
	return at.Time != plan.NoTime && !at.Ahead && timestamp >= 0 && timestamp <= plan.LastTime
}

// pass writes a record as it is, after the records that came before it.
func (c *combiner) pass(r Record) error {
	if err := c.flush(); err != nil {
		return err
	}
	return c.sink.write(r)
}

// add adds a record to its partial aggregate, and returns the index of that in c.partials. It reports false if the
// aggregator panics. The record must then reach the aggregation, so that the error policy of that operator handles it.
func (c *combiner) add(key []byte, r *Record) (_ int, added bool) {
	defer func() { added = recover() == nil }()
	if r.Timestamp < c.sliceStart || r.Timestamp >= c.sliceEnd {
		c.sliceStart, c.sliceEnd = c.Slice(r.Timestamp)
	}
	c.id = binary.BigEndian.AppendUint64(append(c.id[:0], key...), uint64(c.sliceStart))
	if i, ok := c.index[string(c.id)]; ok {
		p := &c.partials[i]
		c.Add(p.aggregate, p.aggregate, r.Value)
		p.records, p.timestamp = p.records+1, max(p.timestamp, r.Timestamp)
		return i, true
	}
	p := partial{id: string(c.id), aggregate: c.spareAggregate(), records: 1, timestamp: r.Timestamp}
	c.Add(p.aggregate, nil, r.Value)
	c.index[p.id], c.partials = len(c.partials), append(c.partials, p)
	c.bytes += partialBytes + int64(len(p.id)) + int64(c.Values.Type.Reflect().Size())
	return len(c.partials) - 1, true
}

// spareAggregate returns memory for the aggregate of the next partial.
func (c *combiner) spareAggregate() any {
	if spare := c.partials[len(c.partials):cap(c.partials)]; len(spare) > 0 && spare[0].aggregate != nil {
		return spare[0].aggregate
	}
	return c.Values.Type.New()
}

// flush writes all partial aggregates.
func (c *combiner) flush() error {
	if len(c.partials) == 0 {
		return nil
	}
	err := c.writePartials()
	clear(c.index)
	c.partials, c.bytes = c.partials[:0], 0
	return err
}

// writePartials bypasses the error policy: a partial aggregate has no single input record that could be skipped.
func (c *combiner) writePartials() (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("encode a partial aggregate for store %q: %v", c.store, v)
		}
	}()
	if c.last != nil {
		return c.last.drain(c.writePartial)
	}
	return c.task.AtMark(0, func() error {
		for i := range c.partials {
			if err := c.writePartial(i, nil); err != nil {
				return err
			}
		}
		return nil
	})
}

// writePartial writes c.partials[i], with the given headers before its own.
func (c *combiner) writePartial(i int, headers []processor.Header) error {
	p := &c.partials[i]
	value, err := c.encoder.Encode(p.aggregate)
	if err != nil {
		return err
	}
	c.id = append(c.id[:0], p.id[:len(p.id)-sliceBytes]...)
	c.header = appendPartialHeader(c.header[:0], p.records, c.store)
	c.headers = append(append(c.headers[:0], headers...), processor.Header{Key: partialHeader, Value: c.header})
	return c.sink.out(c.id, value, p.timestamp, c.headers)
}
