// SPDX-License-Identifier: Apache-2.0

package task

import (
	"slices"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/plan"
)

// A cause identifies the record that the task processed last. Everything that the task writes to ordered topics derives
// its order key from the cause, including the results of timers and commit hooks.
type cause struct {
	key     order.Key
	source  *input // supplies key.Time, which is known only after decoding; nil: key.Time is set
	results int
	stage   int
}

// noteCause makes a record the cause. It is called for each record in a task that reads or writes ordered topics, and a
// second time for a record that has waited for chunks.
func (t *Task) noteCause(in *input, r *plan.Raw) {
	c := &t.cause
	switch {
	case in.ordered != nil:
		e := &in.ordered.run[in.done]
		if t.current.Shift = e.Number - r.Offset; c.key != e.Key {
			c.key, c.source, c.results = e.Key, nil, 0
		}
	case c.source != in:
		*c = cause{key: t.keyOf(in, 0, r.Offset), source: in}
	case c.key.Offset != r.Offset:
		c.key.Offset, c.results = r.Offset, 0
	}
	c.stage = in.stage.number
}

// causeKey returns the order key of the cause.
func (t *Task) causeKey() *order.Key {
	c := &t.cause
	if in := c.source; in != nil && !in.order.First {
		if c.key.Time = in.time; t.chunks.pending {
			c.key.Time = max(in.time, t.chunks.before)
		}
	}
	return &c.key
}

// nextKey sets k to the order key of the next result. With last, the key sorts after the keys of all results written to
// direct topics (see [plan.Hop]). It copies field by field, because a struct copy would stall the CPU on the fields
// that were just written.
func (t *Task) nextKey(k *order.Key, last bool) {
	t.cause.results++
	c := t.causeKey()
	k.Time, k.Source, k.Partition, k.Offset, k.Path = c.Time, c.Source, c.Partition, c.Offset, c.ChildPath(t.cause.results, last)
}

// laterCause returns the cause for a result that waits for calls, while the task takes further records.
func (t *Task) laterCause() (c cause) {
	if c.stage, c.key = t.cause.stage, t.cause.key; t.ordered {
		t.nextKey(&c.key, false)
	}
	return c
}

// leaveOrder takes the following results out of event-time order, until the returned function is called. The last
// processed record may be from any input and of any time, so it must not advance the watermarks of those results.
func (t *Task) leaveOrder() (leave func()) {
	was, instant := t.cause, *t.instant
	t.cause = cause{key: order.MinKey, stage: was.stage}
	t.setInstant(plan.Instant{Time: plan.NoTime, Stage: instant.Stage})
	return func() {
		t.cause = was
		t.setInstant(instant)
	}
}

// resumeCause restores the cause from the committed positions when the task starts.
func (t *Task) resumeCause() {
	t.cause.key = order.MinKey
	for _, in := range t.inputs {
		if in.ordered != nil {
			t.cause.key = order.Higher(t.cause.key, in.ordered.cursor.Last)
		} else if in.next.Offset > 0 {
			t.cause.key = order.Higher(t.cause.key, t.keyOf(in, in.time, in.next.Offset-1))
		}
	}
}

// stamping wraps an output so that it adds the [order.Stamp] header, if the topic is ordered.
func (t *Task) stamping(sink *plan.Node, topic string, out plan.Output) plan.Output {
	if !t.ordered || t.cfg.Sub.Hop(topic) == nil {
		return out
	}
	last := t.cfg.Sub.WritesDirect() && !t.cfg.Sub.Hop(topic).Direct
	stamp, writers, alone := order.Stamp{}, t.cfg.Sub.Hop(topic).Writers, []plan.Header{{Key: order.Header}}
	first := slices.IndexFunc(writers, func(w plan.Writer) bool { return w.Sink == sink })
	if first < 0 { // a dead letter, or a record whose topic was chosen dynamically
		return out
	}
	var all []plan.Header
	return func(key, body []byte, timestamp int64, headers []plan.Header) error {
		t.nextKey(&stamp.Key, last)
		i := max(slices.Index(writers, plan.Writer{Sub: t.cfg.Sub, Sink: sink, Stage: t.cause.stage}), first)
		stamp.Writer, stamp.Ahead, stamp.Retimed = t.id.Partition*int32(len(writers))+int32(i), t.instant.Ahead, t.instant.Retimed
		if alone[0].Value = stamp.Append(alone[0].Value[:0], timestamp); len(headers) == 0 {
			return out(key, body, timestamp, alone)
		}
		all = append(append(all[:0], headers...), alone...)
		return out(key, body, timestamp, all)
	}
}

// unstamp removes the stamp headers from records of an input that is not read in order. Such headers were written by an
// earlier version of the program, or are on records that a rescale has moved.
func (in *input) unstamp(batch []plan.Raw) {
	if !in.stamped {
		return
	}
	for i := range batch {
		if len(batch[i].Headers) > 0 {
			order.Unstamp(&batch[i])
		}
	}
}

// CommitOf converts a committed offset of an input of sub into the progress that downstream ordered topics can rely on.
// topic is the topic that the sources of sub see, which differs from p.Topic for a backlog.
func CommitOf(sub *plan.Sub, topic string, p assign.Partition, at Origin) order.Commit {
	m, ok := decodeTimes(at.Metadata)
	times, first := namedTimes(m.observed), sub.PrecedenceOf(topic).First
	c := order.Commit{Offset: at.Offset, Floor: order.MinKey, Reached: plan.NoTime, Due: map[*plan.Node]int64{}}
	if times.of(punctuatedName) != plan.NoTime { // the task is unfinished
		c.Offset--
	}
	for _, n := range sub.HopTimers() {
		if due := times.of(dueName(n)); due != plan.NoTime {
			c.Due[n] = due
		}
	}
	switch {
	case sub.Hop(p.Topic) != nil:
		c.Floor = order.ReadCursor(m.cursor, at.Offset).Last
	case first || ok && m.partition >= 0:
		c.Floor = sourceKey(first, sub.PlaceOf(topic), p.Num, m.partition, c.Offset)
	}
	if ok && !first {
		c.Reached = max(m.partition, times.of(announcedName))
	}
	return c
}
