// SPDX-License-Identifier: Apache-2.0

package task

import (
	"container/list"
	"slices"

	"github.com/millrace/millrace/internal/plan"
)

// Concurrent steps cut a task into levels (plan.Sub.Levels). Everything that goes from one level to the next
// waits in a line: calls, records that bypass the step, the passing of time, and the hooks of a commit. So each
// level sees the same events in the same order as if every call had returned at once.
//
//	level 0           line 0                    level 1
//	orders -> call -> [call|time|row|call] -+-> join -> window
//	prices ---------------------^           +-> table
//
// If a line holds anything after Collect, a job is in the pool. The owner has nothing to do until one ends.

// A line is full with so many entries, or so many bytes of their input records.
const (
	lineEntries = 1 << 15
	lineBytes   = 16 << 20
)

// lines is the part of a task that only concurrent steps need.
type lines struct {
	t      *Task
	pool   Pool
	levels map[*plan.Node]int
	all    []line // all[i] leads from level i to the next
	steps  []*step
	timed  int       // the last level that may need to know the time
	span   *span     // of the record in hand; nil: it is not traced
	spans  list.List // those that have not ended
	spare  plan.Spares[entry]
	quota  quota
}

type line struct {
	level       int // before it
	ordered     fifo[entry]
	loose       fifo[entry] // results that wait for no other
	held, bytes int         // with the loose calls that have not ended
	steps       []*step
}

// An entry is an event in a line, with the task's situation when it happened.
type entry struct {
	held plan.Held // nil: in has reached partitionTime
	node *plan.Node
	to   int // level

	current       plan.Current
	cause         cause
	instant       plan.Instant
	raw           plan.Raw // what current points to
	stream        *streamClock
	streamTime    int64
	in            *input
	partitionTime int64
	span          *span
	weight        int64 // see stopwatch; 0: the record is not timed

	call  plan.Call // nil: there is none, or it has ended
	err   error     // of the call
	chain *keyChain
	next  *entry // in the chain
}

func (e *entry) size() int { return len(e.raw.Key) + len(e.raw.Value) }

// passes gives the level behind a line the stream time of the entry.
func (e *entry) passes(line int) {
	c := &e.stream.behind[line]
	c.now = max(c.now, e.streamTime)
}

// newLines returns nil for a task without concurrent steps.
func newLines(t *Task) *lines {
	if len(t.cfg.Sub.Concurrent()) == 0 {
		return nil
	}
	l := &lines{t: t, pool: t.cfg.Pool, levels: t.cfg.Sub.Levels()}
	if l.pool == nil {
		l.pool = &inline{pause: t.cfg.Pause}
	}
	for _, n := range t.cfg.Sub.Nodes {
		for len(l.all) < n.ResultLevel(l.levels) {
			l.all = append(l.all, line{level: len(l.all)})
			for _, c := range t.streams {
				c.behind = append(c.behind, levelClock{now: c.now, delivered: c.now})
			}
		}
		level := l.levels[n]
		if n.Calls != nil {
			s := newStep(t, n, level)
			l.steps, l.all[level].steps = append(l.steps, s), append(l.all[level].steps, s)
		} else if n.Remembers() {
			l.timed = max(l.timed, level)
		}
	}
	return l
}

func (e env) Concurrent() bool { return e.t.lines != nil }

// level returns that of a node.
func (t *Task) level(n *plan.Node) int {
	if t.lines == nil {
		return 0
	}
	return t.lines.levels[n]
}

// edges returns the edges from a node to its children.
func (t *Task) edges(n *plan.Node) []any {
	outs := make([]any, len(n.Children))
	for i, c := range n.Children {
		outs[i] = t.edgeTo(n, c, t.entries[c])
	}
	return outs
}

// edgeTo returns the edge from a node to an entry of a later node.
func (t *Task) edgeTo(n, child *plan.Node, entry any) any {
	l := t.lines
	if l == nil || n.ResultLevel(l.levels) == l.levels[child] {
		return entry
	}
	from, to := n.ResultLevel(l.levels), l.levels[child]
	return plan.Delayed{Entry: entry, Hold: func(h plan.Held) error { return l.send(l.newEntry(n, to, h), from) }}
}

func (l *lines) newEntry(n *plan.Node, to int, h plan.Held) *entry {
	t, e := l.t, l.spare.Get()
	e.held, e.node, e.to, e.current, e.stream, e.span = h, n, to, t.current, t.streamOf(n), l.span
	e.streamTime = e.stream.now
	if e.cause, e.instant = t.laterCause(), *t.instant; t.current.Raw != nil {
		e.raw, e.current.Raw = *t.current.Raw, &e.raw
	}
	e.current.KeepWaited()
	if t.at.Timer != nil {
		e.weight = t.watch.weight
	}
	if e.span != nil {
		e.span.open++
	}
	return e
}

func (q *line) add(e *entry, ordered bool) {
	q.held++
	q.bytes += e.size()
	if ordered {
		q.ordered.push(e)
	}
}

// take removes an entry whose turn it is, or returns nil.
func (q *line) take() (e *entry) {
	switch {
	case q.loose.len > 0:
		e = q.loose.pop()
	case q.ordered.len > 0 && q.ordered.first().call == nil:
		e = q.ordered.pop()
		e.passes(q.level)
	default:
		return nil
	}
	q.held--
	q.bytes -= e.size()
	return e
}

// send moves an entry from a level towards its own, up to the first line in which others wait.
func (l *lines) send(e *entry, from int) error {
	for level := from; level < e.to; level++ {
		q := &l.all[level]
		if q.ordered.len > 0 {
			q.add(e, true)
			return l.limit(level)
		}
		e.passes(level)
	}
	return l.deliver(e)
}

// deliver runs an entry that has reached its level, in the situation in which it was made.
func (l *lines) deliver(e *entry) (err error) {
	t := l.t
	current, streamTime, node, span, failure := t.current, e.stream.now, t.at.Node, l.span, t.failure
	t.current, e.stream.now, l.span, t.failure = e.current, e.streamTime, e.span, nil
	t.cause, e.cause, *t.instant, e.instant = e.cause, t.cause, e.instant, *t.instant
	level := t.retiming.level
	t.retiming.level = e.to
	timed := e.weight > 0 && t.at.Timer == nil
	if timed {
		t.watch.resume(int32(e.node.ID), e.weight)
	}
	err = l.runTimers(e)
	if t.instant.Retimed {
		t.retiming.note(t.instant.Stage)
	}
	switch t.setInstant(*t.instant); {
	case err != nil:
	case e.held == nil:
		err = l.ring(e)
	case e.err != nil:
		_, err = t.failed(e.node, plan.Processing, 0, e.err)
	default:
		err = t.run(e.node, e.held.Forward)
	}
	if timed {
		t.watch.stop()
	}
	l.leave(e.span, t.failure, err)
	t.current, e.stream.now, l.span, t.failure = current, streamTime, span, failure
	t.cause, *t.instant, t.retiming.level = e.cause, e.instant, level
	t.at.Resume(node)
	*e = entry{}
	l.spare.Put(e)
	return err
}

// full reports whether a line from a level on, or one of its steps, wants no more records.
func (l *lines) full(from int) bool {
	for i := from; i < len(l.all); i++ {
		if q := &l.all[i]; q.held >= lineEntries || q.bytes >= lineBytes || slices.ContainsFunc(q.steps, (*step).full) {
			return true
		}
	}
	return false
}

// collect takes back the jobs that have run, starts others, and moves the lines from a level on. Earlier
// levels must not run, because one of their steps may be the caller.
func (l *lines) collect(from int) (moved bool, _ error) {
	for j := l.pool.Poll(); j != nil; j = l.pool.Poll() {
		moved = true
		if err := j.step.finish(j); err != nil {
			return true, err
		}
	}
	for _, s := range l.steps {
		if err := s.dispatch(); err != nil {
			return true, err
		}
	}
	for level := len(l.all) - 1; level >= from; level-- {
		for !l.full(level + 1) {
			e := l.all[level].take()
			if e == nil {
				break
			}
			moved = true
			if err := l.send(e, level+1); err != nil {
				return true, err
			}
		}
	}
	return moved, nil
}

// limit blocks while a line is far more than full. A full task takes no input, but one record or one
// commit may have any number of results.
func (l *lines) limit(level int) error { return l.await(level, 2*lineEntries) }

// await blocks until a line holds at most so many entries.
func (l *lines) await(level, most int) error {
	for q := &l.all[level]; q.held > most; {
		moved, err := l.collect(level)
		if err != nil {
			return err
		}
		if moved {
			continue
		}
		if err := l.pool.Wait(); err != nil {
			return l.t.stepError(q.steps[0].node, err)
		}
	}
	return nil
}

// settle blocks until the task holds no record.
func (t *Task) settle() error {
	for level := 0; t.Busy(); level++ {
		if err := t.lines.await(level, 0); err != nil {
			return err
		}
	}
	return nil
}

// Collect sends on the results of calls that have ended, at the time of day now. The owner calls it after a
// job has run. moved reports whether anything has changed.
func (t *Task) Collect(now int64) (moved bool, err error) {
	if !t.Busy() {
		return false, nil
	}
	t.tell(now)
	return t.lines.collect(0)
}

// Busy reports whether the task holds records that wait for calls.
func (t *Task) Busy() bool {
	return t.lines != nil && slices.ContainsFunc(t.lines.steps, func(s *step) bool { return t.lines.all[s.level].held > 0 })
}

// blocked reports whether input and punctuations have to wait for Continue, Collect or Seal.
func (t *Task) blocked() bool {
	return t.portions.pending || t.lines != nil && (t.sealing || t.lines.full(0) || t.WantsCommit())
}
