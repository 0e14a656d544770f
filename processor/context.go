// SPDX-License-Identifier: Apache-2.0

package processor

import (
	"time"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/sys/opaque"
)

// A Context connects a custom operator to its task. It gives the origin of the current record, the task's time and its
// timers, and forwards records of type Record[K, V] downstream. Use it only in the operator's own functions, never from
// another goroutine.
type Context[K, V any] struct {
	operator[K, V]              // set by package kstream
	stores         []foundStore // the stores looked up so far; an operator asks for them with every record
}

type operator[K, V any] = opaque.Value[plan.Scope[Record[K, V]]]

type foundStore struct {
	def  *plan.Store
	open statestore.Core
}

// Forward sends a record to all downstream operators and returns when they have processed it. The operator must return
// any error of Forward.
func (pc *Context[K, V]) Forward(r Record[K, V]) error {
	return opaque.Direct(&pc.operator).Forward(r)
}

// An Origin is the position of an input record.
type Origin struct {
	Topic     string
	Partition int32
	Offset    int64
	Headers   []Header // as read, or as Config.Trace returned them; read-only
}

// Origin returns the position of the input record that is being processed. It returns false in a timer, where there is
// no such record.
func (pc *Context[K, V]) Origin() (Origin, bool) {
	c := pc.scope().Current()
	if c.Raw == nil {
		return Origin{Partition: c.Partition}, false
	}
	offset := c.Raw.Offset
	if trial := pc.node().Trial; trial != nil {
		offset = trial.OriginalOffset(c.Topic, c.Partition, offset)
	}
	return Origin{c.Topic, c.Partition, offset, c.Raw.Headers}, true
}

// InTrial reports whether the operator runs in a trial, where it must not act on the outside world. See
// [Topology.InTrial].
func (pc *Context[K, V]) InTrial() bool { return pc.node().Trial != nil }

// Partition returns the task's partition, which is the same for all of its input topics.
func (pc *Context[K, V]) Partition() int32 { return pc.scope().Current().Partition }

// StreamTime returns the highest timestamp that the task has seen, in ms since the Unix epoch. ok is false before the
// first record. Stream time survives a restart.
func (pc *Context[K, V]) StreamTime() (ms int64, ok bool) {
	ms = pc.scope().StreamTime()
	return ms, ms != plan.NoTime
}

// WallTime returns the wall-clock time in ms since the Unix epoch. The clock is read once per batch of records. In the
// test driver, the test advances it.
func (pc *Context[K, V]) WallTime() int64 { return pc.scope().WallTime() }

// A Cancel stops a timer. It may be called from the timer's function, and more than once.
type Cancel func()

// EveryStreamTime starts a punctuation: a periodic timer of the task that calls fn with the stream time. It fires after
// the first record, and then after each record that advances stream time past a multiple of the interval every. If
// stream time skips several multiples, fn is called once. A restarted task continues the same schedule. For a
// deadline of one key, see [Context.Timers].
func (pc *Context[K, V]) EveryStreamTime(every time.Duration, fn func(at int64) error, options ...Anchor) Cancel {
	return pc.schedule(plan.Schedule{Every: every.Milliseconds(), Start: plan.NoTime}, fn, options)
}

// EveryWallTime starts a timer that calls fn with the wall-clock time once per interval. The first call comes after one
// interval. If the task misses several intervals, fn is called once. In a trial, the timer never fires.
func (pc *Context[K, V]) EveryWallTime(every time.Duration, fn func(at int64) error, options ...Anchor) Cancel {
	if trial := pc.node().Trial; trial != nil {
		trial.WallTimer(pc.node())
		return func() {}
	}
	return pc.schedule(plan.Schedule{Wall: true, Every: every.Milliseconds(), Start: plan.NoTime}, fn, options)
}

// An Anchor is the time from which the intervals of a timer are counted (KIP-1146).
type Anchor struct{ at time.Time }

// StartingAt counts the intervals of a timer from start. The timer does not fire before that time.
func StartingAt(start time.Time) Anchor { return Anchor{start} }

func (pc *Context[K, V]) schedule(s plan.Schedule, fn func(int64) error, options []Anchor) Cancel {
	for _, o := range options {
		s.Start = o.at.UnixMilli()
	}
	return pc.scope().Schedule(pc.node(), s, func(at int64) error {
		err := fn(at)
		if err != nil {
			_, err = pc.scope().Failed(pc.node(), plan.Processing, 0, err)
		}
		return err
	})
}

func (pc *Context[K, V]) scope() plan.Env { return opaque.Direct(&pc.operator).Env }

func (pc *Context[K, V]) node() *plan.Node { return opaque.Direct(&pc.operator).Node }

func (pc *Context[K, V]) store(def *plan.Store) statestore.Core {
	for i := range pc.stores {
		if pc.stores[i].def == def {
			return pc.stores[i].open
		}
	}
	open := pc.scope().Store(def.Name)
	if open != nil {
		pc.stores = append(pc.stores, foundStore{def, open})
	}
	return open
}

func (pc *Context[K, V]) dropLate(by int64) { pc.scope().DropLate(pc.node(), by) }
