// SPDX-License-Identifier: Apache-2.0

package task

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/debug/mutant"
	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/plan"
)

// An orderedInput restores the event-time order of a repartition topic (see [plan.Hop]). Several tasks write to each
// partition of such a topic, so offset order is not time order there. Each record carries an order key, which gives its
// place in time order.
//
// Offered records wait in the buffer until a watermark promises that no lower key will come. They then move to
// input.buf, in runs of consecutive keys. Records are therefore processed out of offset order. The task commits the
// first unprocessed offset, with a cursor that marks the processed records after it. input.next is the read position.
type orderedInput struct {
	*order.Buffer
	cursor   order.Cursor
	skipOnly bool // the plan does not order this topic: just skip the records that the cursor marks as processed

	offered []plan.Raw
	starved bool // the task needs more records of this input to continue

	run     []order.Entry // entries for the records in input.buf
	records []plan.Raw    // backing array of input.buf

	watermark order.Watermark
	promised  order.Key
	pending   []watermarkAt
}

// A watermarkAt is a watermark that takes effect once the partition is read up to the offset end.
type watermarkAt struct {
	order.Watermark
	end int64
}

// maxPendingWatermarks limits the watermarks that are queued for a lagging task. At the limit, a new one replaces the
// last.
const maxPendingWatermarks = 256

// open makes an input ordered if the plan requires it, or if an earlier version of the application has
// processed records beyond the committed offset.
func (m *merge) open(in *input, cfg *Config) {
	out, ok := cfg.Out.(SinkOutputs)
	if !ok || cfg.Space == nil || m.id.Partition >= out.Partitions(in.topic) { // other topics of the task may have more partitions
		return
	}
	start := cfg.Start[in.topic]
	cursor, planned := CursorOf(start), cfg.Sub.Hop(in.topic)
	if planned == nil && !cursor.IsAhead(start.Offset) {
		return
	}
	h := &orderedInput{Buffer: order.NewBuffer(cfg.Space, &cursor), cursor: cursor, starved: true, promised: order.MinKey, skipOnly: planned == nil}
	if h.skipOnly {
		h.watermark.Bound = order.UpTo(order.MaxKey)
	}
	if !in.internal {
		h.Foreign = new(in.keyOf(0, 0))
	}
	in.ordered, in.checksOutliers, m.ordered = h, false, append(m.ordered, in)
}

// Observe gives the task a watermark of an ordered input. It applies to the records at or after the given offset.
func (t *Task) Observe(topic string, w order.Watermark, end int64) {
	if in := t.inputs.byTopic[topic]; in != nil && in.ordered != nil {
		h := in.ordered
		h.pending = append(h.pending[:min(len(h.pending), maxPendingWatermarks-1)], watermarkAt{w, end})
	}
}

// bufferOffered moves the offered records of an ordered input into its buffer, and applies the watermarks that take
// effect as a result.
func (m *merge) bufferOffered(in *input) error {
	h := in.ordered
	if n := len(h.offered); n > 0 {
		if first := h.offered[0].Offset; first < in.next.Offset {
			h.cursor.Cut(first)
		}
		in.next = Position{h.offered[n-1].Offset + 1, h.offered[n-1].Epoch}
		if err := h.Add(h.offered, in.seen, &h.cursor); err != nil {
			return fmt.Errorf("task %s: %w", m.id, err)
		}
		h.offered = nil
	}
	for len(h.pending) > 0 && (h.pending[0].end <= max(in.next.Offset, 0) || mutant.On(mutant.WatermarkAhead)) {
		h.watermark, h.pending = h.pending[0].Watermark, h.pending[1:]
	}
	writers := h.watermark.Writers
	if n := len(h.pending); n > 0 {
		writers = h.pending[n-1].Writers
	}
	h.promised = h.Promised(writers)
	return nil
}

// limit returns the highest order key that no future record of this input can precede, for a record with the given seen
// time.
func (h *orderedInput) limit(seen int64) order.Key {
	return order.Higher(h.promised, h.watermark.Bound.At(seen))
}

// beginRun moves up to the given number of records from the buffer to input.buf. It takes only records that were known
// to be on the broker by the time seenBy, and whose order keys do not exceed the given key.
func (m *merge) beginRun(in *input, most int, seenBy int64, before order.Key) error {
	h := in.ordered
	if m.concurrent { // records that wait for calls still point into the array
		h.records = nil
	}
	h.Recycle(in.borrowsHeaders && !m.inputs.keepsBytes(in))
	h.run, h.records = slices.Grow(h.run[:0], most), slices.Grow(h.records[:0], most)
	limit, limitOf := order.MinKey, order.Always
	for e := h.First(seenBy); e != nil && len(h.run) < most; e = h.First(seenBy) {
		if e.Seen != limitOf {
			limit, limitOf = order.Lower(before, m.limitOf(in.stage, e.Seen)), e.Seen
		}
		if limit.Before(&e.Key) {
			break
		}
		n := len(h.run)
		h.run, h.records = h.run[:n+1], h.records[:n+1]
		if err := h.Take(e, &h.run[n], &h.records[n]); err != nil {
			return fmt.Errorf("task %s: %w", m.id, err)
		}
	}
	in.fill(h.records)
	return nil
}

// position returns the position at which an input resumes after a crash.
func (in *input) position() Position {
	if in.ordered == nil {
		return in.next
	}
	first, _ := in.ordered.Oldest()
	for _, r := range in.buf[in.done:] {
		first = min(first, r.Offset)
	}
	if first < in.next.Offset {
		return Position{first, -1}
	}
	return in.next
}

// cursorAt returns the encoded cursor to commit with an input's offset, or nil if no cursor is needed because all
// records from that offset on are unprocessed.
func (in *input) cursorAt(offset int64) []byte {
	if h := in.ordered; h != nil && (!h.skipOnly || h.cursor.IsAhead(offset)) {
		return h.cursor.Append(nil, offset)
	}
	return nil
}

// CursorOf returns the cursor that marks which records after a committed offset are already processed.
func CursorOf(at Origin) order.Cursor {
	m, _ := decodeTimes(at.Metadata)
	return order.ReadCursor(m.cursor, at.Offset)
}

// Buffered returns the number of records that an ordered input has read but not yet processed.
func (in Input) Buffered() int {
	if in.of.ordered == nil {
		return 0
	}
	return in.of.ordered.Len() + len(in.of.buf) - in.of.done
}
