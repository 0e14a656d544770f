// SPDX-License-Identifier: Apache-2.0

package task

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/millrace/millrace/internal/plan"
)

// wait is the state that decides whether the task waits for an input that has no records.
type wait struct {
	behind   bool  // the broker has, or may have, records that are not fetched yet
	deadline int64 // when the task stops waiting for more records; 0: it has not started to wait

	idleSince int64 // the first confirmation of the log end in an unbroken series; 0: none
	confirmed int64 // the latest confirmation
}

// Offer gives the task a batch of records of one of its topics, in offset order. The previous batch of that topic must
// be fully processed or, for an ordered input, buffered.
func (t *Task) Offer(topic string, batch []plan.Raw) error {
	in := t.byTopic[topic]
	if in == nil {
		return fmt.Errorf("task %s: topic %q is not one of its inputs", t.id, topic)
	}
	if (Input{in}).Pending() > 0 {
		return fmt.Errorf("task %s: a batch of %q was offered before the last one was processed", t.id, topic)
	}
	if in.wait = (wait{}); in.ordered != nil {
		in.ordered.offered, in.ordered.starved = batch, false
		return nil
	}
	in.unstamp(batch)
	in.fill(batch)
	return nil
}

// Seen sets the seen time of the batch that was offered last: when it was first known to be on the broker. See
// [order.Bound].
func (t *Task) Seen(topic string, at int64) {
	t.byTopic[topic].seen, t.merge.latest = at, max(t.merge.latest, at)
}

// fill makes a batch the next records to process.
func (in *input) fill(batch []plan.Raw) {
	if in.readChain != nil {
		in.fetched, batch = batch, in.readChain.intercept(batch)
	}
	in.buf, in.done, in.prefetched, in.decoded = batch, 0, 0, false
	in.isLast = false
	in.prependCarried()
}

// KeepsBytes reports whether the keys and values of a topic's processed records may still be referenced.
func (t *Task) KeepsBytes(topic string) bool {
	in := t.byTopic[topic]
	return in.ordered == nil && t.keepsBytes(in) // an ordered input has copied them
}

// keepsBytes reports whether the keys and values that were passed to an input's sources may still be referenced.
func (t *Task) keepsBytes(in *input) bool {
	return t.readsAgain(in) ||
		slices.ContainsFunc(in.sources, func(s source) bool { return s.node.HasSchemas() || s.in.Keeps == nil || s.in.Keeps() })
}

// readsAgain reports whether concurrent operators, a trace or interceptors access the fetched records of an input.
func (t *Task) readsAgain(in *input) bool {
	return t.queues != nil || t.cfg.Trace != nil || in.readChain != nil
}

// An Input reports a task's progress on one of its topics. It is valid for the lifetime of the task.
type Input struct{ of *input }

// Input returns the [Input] for a topic.
func (t *Task) Input(topic string) Input { return Input{t.byTopic[topic]} }

// Pending is the number of records of the last batch that the task still needs.
func (in Input) Pending() int { return len(in.of.offered()) }

// Wants reports whether the task should get the next batch. An ordered input reads no further ahead than it must.
func (in Input) Wants() bool {
	return in.Pending() == 0 && (in.of.ordered == nil || in.of.ordered.starved)
}

func (in *input) offered() []plan.Raw {
	if in.ordered != nil {
		return in.ordered.offered
	}
	return in.buf[in.done:]
}

// Read is the offset after the last record that the task has consumed, or -1 if it has consumed none.
func (in Input) Read() int64 { return in.of.next.Offset }

// Position is the first offset that is not processed, -1 if nothing was read yet.
func (in Input) Position() int64 { return in.of.position().Offset }

// Pass advances an input over a range of offsets without records: transaction markers, aborted transactions, or records
// removed by compaction. It returns false if the input is not positioned at from.
func (t *Task) Pass(topic string, from int64, to Position) bool {
	in := t.byTopic[topic]
	if in.carried != nil {
		in.gapFrom, in.gapTo = in.carried[0].Offset+1, to
		return true
	}
	if len(in.offered()) > 0 || in.next.Offset >= 0 && in.next.Offset != from {
		return false
	}
	in.next = Position{to.Offset, max(in.next.Epoch, to.Epoch)} // with an older epoch, the log would look truncated before this offset
	return true
}

// Behind tells the task whether the broker has, or may have, unfetched records for a topic whose offered records are
// all processed.
func (t *Task) Behind(topic string, behind bool) {
	in := t.byTopic[topic]
	switch in.behind = behind; {
	case behind:
	case in.carried != nil:
		in.fill(nil)
		in.isLast = true
	case in.backlog && !in.exhausted:
		in.exhausted = true
		t.findLive()
	}
}

// Run processes up to limit records, always from the input whose next record is the oldest. now is the wall-clock time
// in ms since the Unix epoch.
//
// Run stops when an input that may have more records runs empty. n < limit means that the task needs another batch,
// waits for one until [Task.NextRun], waits for calls, or is [Task.Unfinished].
func (t *Task) Run(now int64, limit int) (n int, err error) {
	t.setWallTime(now)
	t.heads = t.heads[:0]
	for _, in := range t.merge.ordered {
		if t.held != 0 { // the owner will inspect the offered records again
			break
		}
		if err := t.bufferOffered(in); err != nil {
			return 0, err
		}
	}
	most := limit
	if t.queues != nil {
		most = 1 // any record may fill a concurrent operator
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
		if n += done; err != nil || in.buf == nil && in.ordered == nil { // the owner may have another batch of this input
			return n, err
		}
	}
	return n, nil
}

// runRecords processes up to run records of the picked input, and returns how many it processed.
func (t *Task) runRecords(in *input, run int) (n int, err error) {
	from, all := in.done, len(in.buf)
	t.activeAt = t.now
	if in.checksOutliers && run > 1 && from+run == all { // the last record needs the outlier check in peek first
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

// Peek returns the time by which the next offered record of a topic is merged with other inputs, or false if there is
// no record. It is for an owner that merges the inputs of several tasks itself, and calls Take instead of Run. beyond
// is the record that follows the offered ones, or nil.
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

// peek returns the time by which an input's next record is merged, and stores it in in.at.
func (t *Task) peek(in *input) (_ int64, ok bool, err error) {
	if in.at, ok, err = t.timeOfHead(in); ok && !in.order.First && in.jumps(in.at) {
		if in.checkedTo != in.buf[in.done].Offset+1 && in.lacksNeighbor() {
			in.carry()
			return 0, false, nil
		}
		in.at = t.checkOutlier(in, in.at)
	}
	return in.at, ok, err
}

// timeOfHead returns the time of an input's next record. If the time must be extracted from the decoded record, records
// that fail to decode are handled by the error policy and skipped.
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
				t.beginTrace(in)(err)
			}
			return 0, false, err
		}
		if !ok {
			t.src = 1 // the first source has already handled the record
			if err := t.drain(in, in.done+1); err != nil && !errors.Is(err, errDue) {
				return 0, false, err
			}
		}
	}
	return 0, false, nil
}

// extract decodes an input's next record to get its time. It returns false if the record was dropped.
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

// waits reports whether the task must wait for an input that has no records: either the broker has more for that input,
// or the input ran empty less than MaxIdle ago (as in PartitionGroup.readyToProcess).
func (t *Task) waits(now int64) bool {
	if t.cfg.MaxIdle < 0 {
		return false
	}
	all := true
	for _, in := range t.live {
		if len(in.buf) > 0 || in.ordered != nil {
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

// NextRun returns when the task stops waiting for an input, in ms since the Unix epoch. It returns [Never] if the task
// does not wait, or waits without a deadline because the broker has more records.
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

// An idlePeriod is a period in which all inputs are idle.
type idlePeriod struct {
	since  int64 // wall-clock time of its start; 0: no such period
	stream int64 // stream time at its start
}

func (t *Task) isIdle(in *input) bool {
	return t.cfg.SourceIdleness > 0 && in.idleSince > 0 && in.confirmed-in.idleSince >= t.cfg.SourceIdleness
}

// Confirm tells the task that, at the wall-clock time now, the broker reported that a topic's log ends at the task's
// position. Once all inputs have been idle in this sense for SourceIdleness, stream time advances by the elapsed time.
// The time between two confirmations that are more than ConfirmEvery apart does not count, because the broker may have
// been unreachable.
func (t *Task) Confirm(now int64, topic string) (moved bool, err error) {
	t.setWallTime(now)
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
		t.idle = idlePeriod{since, t.StreamTime()}
	}
	if t.idle.stream == plan.NoTime || t.idle.stream+until-since <= t.StreamTime() {
		return false, nil
	}
	return true, t.advance(t.idle.stream + until - since)
}

// ResetIdle restarts the idle time of a topic. The owner calls it when the broker did not respond for that topic.
func (t *Task) ResetIdle(topic string) { t.byTopic[topic].idleSince = 0 }

// advance moves stream time without a record.
func (t *Task) advance(to int64) error {
	t.current = plan.Current{Partition: t.id.Partition}
	for _, c := range t.streams {
		c.now = max(c.now, to)
	}
	*t.instant = plan.Instant{Time: t.StreamTime()}
	t.BeginChunk()
	return t.runTimed(t.timed)
}

// runTimed passes the stream time to the given operators, and then runs the due punctuations.
func (t *Task) runTimed(steps []timed) error {
	for i, h := range steps {
		if err := t.runStoppable(h.node, func() error { return h.run(h.Limit(t.stream.now)) }); err != nil {
			return err
		}
		if t.Unfinished() {
			t.chunks.idle, t.chunks.then = true, func() error { return t.runTimed(steps[i+1:]) }
			return nil
		}
	}
	if err := t.punctuateStreams(); err != nil || t.queues == nil {
		return err
	}
	for _, in := range t.inputs {
		if err := t.queues.tick(0, in, in.time); err != nil {
			return err
		}
	}
	return nil
}
