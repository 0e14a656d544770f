// SPDX-License-Identifier: Apache-2.0

package task

import (
	"cmp"
	"container/heap"
	"math"

	"github.com/millrace/millrace/internal/plan"
)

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

func (t *Task) schedule(n *plan.Node, s plan.Schedule, fn func(int64) error) (cancel func()) {
	clock, x := t.punctuationsFor(n), &punctuation{node: n, every: max(s.Every, 1), run: fn, due: s.Start}
	switch {
	case s.Wall:
		clock = &t.wallPuncts
		if s.Start == plan.NoTime {
			x.due = t.now + x.every
		}
	case s.Start == plan.NoTime:
		x.due = 0
	}
	if level := t.level(n); level > 0 && s.Wall {
		x.run = t.queues.atLevel(level, fn)
	}
	if c := t.streamOf(n); !s.Wall && t.building && c.now != plan.NoTime {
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

// punctuate runs the punctuations that are due.
func (t *Task) punctuate(clock *punctuations, now int64) error {
	for len(clock.list) > 0 && clock.due <= now && !t.Unfinished() {
		if err := t.fire(clock, clock.list[0], now); err != nil {
			return err
		}
	}
	return nil
}

// fire runs one punctuation, and schedules its next run.
func (t *Task) fire(clock *punctuations, x *punctuation, now int64) error {
	clock.remove(x)
	if clock == &t.wallPuncts { // no chunks in stream-time punctuations: a restart could not tell which of them have run
		t.chunks.called = x.node
	}
	err := t.run(x.node, func() error { return x.run(now) })
	t.chunks.called = nil
	if !x.cancelled {
		x.due = x.after(now)
		clock.add(x)
	}
	return err
}

// Punctuate gives the task the wall-clock time, in ms since the Unix epoch, and runs the wall-clock punctuations that
// are due. ran reports whether any was due.
func (t *Task) Punctuate(now int64) (ran bool, err error) {
	t.setWallTime(now)
	if t.NextWall() > t.now {
		return false, nil
	}
	t.current = plan.Current{Partition: t.id.Partition}
	t.BeginChunk()
	return true, t.punctuate(&t.wallPuncts, t.now)
}

// NextWall is when Punctuate has something to run, in ms since the Unix epoch.
func (t *Task) NextWall() int64 {
	if t.blocked() {
		return Never
	}
	return t.wallPuncts.next()
}

// run calls a function of a node outside of a record. A panic is attributed to that node.
func (t *Task) run(n *plan.Node, fn func() error) (err error) {
	t.at.Resume(int32(n.ID))
	stream := t.stream
	t.stream = t.streamOf(n)
	defer func() {
		if v := recover(); v != nil {
			err = t.panicked(v)
		}
		t.stream = stream
	}()
	if err := fn(); err != nil {
		return t.asRecordError(err)
	}
	return nil
}
