// SPDX-License-Identifier: Apache-2.0

package task

import (
	"cmp"
	"container/heap"
	"math"
	"slices"

	"github.com/millrace/millrace/internal/plan"
)

// A punctuator runs punctuations: functions that operators have scheduled to run periodically, by stream time or by
// wall-clock time. The punctuations by stream time are kept in the [streamClock] that they follow.
type punctuator struct {
	byWall   punctuations
	building bool // the task's operators are being built

	wall    *wallClock
	streams *streamClocks
	caller  *caller
	chunks  *chunker
	queues  *orderingQueues // may be nil
}

// Never is the due time when nothing is scheduled.
const Never int64 = math.MaxInt64

// punctuations holds the punctuations of one clock. An operator may schedule one for each key, so they form a heap.
type punctuations struct {
	list byDue
	due  int64 // due time of the first; meaningless if the list is empty
	seq  int
}

// A punctuation is a function that runs whenever time passes a point of its schedule. As in Kafka Streams'
// PunctuationSchedule, it runs once with the current time, however many points were passed.
type punctuation struct {
	node      *plan.Node
	seq       int // registration order, which breaks ties between equal due times
	due       int64
	every     int64
	run       func(at int64) error
	cancelled bool
	place     int // in the heap; -1 while it runs, and once it is cancelled
}

func (x *punctuation) compare(other *punctuation) int {
	return cmp.Or(cmp.Compare(x.due, other.due), cmp.Compare(x.seq, other.seq))
}

// byDue is a heap with the next punctuation first.
type byDue []*punctuation

func (h *byDue) Len() int { return len(*h) }

func (h *byDue) Less(i, j int) bool { return (*h)[i].compare((*h)[j]) < 0 }

func (h *byDue) Swap(i, j int) {
	l := *h
	l[i], l[j] = l[j], l[i]
	l[i].place, l[j].place = i, j
}

func (h *byDue) Push(v any) {
	x, _ := v.(*punctuation)
	x.place, *h = len(*h), append(*h, x)
}

func (h *byDue) Pop() any {
	l, last := *h, len(*h)-1
	x := l[last]
	x.place, l[last], *h = -1, nil, l[:last]
	return x
}

func (p *punctuations) next() int64 {
	if len(p.list) == 0 {
		return Never
	}
	return p.due
}

func (p *punctuations) add(x *punctuation) {
	heap.Push(&p.list, x)
	p.due = p.list[0].due
}

func (p *punctuations) remove(x *punctuation) {
	if x.place < 0 {
		return
	}
	if heap.Remove(&p.list, x.place); len(p.list) > 0 {
		p.due = p.list[0].due
	}
}

// after returns the first point of the schedule after now.
func (x *punctuation) after(now int64) int64 {
	if now < x.due {
		return x.due
	}
	return x.due + ((now-x.due)/x.every+1)*x.every
}

// schedule adds a punctuation for an operator.
func (pu *punctuator) schedule(n *plan.Node, s plan.Schedule, fn func(int64) error) (cancel func()) {
	clock, x := pu.heapOf(n), &punctuation{node: n, every: max(s.Every, 1), run: fn, due: s.Start}
	switch {
	case s.Wall:
		clock = &pu.byWall
		if s.Start == plan.NoTime {
			x.due = pu.wall.now + x.every
		}
	case s.Start == plan.NoTime:
		x.due = 0
	}
	if level := pu.queues.level(n); level > 0 && s.Wall {
		x.run = pu.queues.atLevel(level, fn)
	}
	if c := pu.streams.of(n); !s.Wall && pu.building && c.now != plan.NoTime {
		x.due = x.after(Earlier(c.now, c.punctuated)) // earlier points ran before the task was restored
	}
	x.seq = clock.seq
	clock.seq++
	clock.add(x)
	return func() {
		x.cancelled = true
		clock.remove(x)
	}
}

// runDue runs the punctuations that are due.
func (pu *punctuator) runDue(clock *punctuations, now int64) error {
	for len(clock.list) > 0 && clock.due <= now && !pu.chunks.pending {
		if err := pu.fire(clock, clock.list[0], now); err != nil {
			return err
		}
	}
	return nil
}

// fire runs one punctuation, and schedules its next run.
func (pu *punctuator) fire(clock *punctuations, x *punctuation, now int64) error {
	clock.remove(x)
	if clock == &pu.byWall { // no chunks in stream-time punctuations: a restart could not tell which of them have run
		pu.chunks.called = x.node
	}
	err := pu.caller.run(x.node, func() error { return x.run(now) })
	pu.chunks.called = nil
	if !x.cancelled {
		x.due = x.after(now)
		clock.add(x)
	}
	return err
}

// Punctuate gives the task the wall-clock time, in ms since the Unix epoch, and runs the wall-clock punctuations that
// are due. ran reports whether any was due.
func (t *Task) Punctuate(now int64) (ran bool, err error) {
	t.wall.set(now)
	t.updateTracer()
	if t.NextWall() > t.wall.now {
		return false, nil
	}
	t.scope.leaveRecord()
	t.BeginChunk()
	return true, t.puncts.runDue(&t.puncts.byWall, t.wall.now)
}

// NextWall is when Punctuate has something to run, in ms since the Unix epoch.
func (t *Task) NextWall() int64 {
	if t.blocked() || t.isEnding() {
		return Never
	}
	return t.puncts.byWall.next()
}

// listOf returns the stream-time punctuations of an operator, earliest first.
func (pu *punctuator) listOf(n *plan.Node) []*punctuation { return pu.heapOf(n).of(n) }

// of returns the punctuations of an operator, earliest first.
func (p *punctuations) of(n *plan.Node) []*punctuation {
	list := slices.DeleteFunc(slices.Clone(p.list), func(x *punctuation) bool { return x.node != n })
	slices.SortFunc(list, (*punctuation).compare)
	return list
}

// heapOf returns the punctuations of the stream time that an operator sees.
func (pu *punctuator) heapOf(n *plan.Node) *punctuations {
	if level := pu.queues.level(n); level > 0 {
		return &pu.streams.of(n).levels[level-1].puncts
	}
	return &pu.streams.of(n).puncts
}

// runStreams runs the due stream-time punctuations of level 0.
func (pu *punctuator) runStreams() error {
	for _, c := range pu.streams.all {
		if err := pu.runDue(&c.puncts, c.now); err != nil {
			return err
		}
	}
	return nil
}
