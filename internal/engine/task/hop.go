// SPDX-License-Identifier: Apache-2.0

package task

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/debug/mutant"
	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/plan"
)

// A hop is the part of an input that a [plan.Hop] needs. Offered records go into its buffer, and come from there into
// input.buf in runs. input.next is how far the partition is read; what is committed is the first offset that is not processed.
type hop struct {
	*order.Buffer
	cursor order.Cursor
	passed bool // the topic is no hop any more: only the records of the cursor are left out

	offered []plan.Raw
	starved bool // the task can't go on without more of it

	run     []order.Entry // of the records in input.buf
	records []plan.Raw    // their memory

	watermark order.Watermark
	promised  order.Key
	coming    []watermarkAt
}

// A watermarkAt holds once the partition is read up to an offset.
type watermarkAt struct {
	order.Watermark
	end int64
}

// mostComing bounds the watermarks that wait for a task with a backlog. The last one is then replaced.
const mostComing = 256

// openHop gives an input a hop if the plan has one, or if an earlier version has processed records beyond the offset.
func (t *Task) openHop(in *input, start Origin) {
	out, ok := t.cfg.Out.(SinkOutputs)
	if !ok || t.cfg.Space == nil || t.id.Partition >= out.Partitions(in.topic) { // other topics of the task may have more
		return
	}
	cursor, planned := CursorOf(start), t.cfg.Sub.Hop(in.topic)
	if planned == nil && !cursor.IsAhead(start.Offset) {
		return
	}
	h := &hop{Buffer: order.NewBuffer(t.cfg.Space, &cursor), cursor: cursor, starved: true, promised: order.MinKey, passed: planned == nil}
	if h.passed {
		h.watermark.Bound = order.UpTo(order.MaxKey)
	}
	if !in.internal {
		h.Foreign = new(t.keyOf(in, 0, 0))
	}
	in.hop, in.screens, t.merge.hops = h, false, append(t.merge.hops, in)
}

// Close gives back what the task holds beside its stores. The owner calls it when it lets the task go.
func (t *Task) Close() {
	t.endTraces()
	for _, in := range t.merge.hops {
		in.hop.Close()
	}
}

// Observe gives the task a watermark of a hop. It holds for the records from an offset on.
func (t *Task) Observe(topic string, w order.Watermark, end int64) {
	if in := t.byTopic[topic]; in != nil && in.hop != nil {
		h := in.hop
		h.coming = append(h.coming[:min(len(h.coming), mostComing-1)], watermarkAt{w, end})
	}
}

// takeIn moves the offered records of a hop into its buffer, and applies the watermarks that hold then.
func (t *Task) takeIn(in *input) error {
	h := in.hop
	if n := len(h.offered); n > 0 {
		if first := h.offered[0].Offset; first < in.next.Offset {
			h.cursor.Cut(first)
		}
		in.next = Position{h.offered[n-1].Offset + 1, h.offered[n-1].Epoch}
		if err := h.Add(h.offered, in.seen, &h.cursor); err != nil {
			return fmt.Errorf("task %s: %w", t.id, err)
		}
		h.offered = nil
	}
	for len(h.coming) > 0 && (h.coming[0].end <= max(in.next.Offset, 0) || mutant.On(mutant.WatermarkAhead)) {
		h.watermark, h.coming = h.coming[0].Watermark, h.coming[1:]
	}
	writers := h.watermark.Writers
	if n := len(h.coming); n > 0 {
		writers = h.coming[n-1].Writers
	}
	h.promised = h.Promised(writers)
	return nil
}

// limit returns the highest key that no record of the hop can still come before, for a record that was seen at a time.
func (h *hop) limit(seen int64) order.Key {
	return order.Higher(h.promised, h.watermark.Bound.At(seen))
}

// beginRun fills input.buf with up to so many records that were seen by a time, and whose turn comes before a key.
func (t *Task) beginRun(in *input, most int, seenBy int64, before order.Key) error {
	h := in.hop
	if t.lines != nil { // records that wait for calls point to them
		h.records = nil
	}
	h.Recycle(in.borrowsHeaders && !t.keepsBytes(in))
	h.run, h.records = slices.Grow(h.run[:0], most), slices.Grow(h.records[:0], most)
	limit, limitOf := order.MinKey, order.Always
	for e := h.First(seenBy); e != nil && len(h.run) < most; e = h.First(seenBy) {
		if e.Seen != limitOf {
			limit, limitOf = order.Lower(before, t.limitOf(in.stage, e.Seen)), e.Seen
		}
		if limit.Before(&e.Key) {
			break
		}
		n := len(h.run)
		h.run, h.records = h.run[:n+1], h.records[:n+1]
		if err := h.Take(e, &h.run[n], &h.records[n]); err != nil {
			return fmt.Errorf("task %s: %w", t.id, err)
		}
	}
	in.fill(h.records)
	return nil
}

// position returns where an input goes on after a crash.
func (in *input) position() Position {
	if in.hop == nil {
		return in.next
	}
	first, _ := in.hop.Oldest()
	for _, r := range in.buf[in.done:] {
		first = min(first, r.Offset)
	}
	if first < in.next.Offset {
		return Position{first, -1}
	}
	return in.next
}

// cursorAt returns what is committed with the position of an input, nil if all records behind that are to be processed.
func (in *input) cursorAt(offset int64) []byte {
	if h := in.hop; h != nil && (!h.passed || h.cursor.IsAhead(offset)) {
		return h.cursor.Append(nil, offset)
	}
	return nil
}

// CursorOf returns which records behind a committed offset are processed.
func CursorOf(at Origin) order.Cursor {
	m, _ := decodeTimes(at.Metadata)
	return order.ReadCursor(m.cursor, at.Offset)
}

// Buffered returns the number of records that were read and wait for their turn.
func (in Input) Buffered() int {
	if in.of.hop == nil {
		return 0
	}
	return in.of.hop.Len() + len(in.of.buf) - in.of.done
}
