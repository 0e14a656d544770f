// SPDX-License-Identifier: Apache-2.0

package task

import (
	"container/list"
	"slices"

	"github.com/millrace/millrace/internal/plan"
)

// Concurrent operators divide a task into levels (plan.Sub.Levels). Everything that goes from one level to the next
// waits in an ordering queue: calls, records that bypass the operator, advances of time, and commit hooks. Each level
// therefore sees the same events in the same order as if every call had returned immediately.
//
//	level 0           queue 0                   level 1
//	orders -> call -> [call|time|row|call] -+-> join -> window
//	prices ---------------------^           +-> table
//
// If a queue is not empty after Collect, a job is in the pool. The owner has nothing to do until a job ends.

// An ordering queue is full at this many entries, or at this many bytes of their input records.
const (
	maxQueueEntries = 1 << 15
	maxQueueBytes   = 16 << 20
)

// orderingQueues is the state that only a task with concurrent operators needs.
type orderingQueues struct {
	t      *Task
	pool   Pool
	levels map[*plan.Node]int
	all    []orderingQueue // all[i] leads from level i to the next
	ops    []*concurrentOp
	timed  int       // the last level that may need event time
	span   *span     // trace of the current record; nil: it is not traced
	spans  list.List // the spans that have not ended
	spare  plan.Spares[entry]
	quota  quota
}

type orderingQueue struct {
	level       int // the level that feeds the queue
	ordered     fifo[entry]
	unordered   fifo[entry] // results of unordered operators, which may leave at once
	held, bytes int         // including unordered calls that have not ended
	ops         []*concurrentOp
}

// An entry is an event in an ordering queue, with a snapshot of the task's context at the time of the event.
type entry struct {
	held plan.Held // nil: the entry is a tick, meaning that in has reached partitionTime
	node *plan.Node
	to   int // destination level

	current       plan.Current
	cause         cause
	instant       plan.Instant
	raw           plan.Raw // the record that current points to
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

// passes advances the stream time of the level after a queue to the entry's stream time.
func (e *entry) passes(line int) {
	c := &e.stream.levels[line]
	c.now = max(c.now, e.streamTime)
}

// newOrderingQueues returns nil for a task without concurrent operators.
func newOrderingQueues(t *Task) *orderingQueues {
	if len(t.cfg.Sub.Concurrent()) == 0 {
		return nil
	}
	l := &orderingQueues{t: t, pool: t.cfg.Pool, levels: t.cfg.Sub.Levels()}
	if l.pool == nil {
		l.pool = &inline{pause: t.cfg.Pause}
	}
	for _, n := range t.cfg.Sub.Nodes {
		for len(l.all) < n.ResultLevel(l.levels) {
			l.all = append(l.all, orderingQueue{level: len(l.all)})
			for _, c := range t.streams {
				c.levels = append(c.levels, levelClock{now: c.now, delivered: c.now})
			}
		}
		level := l.levels[n]
		if n.Calls != nil {
			s := newConcurrentOp(t, n, level)
			l.ops, l.all[level].ops = append(l.ops, s), append(l.all[level].ops, s)
		} else if n.Remembers() {
			l.timed = max(l.timed, level)
		}
	}
	return l
}

func (e env) Concurrent() bool { return e.t.queues != nil }

// level returns the level of a node.
func (t *Task) level(n *plan.Node) int {
	if t.queues == nil {
		return 0
	}
	return t.queues.levels[n]
}

// edges returns the edges from a node to its children.
func (t *Task) edges(n *plan.Node) []any {
	outs := make([]any, len(n.Children))
	for i, c := range n.Children {
		outs[i] = t.edgeTo(n, c, t.entries[c])
	}
	return outs
}

// edgeTo returns the edge from a node to the entry point of a downstream node. An edge between levels goes through the
// ordering queues.
func (t *Task) edgeTo(n, child *plan.Node, entry any) any {
	l := t.queues
	if l == nil || n.ResultLevel(l.levels) == l.levels[child] {
		return entry
	}
	from, to := n.ResultLevel(l.levels), l.levels[child]
	return plan.Delayed{Entry: entry, Hold: func(h plan.Held) error { return l.send(l.newEntry(n, to, h), from) }}
}

func (l *orderingQueues) newEntry(n *plan.Node, to int, h plan.Held) *entry {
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

func (q *orderingQueue) add(e *entry, ordered bool) {
	q.held++
	q.bytes += e.size()
	if ordered {
		q.ordered.push(e)
	}
}

// take removes and returns the next entry that may leave the queue, or returns nil.
func (q *orderingQueue) take() (e *entry) {
	switch {
	case q.unordered.len > 0:
		e = q.unordered.pop()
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

// send moves an entry from the level from towards its destination. It stops at the first queue in which other entries
// wait.
func (l *orderingQueues) send(e *entry, from int) error {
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

// deliver runs an entry that has reached its level, with the task's context restored from the entry.
func (l *orderingQueues) deliver(e *entry) (err error) {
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
		err = l.runTick(e)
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

// full reports whether any queue from the given level on, or any operator that feeds such a queue, is full.
func (l *orderingQueues) full(from int) bool {
	for i := from; i < len(l.all); i++ {
		if q := &l.all[i]; q.held >= maxQueueEntries || q.bytes >= maxQueueBytes || slices.ContainsFunc(q.ops, (*concurrentOp).full) {
			return true
		}
	}
	return false
}

// collect handles finished jobs, starts new ones, and drains the queues from the given level on. Earlier levels must
// not run, because one of their operators may be the caller.
func (l *orderingQueues) collect(from int) (moved bool, _ error) {
	for j := l.pool.Poll(); j != nil; j = l.pool.Poll() {
		moved = true
		if err := j.op.finish(j); err != nil {
			return true, err
		}
	}
	for _, s := range l.ops {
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

// limit blocks while a queue is far over its capacity. A full task takes no input, but a single record or commit may
// have any number of results.
func (l *orderingQueues) limit(level int) error { return l.await(level, 2*maxQueueEntries) }

// await blocks until the queue of a level holds no more than most entries.
func (l *orderingQueues) await(level, most int) error {
	for q := &l.all[level]; q.held > most; {
		moved, err := l.collect(level)
		if err != nil {
			return err
		}
		if moved {
			continue
		}
		if err := l.pool.Wait(); err != nil {
			return l.t.operatorError(q.ops[0].node, err)
		}
	}
	return nil
}

// settle blocks until all ordering queues are empty.
func (t *Task) settle() error {
	for level := 0; t.Busy(); level++ {
		if err := t.queues.await(level, 0); err != nil {
			return err
		}
	}
	return nil
}

// Collect forwards the results of calls that have ended. The owner calls it after a job has run, with the wall-clock
// time. moved reports whether anything has changed.
func (t *Task) Collect(now int64) (moved bool, err error) {
	if !t.Busy() {
		return false, nil
	}
	t.setWallTime(now)
	return t.queues.collect(0)
}

// Busy reports whether the task holds records that wait for calls.
func (t *Task) Busy() bool {
	return t.queues != nil && slices.ContainsFunc(t.queues.ops, func(s *concurrentOp) bool { return t.queues.all[s.level].held > 0 })
}

// blocked reports whether input and punctuations have to wait for Continue, Collect or Seal.
func (t *Task) blocked() bool {
	return t.chunks.pending || t.queues != nil && (t.sealing || t.queues.full(0) || t.WantsCommit())
}
