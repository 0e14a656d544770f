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

// An input is one topic partition of a task, with its fetched but unprocessed records and its position.
type input struct {
	topic       string
	shownTopic  string   // the topic that operators see; for a backlog, the original topic
	backlog     bool     // see backlog.go
	exhausted   bool     // the input is a backlog that has been read to its end
	sources     []source // in graph order; each receives every record
	extracts    bool     // the time of a record is known only when it is decoded
	first       int32    // ID of the first source
	order       plan.Precedence
	place       int32         // see [plan.Sub.PlaceOf]
	ordered     *orderedInput // nil: records are processed in offset order
	ownerOrders bool          // the plan orders this topic, and the owner sets the instant of each record
	internal    bool          // it is a repartition topic
	stamped     bool          // its records may carry an [order.Stamp]
	stage       *stage
	watermark   plan.Watermark // of its sources
	seen        int64          // see [Task.Seen]
	drained     int64          // see [Task.Drained]
	announced   int64          // the time of the next record, as announced to other tasks
	timers      []*timer       // of the operators downstream of the sources
	awaitsCalls bool           // a record waits for all earlier calls, because they may set timers
	outlierCheck
	fastPath plan.Take     // of the only source; nil if there are several sources, or it has no fast path
	clocks   []*plan.Clock // of the operators downstream of the sources, at level 0
	later    []*plan.Clock // the same at higher levels

	early    []*chunkedOp // operators whose chunks may run before a record
	chunksAt int64        // a record with this time or later waits for those chunks
	endTrace func(error)  // ends the trace of the waiting record; may be nil

	prefetchState

	borrowsHeaders bool // see headers.go

	readChain *readChain // nil: no interceptor reads
	fetched   []plan.Raw // buf before the interceptors, if there are any

	buf     []plan.Raw
	done    int   // number of processed records in buf
	decoded bool  // the first source has decoded buf[done], and head is its time
	head    int64 // time of buf[done], if decoded
	at      int64 // time by which buf[done] is merged, once it is peeked at
	time    int64 // partition time: the highest time of the processed records, or -1
	stamp   int64 // see [plan.PartitionTime]
	clock   *streamClock
	moves   *int64   // the stream time that this input advances: see [plan.Sub.MovesStreamTime]
	stream  *int64   // the stream time that the current record advances
	next    Position // Offset -1: nothing was read yet

	wait
}

type source struct {
	node *plan.Node
	in   plan.Input
}

func (t *Task) addInput(topic string) *input {
	in := &input{topic: topic, shownTopic: cmp.Or(t.cfg.Backlogs[topic], topic), time: -1, stamp: -1, next: Position{-1, -1}, chunksAt: Never, drained: Never}
	in.backlog, in.place = in.shownTopic != topic, t.cfg.Sub.PlaceOf(in.shownTopic)
	in.clock = t.streamAt(t.cfg.Sub.StageOf(in.shownTopic))
	if in.order, in.moves = t.cfg.Sub.PrecedenceOf(in.shownTopic), &in.clock.now; !t.cfg.Sub.MovesStreamTime(in.shownTopic) {
		in.moves = &t.unmoved
	}
	in.stream = in.moves
	for _, n := range t.cfg.Sub.Sources {
		if n.Reads(in.shownTopic) {
			in.sources = append(in.sources, source{node: n})
			in.watermark = env{t}.Watermark(n)
			in.extracts, in.internal, in.checksOutliers = in.extracts || n.Extracts, n.Internal, !n.Internal && !n.Global && !in.order.First
		}
	}
	in.stage, in.ownerOrders = t.merge.stageOf(t.cfg.Sub.StageOf(in.shownTopic)), t.cfg.Instant != nil && t.cfg.Sub.Hop(topic) != nil
	in.stamped = in.internal || t.cfg.Sub.Hop(in.shownTopic) != nil
	t.byTopic[topic] = in
	t.inputs = append(t.inputs, in)
	slices.SortFunc(t.inputs, func(a, b *input) int {
		return cmp.Or(cmp.Compare(a.order.Rank, b.order.Rank), cmp.Compare(a.shownTopic, b.shownTopic))
	})
	t.findLive()
	return in
}

func (in *input) partitionTime() plan.PartitionTime {
	return plan.PartitionTime{Event: in.time, Stamp: in.stamp}
}

// buildInput builds the sources of an input. Each topic of a pattern gets its own instances, because a source keeps the
// record that it decoded last.
func (t *Task) buildInput(in *input) error {
	for i := range in.sources {
		s := &in.sources[i]
		if i == 0 {
			in.readChain = t.newReadChain(s.node, in.shownTopic)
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
		if in.readChain != nil {
			s.in = in.readChain.guard(s.in)
		}
	}
	t.findPrefetchers(in)
	t.planHeaders(in)
	if len(in.sources) == 1 && !in.extracts {
		in.fastPath, in.first = in.sources[0].in.Take, int32(in.sources[0].node.ID)
	}
	return nil
}

// AddInput adds a topic of the sub-topology to a running task: a new match of a pattern, or a topic that has grown to
// include the task's partition. start has the topic's committed offset, if there is one. AddInput does nothing if the
// task already reads the topic.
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
	t.attachClocks(in)
	t.planChunks(in)
	return nil
}

// Process processes a batch of one topic in order, ignoring the task's other topics. On failure it returns a
// *[RecordError], and the records before the failed one are processed. If the task becomes unfinished, the rest of the
// batch is left to Run.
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

// drain processes the records of an input before buf[n]. If the error policy tolerates a panic, drain continues with
// the record's next source, or with the next record.
func (t *Task) drain(in *input, n int) error {
	t.current, t.stream = t.currentOf(in, nil), in.clock
	from := in.done
	var err error
	for in.done < n && err == nil {
		switch {
		case t.queues != nil:
			err = t.queues.process(in)
		case t.cfg.Trace == nil:
			err = t.guarded(in, n)
		default:
			err = t.traced(in)
		}
	}
	if in.ordered != nil {
		for i := from; i < in.done; i++ {
			in.ordered.cursor.Pass(&in.ordered.run[i])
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
		if in.done >= in.prefetched {
			t.prefetch(in)
		}
		r := &in.buf[in.done]
		if t.current.Raw = r; t.ordered {
			t.noteCause(in, r)
		}
		taken := false
		if in.fastPath != nil && t.src == 0 && uint64(r.Timestamp) <= uint64(t.latest) && r.Timestamp < in.chunksAt && // and not negative
			r.Timestamp-in.time <= plan.MostAheadMs && t.takesTimestamp(in, r.Timestamp) {
			var err error
			t.at.Enter(in.first)
			if taken, err = in.fastPath(r, &in.time, in.stream); err != nil {
				if err = t.fastPathError(in.sources[0].node, err); err != nil {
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
		if t.chunks.pending {
			t.chunks.then = func() error { return t.runTimers(in) }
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
			if err := t.runClock(c, in, r); err != nil {
				return err
			}
		}
		if len(in.stage.timers) > 0 && in.done < len(in.buf) && t.queues == nil && t.dueBefore(in) {
			return errDue
		}
	}
	return nil
}

// takesTimestamp sets the instant of the next record, and reports whether event time may advance to the record's
// timestamp. In an ordered input the timestamp may be ahead of the instant, for example in the result of a join with a
// later row.
func (t *Task) takesTimestamp(in *input, timestamp int64) bool {
	t.noteInstant(in, max(in.time, timestamp), false)
	return in.ordered == nil && !in.ownerOrders || in.watermark.Limit(timestamp) == timestamp
}

// fastPathError handles an error that a source's Take has returned.
func (t *Task) fastPathError(n *plan.Node, err error) error {
	if e, ok := errors.AsType[*plan.DecodeError](err); ok {
		_, err = t.failed(n, plan.Decoding, 0, e.Err)
		return err
	}
	return t.asRecordError(err)
}

// take runs a record through one source: it decodes the record, advances time, and forwards the record.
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
	if ts > t.latest && !s.node.Internal { // records of a repartition topic were checked at their source
		_, err := t.failed(s.node, plan.Decoding, 0, fmt.Errorf("its time, %s, is more than %s ahead of the clock",
			time.UnixMilli(ts).UTC().Format(time.RFC3339), time.Duration(t.cfg.MaxAhead)*time.Millisecond))
		return err
	}
	at := ts // the time to which the record advances event time
	if in.jumps(ts) && !in.ownerOrders {
		at = t.checkOutlier(in, ts)
	}
	if t.noteInstant(in, max(in.time, at), at != ts); in.ordered != nil || in.ownerOrders {
		at = in.watermark.Limit(at)
	}
	if at >= in.chunksAt && t.src == 0 {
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

// setWallTime updates the task's wall-clock time, which never goes back, and the limits derived from it.
func (t *Task) setWallTime(now int64) {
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

// invalidTime handles a negative timestamp. It fails like Kafka's FailOnInvalidTimestamp, unless the source drops such
// records.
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

// afterRecord runs work that a record has made due, with no current record set.
func (t *Task) afterRecord(in *input, r *plan.Raw, run func() error) error {
	t.current = plan.Current{Partition: t.id.Partition}
	err := run()
	t.current = t.currentOf(in, r)
	return err
}
