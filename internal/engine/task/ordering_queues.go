// SPDX-License-Identifier: Apache-2.0

package task

import (
	"container/list"
	"slices"

	"github.com/millrace/millrace/internal/engine/task/keytrace"
	"github.com/millrace/millrace/internal/plan"
)

// orderingQueues keeps records in order in a task with concurrent operators. A concurrent operator calls user code on
// other goroutines, so its results come later and in any order (see [concurrentOp]).
//
// These operators divide a task into levels. The level of a node is the number of concurrent operators that a record
// may pass before it. Everything that goes from one level to the next waits in an ordering queue: calls, records that
// bypass the operator, advances of time, and commit hooks. Each level therefore sees the same events in the same order
// as if every call had returned immediately.
//
//	level 0           queue 0                   level 1
//	orders -> call -> [call|time|row|call] -+-> join -> window
//	prices ---------------------^           +-> table
//
// If a queue is not empty after [Task.Collect], some call is still running. The task's owner then has nothing to do
// until a call ends.
type orderingQueues struct {
	queueEnv
	pool        Pool
	synchronous bool // the task has no pool, and makes each call itself
	levels      map[*plan.Node]int
	all         []orderingQueue // all[i] leads from level i to the next
	ops         []*concurrentOp
	timed       int       // the last level that may need event time
	span        *span     // trace of the current record; nil: it is not traced
	spans       list.List // the spans that have not ended
	spare       plan.Spares[entry]
	quota       quota
}

// A queueEnv holds the parts of a task that its ordering queues use.
type queueEnv struct {
	// An entry saves the state of these parts, and restores it when the entry is delivered.
	scope   *scope
	streams *streamClocks
	order   *eventOrder
	policy  *errorPolicy
	watch   *stopwatch // nil: records are not timed

	// These parts run the records, and the work that becomes due at each level.
	path   *recordPath
	caller *caller
	puncts *punctuator
	timers *timerSet
	merge  *merge
	wall   *wallClock
}

func newOrderingQueues(cfg *Config, env queueEnv) *orderingQueues {
	l := &orderingQueues{queueEnv: env, pool: cfg.Pool, synchronous: cfg.Pool == nil, levels: cfg.Sub.Levels()}
	if l.synchronous {
		l.pool = &inline{pause: cfg.Pause}
	}
	for _, n := range cfg.Sub.Nodes {
		for len(l.all) < n.ResultLevel(l.levels) {
			l.all = append(l.all, orderingQueue{level: len(l.all)})
		}
		level := l.levels[n]
		if n.Calls != nil {
			s := newConcurrentOp(l, n, level, slices.Contains(cfg.Sub.Loose, n))
			l.ops, l.all[level].ops = append(l.ops, s), append(l.all[level].ops, s)
		} else if n.Remembers() {
			l.timed = max(l.timed, level)
		}
	}
	return l
}

// An ordering queue is full at this many entries, or at this many bytes of their input records.
const (
	maxQueueEntries = 1 << 15
	maxQueueBytes   = 16 << 20
)

type orderingQueue struct {
	level       int // the level that feeds the queue
	ordered     fifo[entry]
	unordered   fifo[entry] // results of unordered operators, which may leave at once
	held, bytes int         // including unordered calls that have not ended
	ops         []*concurrentOp
}

// An entry is an event in an ordering queue, with a snapshot of the task's context at the time of the event.
type entry struct {
	held plan.Held // nil: the entry only reports that its input has reached partitionTime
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
	followed      []keytrace.Cause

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

func (e env) Concurrent() bool { return e.t.queues != nil }

func (l *orderingQueues) newEntry(n *plan.Node, to int, h plan.Held) *entry {
	e := l.spare.Get()
	e.held, e.node, e.to, e.current, e.stream, e.span = h, n, to, l.scope.current, l.streams.of(n), l.span
	e.streamTime = e.stream.now
	if e.cause, e.instant = l.order.laterCause(), *l.order.instant; l.scope.current.Raw != nil {
		e.raw, e.current.Raw = *l.scope.current.Raw, &e.raw
	}
	e.current.KeepWaited()
	if l.scope.at.Timer != nil {
		e.weight = l.watch.weight
	}
	if e.span != nil {
		e.span.open++
	}
	if tracer := l.scope.tracer(); tracer != nil {
		e.followed = tracer.Causes()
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
	current, streamTime, node, span, failure := l.scope.current, e.stream.now, l.scope.at.Node, l.span, l.policy.skipped
	l.scope.current, e.stream.now, l.span, l.policy.skipped = e.current, e.streamTime, e.span, nil
	l.order.cause, e.cause, *l.order.instant, e.instant = e.cause, l.order.cause, e.instant, *l.order.instant
	level := l.order.retiming.level
	l.order.retiming.level = e.to
	timed := e.weight > 0 && l.scope.at.Timer == nil
	if timed {
		l.watch.resume(int32(e.node.ID), e.weight)
	}
	err = l.runTimers(e)
	if l.order.instant.Retimed {
		l.order.retiming.note(l.order.instant.Stage)
	}
	tracer := l.scope.tracer()
	if tracer != nil {
		tracer.Resume(e.node, e.followed)
	}
	switch l.order.setInstant(*l.order.instant); {
	case err != nil:
	case e.held == nil:
		err = l.runTick(e)
	case e.err != nil:
		_, err = l.policy.failed(e.node, plan.Processing, 0, e.err)
	default:
		err = l.caller.run(e.node, e.held.Forward)
	}
	if tracer != nil {
		tracer.Leave(true, nil)
	}
	if timed {
		l.watch.stop()
	}
	l.leave(e.span, l.policy.skipped, err)
	l.scope.current, e.stream.now, l.span, l.policy.skipped = current, streamTime, span, failure
	l.order.cause, *l.order.instant, l.order.retiming.level = e.cause, e.instant, level
	l.scope.at.Resume(node)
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

// limit blocks while a queue is far over its capacity. That can happen although a full task takes no input, because a
// single record or commit may have any number of results.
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
			return l.policy.operatorError(q.ops[0].node, err)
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
	t.wall.set(now)
	t.updateTracer()
	return t.queues.collect(0)
}

// Busy reports whether the task holds records that wait for calls.
func (t *Task) Busy() bool { return t.queues.busy() }

// busy implements [Task.Busy]. l may be nil.
func (l *orderingQueues) busy() bool {
	return l != nil && slices.ContainsFunc(l.ops, func(s *concurrentOp) bool { return l.all[s.level].held > 0 })
}

// level returns the level of a node. l may be nil.
func (l *orderingQueues) level(n *plan.Node) int {
	if l == nil {
		return 0
	}
	return l.levels[n]
}

// count returns the number of queues. l may be nil.
func (l *orderingQueues) count() int {
	if l == nil {
		return 0
	}
	return len(l.all)
}

// settle blocks until all ordering queues are empty. l may be nil.
func (l *orderingQueues) settle() error {
	for level := 0; l.busy(); level++ {
		if err := l.await(level, 0); err != nil {
			return err
		}
	}
	return nil
}
