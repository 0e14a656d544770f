// SPDX-License-Identifier: Apache-2.0

package task

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/plan"
)

// An input is one topic of a task: what was fetched of its partition and not
// processed, and how far that is.
type input struct {
	topic       string
	shown       string   // the topic that steps see: of a backlog, the one that its records were written to
	backlog     bool     // see backlog.go
	spent       bool     // it is a backlog, and has no more records
	sources     []source // in the order of the graph: each gets every record
	extracts    bool     // the time of a record is known only when it is decoded
	first       int32    // ID of the first source
	order       plan.Precedence
	place       int32 // see [plan.Sub.PlaceOf]
	hop         *hop  // nil: its records are processed in the order of their offsets
	told        bool  // it is a hop by the plan, and the owner sets the instant of each record
	internal    bool  // it is a repartition topic
	stamped     bool  // its records may have stamps
	stage       *stage
	watermark   plan.Watermark // of its sources
	seen        int64          // see [Task.Seen]
	drained     int64          // see [Task.Drained]
	announced   int64          // the time of a next record that other tasks are told of
	timers      []*timer       // of the steps behind the sources
	awaitsCalls bool           // its records wait for all calls before them, which may set timers
	screening
	fastPath plan.Take     // of the only source; nil: there are several, or it has none
	clocks   []*plan.Clock // of the steps behind the sources
	later    []*plan.Clock // the same behind concurrent steps

	early     []*portioned // steps whose portions may come before a record
	crowdedAt int64        // records from this time on wait for those
	endTrace  func(error)  // of such a record, or nil

	hints

	borrowsHeaders bool // see headers.go

	reading *reading   // nil: no interceptor reads
	fetched []plan.Raw // buf before the interceptors, if there are any

	buf     []plan.Raw
	done    int   // of buf, processed
	decoded bool  // the first source has decoded buf[done]: headTime is its time
	head    int64 // time of buf[done], if decoded
	at      int64 // time by which buf[done] is merged, once it is peeked at
	time    int64 // partition time: the highest of the records taken, -1 if none
	stamp   int64 // see [plan.PartitionTime]
	clock   *streamClock
	moves   *int64   // the stream time that its records move: see [plan.Sub.MovesStreamTime]
	stream  *int64   // the one that the record in hand moves
	next    Position // Offset -1: nothing was read yet

	wait
}

type source struct {
	node *plan.Node
	in   plan.Input
}

func (t *Task) addInput(topic string) *input {
	in := &input{topic: topic, shown: cmp.Or(t.cfg.Backlogs[topic], topic), time: -1, stamp: -1, next: Position{-1, -1}, crowdedAt: Never, drained: Never}
	in.backlog, in.place = in.shown != topic, t.cfg.Sub.PlaceOf(in.shown)
	in.clock = t.streamAt(t.cfg.Sub.StageOf(in.shown))
	if in.order, in.moves = t.cfg.Sub.PrecedenceOf(in.shown), &in.clock.now; !t.cfg.Sub.MovesStreamTime(in.shown) {
		in.moves = &t.unmoved
	}
	in.stream = in.moves
	for _, n := range t.cfg.Sub.Sources {
		if n.Reads(in.shown) {
			in.sources = append(in.sources, source{node: n})
			in.watermark = env{t}.Watermark(n)
			in.extracts, in.internal, in.screens = in.extracts || n.Extracts, n.Internal, !n.Internal && !n.Global && !in.order.First
		}
	}
	in.stage, in.told = t.merge.stageOf(t.cfg.Sub.StageOf(in.shown)), t.cfg.Instant != nil && t.cfg.Sub.Hop(topic) != nil
	in.stamped = in.internal || t.cfg.Sub.Hop(in.shown) != nil
	t.byTopic[topic] = in
	t.inputs = append(t.inputs, in)
	slices.SortFunc(t.inputs, func(a, b *input) int {
		return cmp.Or(cmp.Compare(a.order.Rank, b.order.Rank), cmp.Compare(a.shown, b.shown))
	})
	t.findLive()
	return in
}

func (in *input) partitionTime() plan.PartitionTime {
	return plan.PartitionTime{Event: in.time, Stamp: in.stamp}
}

// buildInput builds the sources of an input: each topic of a pattern has its own, with
// the record that it has decoded last.
func (t *Task) buildInput(in *input) error {
	for i := range in.sources {
		s := &in.sources[i]
		if i == 0 {
			in.reading = t.newReading(s.node, in.shown)
		}
		var err error
		if s.in, err = s.node.Input(env{t}, t.outs[s.node]); err != nil {
			return fmt.Errorf("%s: %w", Describe(s.node), err)
		}
		if i == 0 {
			in.decode = s.in.Decode
		}
		if c := t.newKeyCheck(in, s.node); c != nil {
			s.in = c.guard(s.in)
		}
		if in.reading != nil {
			s.in = in.reading.guard(s.in)
		}
	}
	t.findPrefetchers(in)
	t.planHeaders(in)
	if len(in.sources) == 1 && !in.extracts {
		in.fastPath, in.first = in.sources[0].in.Take, int32(in.sources[0].node.ID)
	}
	return nil
}

// AddInput has a task that runs read one more topic of its sub-topology: one that
// matches a pattern, or that has got the task's partition. start is where it stands, if
// it has a committed offset. A topic that the task reads already is left as it is.
func (t *Task) AddInput(topic string, start map[string]Origin) error {
	if t.byTopic[topic] != nil {
		return nil
	}
	in := t.addInput(topic)
	if len(in.sources) == 0 {
		return fmt.Errorf("task %s: no source reads topic %q", t.id, topic)
	}
	t.restoreTimes(start)
	if err := t.buildInput(in); err != nil {
		return fmt.Errorf("task %s: %w", t.id, err)
	}
	t.listen(in)
	t.planPortions(in)
	return nil
}

// Process runs a batch of records of one of the task's topics, in order, without a
// look at the other topics. An error ends it with a *[RecordError]; the records
// before that one are processed. If the task becomes unfinished, the rest is left to Run.
func (t *Task) Process(topic string, batch []plan.Raw) error {
	if err := t.Offer(topic, batch); err != nil {
		return err
	}
	in, err := t.byTopic[topic], errDue
	for errors.Is(err, errDue) {
		err = t.drain(in, len(in.buf))
	}
	return unlessStopped(err)
}

// drain processes records of an input up to buf[n]. A panic that its policy gets
// over does not end it: the next source of the record, or the next record, follows.
func (t *Task) drain(in *input, n int) error {
	t.current, t.stream = t.currentOf(in, nil), in.clock
	from := in.done
	var err error
	for in.done < n && err == nil {
		switch {
		case t.lines != nil:
			err = t.lines.process(in)
		case t.cfg.Trace == nil:
			err = t.guarded(in, n)
		default:
			err = t.traced(in)
		}
	}
	if in.hop != nil {
		for i := from; i < in.done; i++ {
			in.hop.cursor.Pass(&in.hop.run[i])
		}
	} else if in.done > 0 {
		last := &in.buf[in.done-1]
		if in.next = (Position{last.Offset + 1, last.Epoch}); in.next.Offset == in.gapFrom {
			in.next = Position{in.gapTo.Offset, max(last.Epoch, in.gapTo.Epoch)}
		}
	}
	if in.done == len(in.buf) {
		in.buf, in.fetched, in.done = nil, nil, 0
	}
	t.current.Raw, t.current.Fetched = nil, nil
	return err
}

func (t *Task) guarded(in *input, n int) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = t.panicked(v)
			in.decoded = false
			t.src++
		}
	}()
	for in.done < n {
		if in.done >= in.warmed {
			t.warm(in)
		}
		r := &in.buf[in.done]
		if t.current.Raw = r; t.ordered {
			t.noteCause(in, r)
		}
		taken := false
		if in.fastPath != nil && t.src == 0 && uint64(r.Timestamp) <= uint64(t.latest) && r.Timestamp < in.crowdedAt && // and not negative
			r.Timestamp-in.time <= plan.MostAheadMs && t.takesTimestamp(in, r.Timestamp) {
			var err error
			t.at.Enter(in.first)
			if taken, err = in.fastPath(r, &in.time, in.stream); err != nil {
				if err = t.refused(in.sources[0].node, err); err != nil {
					return err
				}
			}
		}
		if !taken {
			for ; t.src < len(in.sources); t.src++ {
				if err := t.take(in, &in.sources[t.src], r); err != nil {
					return err
				}
			}
			t.src = 0
		}
		in.done++
		t.records++
		if t.portions.pending {
			t.portions.then = func() error { return t.runTimers(in) }
			return errStopped
		}
		if c := in.clock; len(c.puncts.list) > 0 && c.puncts.due <= c.now {
			if err := t.afterRecord(in, r, func() error { return t.punctuate(&c.puncts, c.now) }); err != nil {
				return err
			}
		}
		for _, c := range in.clocks {
			if !c.See(in.time) {
				continue
			}
			if err := t.ring(c, in, r); err != nil {
				return err
			}
		}
		if len(in.stage.timers) > 0 && in.done < len(in.buf) && t.lines == nil && t.dueBefore(in) {
			return errDue
		}
	}
	return nil
}

// takesTimestamp notes the instant of the next record, and reports whether time may move to its timestamp. That of a hop may be
// ahead of its instant, as is that of a join with a later row.
func (t *Task) takesTimestamp(in *input, timestamp int64) bool {
	t.noteInstant(in, max(in.time, timestamp), false)
	return in.hop == nil && !in.told || in.watermark.Limit(timestamp) == timestamp
}

// refused is for what a source's Take answered.
func (t *Task) refused(n *plan.Node, err error) error {
	if e, ok := errors.AsType[*plan.DecodeError](err); ok {
		_, err = t.failed(n, plan.Decoding, 0, e.Err)
		return err
	}
	return t.asRecordError(err)
}

// take runs a record through one source: decode, move time, pass on.
func (t *Task) take(in *input, s *source, r *plan.Raw) error {
	ts := in.head
	if !in.decoded {
		t.at.Resume(int32(s.node.ID))
		var err error
		if ts, err = s.in.Decode(r, in.partitionTime()); err != nil {
			_, err = t.failed(s.node, plan.Decoding, 0, err)
			return err
		}
	}
	in.decoded = false
	if ts < 0 {
		return t.invalidTime(s.node, ts)
	}
	if ts > plan.LastTime {
		_, err := t.failed(s.node, plan.Decoding, 0, plan.CheckTime(ts))
		return err
	}
	if ts > t.latest && !s.node.Internal { // what comes from a repartition topic was let in before
		_, err := t.failed(s.node, plan.Decoding, 0, fmt.Errorf("its time, %s, is more than %s ahead of the clock",
			time.UnixMilli(ts).UTC().Format(time.RFC3339), time.Duration(t.cfg.MaxAhead)*time.Millisecond))
		return err
	}
	at := ts // to which it moves time
	if in.jumps(ts) && !in.told {
		at = t.judge(in, ts)
	}
	if t.noteInstant(in, max(in.time, at), at != ts); in.hop != nil || in.told {
		at = in.watermark.Limit(at)
	}
	if at >= in.crowdedAt && t.src == 0 {
		return t.stopBefore(in, ts, at)
	}
	if at >= max(in.time, 0) {
		in.time, in.stamp, *in.stream = at, r.Timestamp, max(*in.stream, at)
	}
	t.at.Enter(int32(s.node.ID))
	if err := s.in.Run(); err != nil {
		return t.asRecordError(err)
	}
	return nil
}

// tell tells the task the time of day, which does not go back.
func (t *Task) tell(now int64) {
	t.now = max(t.now, now)
	t.latest, t.trusted = plan.LastTime, plan.LastTime
	if t.cfg.Instant == nil && t.now > 0 {
		t.trusted = t.now + plan.MostAheadMs
	}
	if t.cfg.MaxAhead > 0 {
		t.latest = min(t.latest, t.now+t.cfg.MaxAhead)
		t.trusted = min(t.trusted, t.latest)
	}
}

// invalidTime is Kafka's FailOnInvalidTimestamp, or what a source says instead.
func (t *Task) invalidTime(n *plan.Node, ts int64) error {
	if n.Extracts && ts == plan.Timeless {
		return nil
	}
	if n.SkipInvalid || n.Extracts {
		t.drop(n, "negative timestamp", 1)
		return nil
	}
	_, err := t.failed(n, plan.Decoding, 0, plan.CheckTime(ts))
	return err
}

// afterRecord runs what a record has made due, and is not of the record.
func (t *Task) afterRecord(in *input, r *plan.Raw, run func() error) error {
	t.current = plan.Current{Partition: t.id.Partition}
	err := run()
	t.current = t.currentOf(in, r)
	return err
}
