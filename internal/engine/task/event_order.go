// SPDX-License-Identifier: Apache-2.0

package task

import (
	"slices"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/plan"
)

// An eventOrder tracks where a task is in event-time order: the order in which the records of all source partitions
// would come if they were merged by time. A position in that order is an order key ([order.Key]). The event time at the
// position is the instant ([plan.Instant]).
//
// A result for an ordered topic (see [orderedInput]) gets its order key in a header, the stamp. The reader sorts by it.
type eventOrder struct {
	stamps   bool // the task reads or writes ordered topics, and so keeps cause up to date
	cause    cause
	instant  *plan.Instant
	retiming retiming
	unmoved  int64 // takes the place of stream time for records that do not move it

	sub       *plan.Sub
	partition int32
	wall      *wallClock
	inputs    *Inputs
	chunks    *chunkProgress
}

// watermark returns the rule by which the instant advances the event time of an operator.
func (eo *eventOrder) watermark(n *plan.Node) plan.Watermark {
	return plan.Watermark{At: eo.instant, TimeRule: eo.sub.TimeRule(n)}
}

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
func (eo *eventOrder) noteCause(in *input, r *plan.Raw, current *plan.Current) {
	c := &eo.cause
	switch {
	case in.ordered != nil:
		e := &in.ordered.run[in.done]
		if current.Shift = e.Number - r.Offset; c.key != e.Key {
			c.key, c.source, c.results = e.Key, nil, 0
		}
	case c.source != in:
		*c = cause{key: in.keyOf(0, r.Offset), source: in}
	case c.key.Offset != r.Offset:
		c.key.Offset, c.results = r.Offset, 0
	}
	c.stage = in.stage.number
}

// causeKey returns the order key of the cause.
func (eo *eventOrder) causeKey() *order.Key {
	c := &eo.cause
	if in := c.source; in != nil && !in.order.First {
		if c.key.Time = in.time; eo.chunks.pending {
			c.key.Time = max(in.time, eo.chunks.before)
		}
	}
	return &c.key
}

// nextKey sets k to the order key of the next result. If the flag last is set, the key sorts after the keys of the
// cause's results that do not have the flag.
//
// It copies field by field, because a struct copy would stall the CPU on the fields that were just written.
func (eo *eventOrder) nextKey(k *order.Key, last bool) {
	eo.cause.results++
	c := eo.causeKey()
	k.Time, k.Source, k.Partition, k.Offset, k.Path = c.Time, c.Source, c.Partition, c.Offset, c.ChildPath(eo.cause.results, last)
}

// laterCause returns a cause to save for a result that is written later, after the task has taken further records.
func (eo *eventOrder) laterCause() (c cause) {
	if c.stage, c.key = eo.cause.stage, eo.cause.key; eo.stamps {
		eo.nextKey(&c.key, false)
	}
	return c
}

// leave takes the following results out of event-time order, until the returned function is called. It is for results
// that have nothing to do with the last processed record, whose time therefore must not apply to them.
func (eo *eventOrder) leave() (leave func()) {
	was, instant := eo.cause, *eo.instant
	eo.cause = cause{key: order.MinKey, stage: was.stage}
	eo.setInstant(plan.Instant{Time: plan.NoTime, Stage: instant.Stage})
	return func() {
		eo.cause = was
		eo.setInstant(instant)
	}
}

// resumeCause restores the cause from the committed positions when the task starts.
func (eo *eventOrder) resumeCause() {
	eo.cause.key = order.MinKey
	for _, in := range eo.inputs.all {
		if in.ordered != nil {
			eo.cause.key = order.Higher(eo.cause.key, in.ordered.cursor.Last)
		} else if in.next.Offset > 0 {
			eo.cause.key = order.Higher(eo.cause.key, in.keyOf(in.time, in.next.Offset-1))
		}
	}
}

// stamping wraps an output so that it adds the [order.Stamp] header, if the topic is ordered.
func (eo *eventOrder) stamping(sink *plan.Node, topic string, out plan.Output) plan.Output {
	if !eo.stamps || eo.sub.Hop(topic) == nil {
		return out
	}
	last := eo.sub.WritesDirect() && !eo.sub.Hop(topic).Direct
	stamp, writers, alone := order.Stamp{}, eo.sub.Hop(topic).Writers, []plan.Header{{Key: order.Header}}
	first := slices.IndexFunc(writers, func(w plan.Writer) bool { return w.Sink == sink })
	if first < 0 { // a dead letter, or a record whose topic was chosen dynamically
		return out
	}
	var all []plan.Header
	return func(key, body []byte, timestamp int64, headers []plan.Header) error {
		eo.nextKey(&stamp.Key, last)
		i := max(slices.Index(writers, plan.Writer{Sub: eo.sub, Sink: sink, Stage: eo.cause.stage}), first)
		stamp.Writer, stamp.Ahead, stamp.Retimed = eo.partition*int32(len(writers))+int32(i), eo.instant.Ahead, eo.instant.Retimed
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

// noteInstant sets the [plan.Instant] for the next record of an input. The argument at is the time to which the record
// advances its partition. The flag ahead marks a timestamp that is too far in the future to be trusted.
func (eo *eventOrder) noteInstant(in *input, at int64, ahead bool) {
	now, first, retimed := eo.instant, in.order.First, false
	switch {
	case in.ordered != nil:
		e := &in.ordered.run[in.done]
		at, ahead, first, retimed = e.Key.Time, e.Ahead, e.Key.IsFirst(), e.Retimed
	case in.ownerOrders:
		at, ahead, first, retimed = now.Time, now.Ahead, now.First, now.Retimed
	}
	stage := in.stage.number
	if retimed && in.watermark.Provisional {
		eo.retime(stage)
	}
	if in.stream = in.moves; first {
		in.stream = &eo.unmoved
	}
	if first || at > eo.wall.trusted && (in.ordered == nil || !in.ordered.run[in.done].Key.IsDue()) {
		at = plan.NoTime
	}
	// Field by field: this runs for each record, and setInstant would stall on copying a struct that was just written.
	now.Time, now.Ahead, now.First, now.Stage = at, ahead, first, stage
	now.Retimed = eo.retiming.retimed(stage, eo.retiming.level)
}

func (eo *eventOrder) setInstant(now plan.Instant) {
	now.Retimed = eo.retiming.retimed(now.Stage, eo.retiming.level)
	*eo.instant = now
}
