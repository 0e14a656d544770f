// SPDX-License-Identifier: Apache-2.0

package task

import "github.com/millrace/millrace/internal/plan"

// A Rewind makes an application reprocess from a point in event time. The application reads its input from the start,
// so that its state is whole, but withholds the results from before that point. A Rewind is committed with the offsets.
// See docs/internals/decisions/reprocessing.md.
//
// All times are in ms since the Unix epoch. A time that is not positive is not set.
type Rewind struct {
	// From is the time from which results are sent.
	From int64
	// Reached is the event time that the task had reached in the previous run, which has sent the windows that close
	// earlier. AllReached is the lowest such time of all tasks that have windows or are downstream of windows.
	Reached, AllReached int64
	// Cut is a time from which the input is complete. It is set if earlier records are missing.
	Cut int64
}

// The names under which a Rewind is committed.
const (
	fromName    = "results from"
	reachedName = "results were sent up to"
	allName     = "all results were sent up to"
	cutName     = "input is complete from"
)

// InheritedRewind returns the Rewind of a task downstream of the given committed offsets, or the zero value.
func InheritedRewind(upstream map[string]Origin) Rewind {
	r := timesOf(upstream).rewind()
	r.Reached = r.AllReached
	return r
}

func (n namedTimes) rewind() Rewind {
	of := func(name string) int64 { return max(n.of(name), 0) }
	return Rewind{From: of(fromName), Reached: of(reachedName), AllReached: of(allName), Cut: of(cutName)}
}

// each calls fn with the name and the value of each time that is set.
func (r Rewind) each(fn func(name string, at int64)) {
	for name, at := range map[string]int64{fromName: r.From, reachedName: r.Reached, allName: r.AllReached, cutName: r.Cut} {
		if at > 0 {
			fn(name, at)
		}
	}
}

// Metadata returns the metadata to commit with an input's offset before the task has seen a record.
func (r Rewind) Metadata() string {
	m := committedTimes{partition: plan.NoTime, stream: plan.NoTime, observed: map[uint64]int64{}}
	r.each(func(name string, at int64) { m.observed[HashName(name)] = at })
	return m.encode()
}

// CommittedTimes returns the partition time and the stream time in the metadata of an offset. A time is negative if
// the task had none, and 1 ms earlier if the task still had results to send. ok is false if another program wrote the
// metadata.
func CommittedTimes(metadata string) (partition, stream int64, ok bool) {
	m, ok := decodeTimes(metadata)
	if namedTimes(m.observed).of(punctuatedName) != plan.NoTime {
		return max(m.partition, 0) - 1, max(m.stream, 0) - 1, ok
	}
	return m.partition, m.stream, ok
}

// resumeRewind keeps the committed Rewind in all further commits, and mutes the dead letters from before its time.
func (t *Task) resumeRewind() {
	r := t.saved.committed.rewind()
	if r.each(func(name string, _ int64) { t.saved.observed(name) }); r.From > 0 {
		t.policy.letters.muted = func(timestamp int64) bool { return timestamp < r.From && t.eventTime() < r.From }
	}
}

// eventTime returns the task's position in event time, or NoTime.
func (t *Task) eventTime() int64 { return max(t.order.instant.Time, t.streams.running.now) }

func (e env) Muted(n *plan.Node) func(timestamp int64) bool {
	t, sub, r := e.t, e.t.cfg.Sub, e.t.saved.committed.rewind()
	if r.From == 0 || sub.ReadsBack(n.Topic) {
		return nil
	}
	whole, now := e.WholeFrom(n), t.order.instant
	if !sub.AfterWindows(n) {
		return func(timestamp int64) bool { // a row that is dated ahead is replaced by the next one, which is muted
			return timestamp < whole || (timestamp < r.From || now.Ahead) && t.eventTime() < r.From
		}
	}
	// The previous run has sent what fell due at Reached. But it may have missed an out-of-order record at that time.
	until, settled := max(r.From, r.Reached), r.Reached >= r.From+sub.OpenFor(n)
	return func(timestamp int64) bool {
		return timestamp < whole || timestamp < r.From && (t.eventTime() < until || settled && now.Time == until)
	}
}

func (e env) WholeFrom(n *plan.Node) int64 {
	if cut := e.t.saved.committed.rewind().Cut; cut > 0 {
		if reach := e.t.cfg.Sub.Reach(n); reach > 0 {
			return cut + reach
		}
	}
	return plan.NoTime
}

// open opens an output of a sink, which drops the results that a [Rewind] withholds.
func (e env) open(sink *plan.Node, topic string, partition int32) plan.Output {
	out, muted := e.t.sinks.openIntercepted(sink, topic, partition), e.Muted(sink)
	if muted == nil {
		return out
	}
	return func(key, value []byte, timestamp int64, headers []plan.Header) error {
		if muted(timestamp) {
			e.t.scope.explain(sink, plan.Dropped, "it is from before the time of the reset")
			return nil
		}
		return out(key, value, timestamp, headers)
	}
}
