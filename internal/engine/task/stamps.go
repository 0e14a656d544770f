// SPDX-License-Identifier: Apache-2.0

package task

import (
	"slices"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/plan"
)

// A cause is the record that was taken last, which gives its key to all that the task writes into hops. So do results of
// timers and of commits.
type cause struct {
	key     order.Key
	source  *input // whose partition time is that of the key, and is known once the record is decoded; nil: key has its time
	results int
	stage   int
}

// noteCause is called for each record in a task that reads or writes hops. It is called again for one that has waited for portions.
func (t *Task) noteCause(in *input, r *plan.Raw) {
	c := &t.cause
	switch {
	case in.hop != nil:
		e := &in.hop.run[in.done]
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

// causeKey returns the key of the cause.
func (t *Task) causeKey() *order.Key {
	c := &t.cause
	if in := c.source; in != nil && !in.order.First {
		if c.key.Time = in.time; t.portions.pending {
			c.key.Time = max(in.time, t.portions.before)
		}
	}
	return &c.key
}

// nextKey sets the key of the next result, with last behind all that go into direct hops. A copy of the whole key would
// wait for the fields that were just written.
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

// enterAnew takes the results that follow out of the order of event time, until leave is called. The record that was taken
// last may be of any input and time, and must not move their watermarks.
func (t *Task) enterAnew() (leave func()) {
	was, instant := t.cause, *t.instant
	t.cause = cause{key: order.MinKey, stage: was.stage}
	t.setInstant(plan.Instant{Time: plan.NoTime, Stage: instant.Stage})
	return func() {
		t.cause = was
		t.setInstant(instant)
	}
}

// resumeCause finds the record that was taken last before the task began.
func (t *Task) resumeCause() {
	t.cause.key = order.MinKey
	for _, in := range t.inputs {
		if in.hop != nil {
			t.cause.key = order.Higher(t.cause.key, in.hop.cursor.Last)
		} else if in.next.Offset > 0 {
			t.cause.key = order.Higher(t.cause.key, t.keyOf(in, in.time, in.next.Offset-1))
		}
	}
}

// stamping returns a way that adds the header of package order, if the topic is a hop.
func (t *Task) stamping(sink *plan.Node, topic string, out plan.Output) plan.Output {
	if !t.ordered || t.cfg.Sub.Hop(topic) == nil {
		return out
	}
	last := t.cfg.Sub.WritesDirect() && !t.cfg.Sub.Hop(topic).Direct
	stamp, writers, alone := order.Stamp{}, t.cfg.Sub.Hop(topic).Writers, []plan.Header{{Key: order.Header}}
	first := slices.IndexFunc(writers, func(w plan.Writer) bool { return w.Sink == sink })
	if first < 0 { // a dead letter, or a record that has chosen its topic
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

// unstamp takes the stamps off records that an earlier version of the program has written into a hop, or that a rescale has moved.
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

// CommitOf says what a committed offset of an input of sub means for the hops behind it. topic is the one that its sources read.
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
