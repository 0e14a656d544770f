// SPDX-License-Identifier: Apache-2.0

package task

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/plan"
)

// Inputs holds the topic partitions that a task reads. The task's owner, the code that fetches for it, hands over each
// batch here and reports whether the broker has more. From that, Inputs knows when the task must wait for an input that
// has no records, and when all inputs are idle.
type Inputs struct {
	all      []*input // by rank, and then by topic
	live     []*input // the inputs that records are currently taken from: see backlog.go
	byTopic  map[string]*input
	lastSeen int64 // the highest time given to Seen
	idle     idlePeriod

	id      assign.TaskID
	rereads bool // concurrent operators or a trace access fetched records after the sources
	// The settings of the same names in [Config].
	maxIdle, sourceIdleness, confirmEvery int64
}

// wait is the state that decides whether the task waits for an input that has no records.
type wait struct {
	behind   bool  // the broker has, or may have, records that are not fetched yet
	deadline int64 // when the task stops waiting for more records; 0: it has not started to wait

	idleSince int64 // the first confirmation of the log end in an unbroken series; 0: none
	confirmed int64 // the latest confirmation
}

// Offer hands over a batch of records of one topic, in offset order. The previous batch of that topic must be fully
// processed. For an ordered input (see [orderedInput]) it is enough that the batch is buffered.
func (ins *Inputs) Offer(topic string, batch []plan.Raw) error {
	in := ins.byTopic[topic]
	if in == nil {
		return fmt.Errorf("task %s: topic %q is not one of its inputs", ins.id, topic)
	}
	if (Input{in}).Pending() > 0 {
		return fmt.Errorf("task %s: a batch of %q was offered before the last one was processed", ins.id, topic)
	}
	if in.wait = (wait{}); in.ordered != nil {
		in.ordered.offered, in.ordered.starved = batch, false
		return nil
	}
	in.unstamp(batch)
	in.fill(batch)
	return nil
}

// Seen sets the seen time of the batch that was offered last. The seen time of a record is when this instance first
// knew that the record was on the broker. See [order.Bound].
func (ins *Inputs) Seen(topic string, at int64) {
	ins.byTopic[topic].seen, ins.lastSeen = at, max(ins.lastSeen, at)
}

// KeepsBytes reports whether the keys and values of a topic's processed records may still be referenced.
func (ins *Inputs) KeepsBytes(topic string) bool {
	in := ins.byTopic[topic]
	return in.ordered == nil && ins.keepsBytes(in) // an ordered input has copied them
}

// keepsBytes reports whether the keys and values that were passed to an input's sources may still be referenced.
func (ins *Inputs) keepsBytes(in *input) bool {
	return ins.readsAgain(in) ||
		slices.ContainsFunc(in.sources, func(s source) bool { return s.node.HasSchemas() || s.in.Keeps == nil || s.in.Keeps() })
}

// readsAgain reports whether concurrent operators, a trace or interceptors access the fetched records of an input.
func (ins *Inputs) readsAgain(in *input) bool {
	return ins.rereads || in.readChain != nil
}

// Of returns the [Input] for a topic.
func (ins *Inputs) Of(topic string) Input { return Input{ins.byTopic[topic]} }

// Pass advances an input over a range of offsets without records: transaction markers, aborted transactions, or records
// removed by compaction. It returns false if the input is not positioned at from.
func (ins *Inputs) Pass(topic string, from int64, to Position) bool {
	in := ins.byTopic[topic]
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

// Behind sets whether the broker has, or may have, unfetched records for a topic whose offered records are
// all processed.
func (ins *Inputs) Behind(topic string, behind bool) {
	in := ins.byTopic[topic]
	switch in.behind = behind; {
	case behind:
	case in.carried != nil:
		in.fill(nil)
		in.isLast = true
	case in.backlog && !in.exhausted:
		in.exhausted = true
		ins.findLive()
	}
}

// waits reports whether the task must wait for an input that has no records. It must if the broker has more records for
// that input, or if the input ran empty less than MaxIdle ago. Kafka Streams does the same in
// PartitionGroup.readyToProcess.
func (ins *Inputs) waits(now int64) bool {
	if ins.maxIdle < 0 {
		return false
	}
	all := true
	for _, in := range ins.live {
		if len(in.buf) > 0 || in.ordered != nil {
			continue
		}
		all = false
		if in.behind {
			return true
		}
		if ins.maxIdle > 0 && !ins.isIdle(in) {
			if in.deadline == 0 {
				in.deadline = now + ins.maxIdle
			}
			if now < in.deadline {
				return true
			}
		}
	}
	if all {
		for _, in := range ins.all {
			in.deadline = 0
		}
	}
	return false
}

// An idlePeriod is a period in which all inputs are idle.
type idlePeriod struct {
	since  int64 // wall-clock time of its start; 0: no such period
	stream int64 // stream time at its start
}

// isIdle reports whether the broker has confirmed for long enough that an input has no new records.
func (ins *Inputs) isIdle(in *input) bool {
	return ins.sourceIdleness > 0 && in.idleSince > 0 && in.confirmed-in.idleSince >= ins.sourceIdleness
}

// ResetIdle restarts the idle time of a topic. The owner calls it when the broker did not respond for that topic.
func (ins *Inputs) ResetIdle(topic string) { ins.byTopic[topic].idleSince = 0 }

// confirm notes that a topic had no unread records at the wall-clock time now. If all inputs have been idle for long
// enough, it returns the time to which stream time should advance. streamTime is the present stream time.
func (ins *Inputs) confirm(now int64, topic string, streamTime int64) (to int64, ok bool) {
	in := ins.byTopic[topic]
	if len(in.offered()) > 0 || in.carried != nil || (Input{in}).Buffered() > 0 {
		return 0, false
	}
	if in.idleSince == 0 || now-in.confirmed > ins.confirmEvery {
		in.idleSince = now
	}
	in.confirmed = now
	since, until := int64(0), now
	for _, in := range ins.all {
		if !ins.isIdle(in) {
			return 0, false
		}
		since, until = max(since, in.idleSince), min(until, in.confirmed)
	}
	if since != ins.idle.since {
		ins.idle = idlePeriod{since, streamTime}
	}
	if ins.idle.stream == plan.NoTime {
		return 0, false
	}
	to = ins.idle.stream + until - since
	return to, to > streamTime
}

// Offered returns the records of a topic that were offered and not processed.
func (ins *Inputs) Offered(topic string) []plan.Raw { return ins.byTopic[topic].offered() }

func (ins *Inputs) add(in *input) {
	ins.byTopic[in.topic] = in
	ins.all = append(ins.all, in)
	slices.SortFunc(ins.all, func(a, b *input) int {
		return cmp.Or(cmp.Compare(a.order.Rank, b.order.Rank), cmp.Compare(a.shownTopic, b.shownTopic))
	})
	ins.findLive()
}
