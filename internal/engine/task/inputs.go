// SPDX-License-Identifier: Apache-2.0

package task

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/millrace/millrace/internal/plan"
)

// wait is what an input without records is waited for by.
type wait struct {
	behind   bool  // the broker has records that were not fetched, or may have
	deadline int64 // until when the task waits for more, 0 if it does not yet

	idleSince int64 // when its end was confirmed first, without a doubt since; 0: it is not
	confirmed int64 // when last
}

// Offer gives the task a batch of one of its topics, in the order of offsets. What
// was offered before of that topic must be processed, or for a hop read.
func (t *Task) Offer(topic string, batch []plan.Raw) error {
	in := t.byTopic[topic]
	if in == nil {
		return fmt.Errorf("task %s: topic %q is not one of its inputs", t.id, topic)
	}
	if (Input{in}).Pending() > 0 {
		return fmt.Errorf("task %s: a batch of %q was offered before the last one was processed", t.id, topic)
	}
	if in.wait = (wait{}); in.hop != nil {
		in.hop.offered, in.hop.starved = batch, false
		return nil
	}
	in.unstamp(batch)
	in.fill(batch)
	return nil
}

// Seen says when the batch that was offered last was first known to be on the broker: see [order.Bound].
func (t *Task) Seen(topic string, at int64) {
	t.byTopic[topic].seen, t.merge.latest = at, max(t.merge.latest, at)
}

// fill makes records the next ones to be processed.
func (in *input) fill(batch []plan.Raw) {
	if in.reading != nil {
		in.fetched, batch = batch, in.reading.intercept(batch)
	}
	in.buf, in.done, in.warmed, in.decoded = batch, 0, 0, false
	in.isLast = false
	in.prependCarried()
}

// KeepsBytes reports whether something may still point to the keys and values of a topic's processed records.
func (t *Task) KeepsBytes(topic string) bool {
	in := t.byTopic[topic]
	return in.hop == nil && t.keepsBytes(in) // a hop has copied them
}

// keepsBytes reports whether something may still point to the keys and values that an input's sources have got.
func (t *Task) keepsBytes(in *input) bool {
	return t.readsAgain(in) ||
		slices.ContainsFunc(in.sources, func(s source) bool { return s.node.HasSchemas() || s.in.Keeps == nil || s.in.Keeps() })
}

// readsAgain reports whether concurrent steps, a trace or interceptors see the fetched records of an input.
func (t *Task) readsAgain(in *input) bool {
	return t.lines != nil || t.cfg.Trace != nil || in.reading != nil
}

// An Input shows how far a task is with one of its topics, as long as the task lasts.
type Input struct{ of *input }

// Input returns that of a topic.
func (t *Task) Input(topic string) Input { return Input{t.byTopic[topic]} }

// Pending is the number of records of the last batch that the task still needs.
func (in Input) Pending() int { return len(in.of.offered()) }

// Wants reports whether the task should get the next batch. A hop reads no further ahead than it must.
func (in Input) Wants() bool { return in.Pending() == 0 && (in.of.hop == nil || in.of.hop.starved) }

func (in *input) offered() []plan.Raw {
	if in.hop != nil {
		return in.hop.offered
	}
	return in.buf[in.done:]
}

// Read is the offset behind the records that the task has taken, -1 if there are none.
func (in Input) Read() int64 { return in.of.next.Offset }

// Position is the first offset that is not processed, -1 if nothing was read yet.
func (in Input) Position() int64 { return in.of.position().Offset }

// Pass says that a topic has no records from an offset to another: those of markers, of aborted transactions, or
// that compaction has removed. false: the task does not stand there.
func (t *Task) Pass(topic string, from int64, to Position) bool {
	in := t.byTopic[topic]
	if in.carried != nil {
		in.gapFrom, in.gapTo = in.carried[0].Offset+1, to
		return true
	}
	if len(in.offered()) > 0 || in.next.Offset >= 0 && in.next.Offset != from {
		return false
	}
	in.next = Position{to.Offset, max(in.next.Epoch, to.Epoch)} // an older epoch would end before the offset, like a log that was cut
	return true
}

// Behind says of a topic without records whether the broker has, or may have, some
// that were not fetched yet.
func (t *Task) Behind(topic string, behind bool) {
	in := t.byTopic[topic]
	switch in.behind = behind; {
	case behind:
	case in.carried != nil:
		in.fill(nil)
		in.isLast = true
	case in.backlog && !in.spent:
		in.spent = true
		t.findLive()
	}
}

// Run processes up to limit records at the time of day now, in ms since the Unix
// epoch: the input whose next record is the oldest comes first. It stops when an
// input has run dry that may have more: n < limit means that the task needs another
// batch, or until to wait for one, which NextRun tells, or that it waits for calls or is unfinished.
func (t *Task) Run(now int64, limit int) (n int, err error) {
	t.tell(now)
	t.heads = t.heads[:0]
	for _, in := range t.merge.hops {
		if t.held != 0 { // the owner looks at the offered records again
			break
		}
		if err := t.takeIn(in); err != nil {
			return 0, err
		}
	}
	most := limit
	if t.lines != nil {
		most = 1 // any record may fill a concurrent step
	}
	for n < limit && !t.blocked() && t.held == 0 {
		in, run, err := t.pick(now, min(most, limit-n))
		switch {
		case err != nil:
			return n, err
		case in == nil && run == 0:
			return n, errors.Join(t.runSweeps(), t.pauseIfDue())
		case in == nil:
			limit -= run
			continue
		}
		done, err := t.runRecords(in, run)
		if n += done; err != nil || in.buf == nil && in.hop == nil { // the owner may have more of it
			return n, err
		}
	}
	return n, nil
}

// runRecords processes up to so many records of an input that was picked, and returns their number.
func (t *Task) runRecords(in *input, run int) (n int, err error) {
	from, all := in.done, len(in.buf)
	t.activeAt = t.now
	if in.screens && run > 1 && from+run == all { // the last one is peeked at
		run--
	}
	if t.watch != nil {
		err = t.drainTimed(in, from+run)
	} else {
		err = t.drain(in, from+run)
	}
	if in.buf == nil {
		return all - from, unlessStopped(err)
	}
	return in.done - from, unlessStopped(err)
}

// Peek returns the time by which the next offered record of a topic is merged with other inputs, false if there is none.
// It is for an owner that merges the inputs of several tasks, and calls Take instead of Run. beyond is the record that follows
// the offered ones, or nil.
func (t *Task) Peek(topic string, beyond *plan.Raw) (at int64, ok bool, err error) {
	in := t.byTopic[topic]
	in.beyond, in.isLast = beyond, beyond == nil
	defer func() { in.beyond = nil }()
	return t.peek(in)
}

// Take processes the record that Peek has found.
func (t *Task) Take(topic string) error {
	in := t.byTopic[topic]
	return unlessStopped(t.drain(in, in.done+1))
}

// peek gives the time by which an input's next record is merged, and notes it in in.at.
func (t *Task) peek(in *input) (_ int64, ok bool, err error) {
	if in.at, ok, err = t.timeOfHead(in); ok && !in.order.First && in.jumps(in.at) {
		if in.judged != in.buf[in.done].Offset+1 && in.lacksNeighbor() {
			in.carry()
			return 0, false, nil
		}
		in.at = t.judge(in, in.at)
	}
	return in.at, ok, err
}

// timeOfHead gives the time of an input's next record. Records that cannot be decoded are
// dealt with on the way, where the time is in what is decoded.
func (t *Task) timeOfHead(in *input) (int64, bool, error) {
	for len(in.buf) > 0 {
		if in.order.First {
			return math.MinInt64, true, nil
		}
		if !in.extracts {
			return in.buf[in.done].Timestamp, true, nil
		}
		if in.decoded {
			return in.head, true, nil
		}
		ok, err := t.extract(in)
		if err != nil {
			if t.cfg.Trace != nil {
				t.begin(in)(err)
			}
			return 0, false, err
		}
		if !ok {
			t.src = 1 // the first source is done with it
			if err := t.drain(in, in.done+1); err != nil && !errors.Is(err, errDue) {
				return 0, false, err
			}
		}
	}
	return 0, false, nil
}

// extract decodes an input's next record for its time. false: it was dropped.
func (t *Task) extract(in *input) (ok bool, err error) {
	t.current = t.currentOf(in, &in.buf[in.done])
	s := &in.sources[0]
	t.at.Resume(int32(s.node.ID))
	defer func() {
		if v := recover(); v != nil {
			ok, err = false, t.panicked(v)
		}
	}()
	if in.head, err = s.in.Decode(t.current.Raw, in.partitionTime()); err != nil {
		_, err = t.failed(s.node, plan.Decoding, 0, err)
		return false, err
	}
	in.decoded = true
	return true, nil
}

// waits tells whether an input without records is to be waited for: one that has
// some on the broker, or, with MaxIdle, one that had its last a short while ago
// (PartitionGroup.readyToProcess).
func (t *Task) waits(now int64) bool {
	if t.cfg.MaxIdle < 0 {
		return false
	}
	all := true
	for _, in := range t.live {
		if len(in.buf) > 0 || in.hop != nil {
			continue
		}
		all = false
		if in.behind {
			return true
		}
		if t.cfg.MaxIdle > 0 && !t.isIdle(in) {
			if in.deadline == 0 {
				in.deadline = now + t.cfg.MaxIdle
			}
			if now < in.deadline {
				return true
			}
		}
	}
	if all {
		for _, in := range t.inputs {
			in.deadline = 0
		}
	}
	return false
}

// NextRun is until when the task waits for an input, in ms since the Unix epoch, a
// time without end if it does not, or for as long as the broker has more.
func (t *Task) NextRun() int64 {
	if t.held != 0 {
		return t.held
	}
	next := Never
	if at := t.pauseAt(); at > t.now {
		next = at
	}
	for _, in := range t.inputs {
		if in.deadline > t.now {
			next = min(next, in.deadline)
		}
	}
	return next
}

// A spell is a time in which all inputs are idle.
type spell struct {
	since  int64 // the time of day; 0: there is none
	stream int64 // stream time then
}

func (t *Task) isIdle(in *input) bool {
	return t.cfg.SourceIdleness > 0 && in.idleSince > 0 && in.confirmed-in.idleSince >= t.cfg.SourceIdleness
}

// Confirm says that at the time of day now the broker has answered that a topic's
// log ends where the task stands. When all inputs have been so for SourceIdleness,
// stream time goes on by the time elapsed. Confirmations further apart than
// ConfirmEvery say nothing of the time between: the broker may have been away.
func (t *Task) Confirm(now int64, topic string) (moved bool, err error) {
	t.tell(now)
	in := t.byTopic[topic]
	if len(in.offered()) > 0 || in.carried != nil || (Input{in}).Buffered() > 0 || t.blocked() {
		return false, nil
	}
	if in.idleSince == 0 || now-in.confirmed > t.cfg.ConfirmEvery {
		in.idleSince = now
	}
	in.confirmed = now
	since, until := int64(0), now
	for _, in := range t.inputs {
		if !t.isIdle(in) {
			return false, nil
		}
		since, until = max(since, in.idleSince), min(until, in.confirmed)
	}
	if since != t.idle.since {
		t.idle = spell{since, t.StreamTime()}
	}
	if t.idle.stream == plan.NoTime || t.idle.stream+until-since <= t.StreamTime() {
		return false, nil
	}
	return true, t.advance(t.idle.stream + until - since)
}

// Doubt says that the broker did not answer for a topic: its idle time begins anew.
func (t *Task) Doubt(topic string) { t.byTopic[topic].idleSince = 0 }

// advance moves stream time without a record.
func (t *Task) advance(to int64) error {
	t.current = plan.Current{Partition: t.id.Partition}
	for _, c := range t.streams {
		c.now = max(c.now, to)
	}
	*t.instant = plan.Instant{Time: t.StreamTime()}
	t.BeginPortion()
	return t.runTimed(t.timed)
}

// runTimed tells steps the stream time, and then runs the punctuations.
func (t *Task) runTimed(steps []timed) error {
	for i, h := range steps {
		if err := t.runStoppable(h.node, func() error { return h.run(h.Limit(t.stream.now)) }); err != nil {
			return err
		}
		if t.Unfinished() {
			t.portions.idle, t.portions.then = true, func() error { return t.runTimed(steps[i+1:]) }
			return nil
		}
	}
	if err := t.punctuateStreams(); err != nil || t.lines == nil {
		return err
	}
	for _, in := range t.inputs {
		if err := t.lines.tick(0, in, in.time); err != nil {
			return err
		}
	}
	return nil
}
