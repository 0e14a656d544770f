// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/dsl/keytimers"
	"github.com/millrace/millrace/internal/dsl/retryqueue"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/opaque"
	"github.com/millrace/millrace/processor"
)

// Process adds a custom processor. It calls f for each record. f may forward any number of records, of any key and
// value type and with any timestamp, and may use the given stores and global tables. With [OnTimer] or
// [OnWallTimer] among them, it may set timers. The operator's error policy handles an error that f returns. The key may
// change, so a grouping or join that follows repartitions the stream: see [Named].
//
// If the processor has a store and the key may have changed upstream, call [KStream.Repartition] first, or see
// [processor.PerPartition]. Otherwise the application does not start with more than one partition.
func (s *KStream[K, V]) Process[K2, V2 any](name string, f func(pc *processor.Context[K2, V2], r processor.Record[K, V]) error, stores ...processor.StoreRef) *KStream[K2, V2] {
	return s.ProcessWith(name, func(pc *processor.Context[K2, V2]) (func(processor.Record[K, V]) error, error) {
		return func(r processor.Record[K, V]) error { return f(pc, r) }, nil
	}, stores...)
}

// ProcessWith is like [KStream.Process], for a processor with per-task setup. open is called once per task, before its
// first record, and returns the function for each record. Use open to look up stores and to schedule punctuations. The
// closure's variables are lost when the task moves or restarts, so keep durable state in stores.
func (s *KStream[K, V]) ProcessWith[K2, V2 any](name string, open func(pc *processor.Context[K2, V2]) (func(processor.Record[K, V]) error, error), stores ...processor.StoreRef) *KStream[K2, V2] {
	out := process(s, "process", name, open, false, stores)
	out.Rekeyed = true
	return streamAt[K2, V2](out)
}

// ProcessValues is like [KStream.Process], but keeps the key, so the stream needs no repartitioning. A record that f
// forwards gets the key of the input record, whatever key f gives it. Likewise, a record from a timer's function gets the
// timer's key. A punctuation must forward only keys that belong to the task's partition.
func (s *KStream[K, V]) ProcessValues[V2 any](name string, f func(pc *processor.Context[K, V2], r processor.Record[K, V]) error, stores ...processor.StoreRef) *KStream[K, V2] {
	return s.ProcessValuesWith(name, func(pc *processor.Context[K, V2]) (func(processor.Record[K, V]) error, error) {
		return func(r processor.Record[K, V]) error { return f(pc, r) }, nil
	}, stores...)
}

// ProcessValuesWith is like [KStream.ProcessWith], but keeps the key, as [KStream.ProcessValues] does.
func (s *KStream[K, V]) ProcessValuesWith[V2 any](name string, open func(pc *processor.Context[K, V2]) (func(processor.Record[K, V]) error, error), stores ...processor.StoreRef) *KStream[K, V2] {
	out := process(s, "process-values", name, open, true, stores)
	out.Keys = s.end().Keys
	return streamAt[K, V2](out)
}

// process adds a custom processor. If keepsKey is true, K2 must be K. Every call through a closure copies the record,
// so there is only one closure before the program's function and one after it.
func process[K, V, K2, V2 any](s *KStream[K, V], op, name string, open func(*processor.Context[K2, V2]) (func(processor.Record[K, V]) error, error), keepsKey bool, stores []processor.StoreRef) flow.Stream {
	uses := usesOf(*s.end(), name, stores, reflect.TypeFor[timerFunc[K, K2, V2]]())
	out := s.end().InOrder().TryThenDirect(op, name, flow.TypesOf[K2, V2](), func(env plan.Env, n *plan.Node, next flow.Entry) (flow.Entry, error) {
		var key K // of the current record
		current, here := &forwardState[K2]{timestamp: plan.NoTime}, flow.PlaceOf(env, n)
		if keepsKey {
			current.key = any(&key).(*K2)
		}
		pc := new(processor.Context[K2, V2])
		scope := opaque.In(pc)
		*scope = plan.Scope[processor.Record[K2, V2]]{Env: env, Node: n, Forward: forwarding(env, n, current, flow.Send[K2, V2](next)), Globals: uses.readers()}
		timers := uses.timers.Open(env, n, func(f any, t keytimers.Due) error {
			key, current.timestamp, current.inHand = *t.Key.(*K), t.Timestamp, keepsKey
			defer func() { current.timestamp, current.inHand = plan.NoTime, false }()
			return f.(timerFunc[K, K2, V2])(pc, processor.Timer[K]{Key: key, Name: t.Name, At: t.At, Timestamp: t.Timestamp})
		})
		scope.Timers, scope.WallTimers = timers.Handles()
		f, err := open(pc)
		var self flow.Entry
		self = func(in flow.Record) error {
			if here.Diverts() {
				return here.Trace(in, self)
			}
			here.Enter()
			r := flow.Typed[K, V](in)
			if current.timestamp = r.Timestamp; keepsKey {
				key, current.inHand = r.Key, true
				defer func() { current.inHand = false }() // also when f panics
			}
			err := f(r)
			if err != nil {
				err = retry(env, n, f, r, err)
			}
			current.timestamp = plan.NoTime
			return err
		}
		return timers.Around(self), err
	}, uses.stores...)
	out.Node.GlobalRows, out.Node.DelayMs = uses.globals, uses.timers.DelayMs()
	out.Node.OwnState, out.Node.UsesStreamTime, out.Node.MayRetime, out.Node.Use.TakesHeaders = true, true, true, true
	out.Node.Strewn = s.end().Rekeyed && slices.ContainsFunc(stores, needsKeysTogether)
	retryqueue.Allow(*s.end(), out.Node)
	return out
}

// A forwardState describes a processor's current input record. inHand is true while a processor that keeps keys is
// processing a record. Forwarded records then get the input record's key.
type forwardState[K any] struct {
	key       *K
	inHand    bool
	timestamp int64 // of the current record, or NoTime if there is none
}

// forwarding forwards records as [flow.Guard] does. It applies the operator's error policy to a record whose timestamp
// is out of range.
func forwarding[K, V any](env plan.Env, n *plan.Node, current *forwardState[K], next flow.Next[K, V]) flow.Next[K, V] {
	here, instant := flow.PlaceOf(env, n), env.Watermark(n).At
	return func(r processor.Record[K, V]) (err error) {
		if err := plan.CheckTime(r.Timestamp); err != nil {
			_, err = env.Failed(n, plan.Processing, 0, err)
			return err
		}
		if r.Timestamp != current.timestamp && r.Timestamp != instant.Time {
			env.Retime()
		}
		if current.inHand {
			r.Key = *current.key
		}
		defer func() {
			if v := recover(); v != nil {
				err = env.Panicked(v)
			}
			here.Resume()
		}()
		return next(r)
	}
}

// retry passes the first error of f to the node's error policy, and calls f again as long as the policy retries.
func retry[R any](env plan.Env, n *plan.Node, f func(R) error, r R, err error) error {
	for try := 1; err != nil; try++ {
		if again, err := env.Failed(n, plan.Processing, try, err); !again {
			return err
		}
		err = f(r)
	}
	return nil
}

// needsKeysTogether reports whether a store needs all records of a key in one task.
func needsKeysTogether(s processor.StoreRef) bool {
	def := plan.StoreOf(s)
	return !def.PerPartition && !def.Global
}

// processorUses holds the stores, global tables and timers that were passed to a custom processor.
type processorUses struct {
	stores, globals []*plan.Store
	timers          keytimers.Definition
}

// usesOf sorts the arguments of the processor with the given input and name, and adds the stores of its timers.
// onTimer is the type that a timer's function must have.
func usesOf(in flow.Stream, name string, refs []processor.StoreRef, onTimer reflect.Type) (u processorUses) {
	for _, ref := range refs {
		def := plan.StoreOf(ref)
		switch timers, ok := ref.(*timerRef); {
		case ok && reflect.TypeOf(timers.f) != onTimer:
			flow.Check(in.T, fmt.Errorf("processor %q: the function of its timers is a %T, but the processor's types need a %s", name, timers.f, onTimer))
		case ok:
			u.timers.Add(in, name, timers.clock, timers.f, def.PerPartition)
		case def.Global:
			u.globals = append(u.globals, def)
		case def.Past != nil:
			u.stores = append(u.stores, def, def.Past)
		default:
			u.stores = append(u.stores, def)
		}
	}
	u.stores = u.timers.With(u.stores)
	return u
}

// readers returns the [plan.Scope.Globals] of a new task.
func (u *processorUses) readers() map[*plan.Store]any {
	readers := map[*plan.Store]any{}
	for _, def := range u.globals {
		readers[def] = nil
	}
	return readers
}
