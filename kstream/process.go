// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"slices"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/dsl/retryqueue"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/opaque"
	"github.com/millrace/millrace/processor"
)

// Process calls f for each record, which forwards any number of records of other
// types, at any time, and uses the stores that Process is given. The key's partition
// no longer holds behind it, so a grouping that follows needs a name. An error that f
// returns meets the step's policy.
//
// If the key may have changed before an operator with a store, call [KStream.Repartition] first, or see [processor.PerPartition].
// Otherwise the application does not start with more than one partition.
func (s *KStream[K, V]) Process[K2, V2 any](name string, f func(pc *processor.Context[K2, V2], r processor.Record[K, V]) error, stores ...processor.StoreRef) *KStream[K2, V2] {
	return s.ProcessWith(name, func(pc *processor.Context[K2, V2]) (func(processor.Record[K, V]) error, error) {
		return func(r processor.Record[K, V]) error { return f(pc, r) }, nil
	}, stores...)
}

// ProcessWith is Process for a step that keeps something of its own: open is called
// once a task, before its first record, and returns what is called for each record.
// There it looks stores up and schedules punctuations. What the closure keeps in
// variables is lost when the task moves or is restarted: what must last is in stores.
func (s *KStream[K, V]) ProcessWith[K2, V2 any](name string, open func(pc *processor.Context[K2, V2]) (func(processor.Record[K, V]) error, error), stores ...processor.StoreRef) *KStream[K2, V2] {
	out := process(s, "process", name, open, false, stores)
	out.Rekeyed = true
	return streamAt[K2, V2](out)
}

// ProcessValues is Process for a step that keeps the key: what it forwards while it
// has a record has that record's key, whatever key it is given, so the stream stays
// partitioned as it is. In a punctuation the keys must be ones of the task's
// partition.
func (s *KStream[K, V]) ProcessValues[V2 any](name string, f func(pc *processor.Context[K, V2], r processor.Record[K, V]) error, stores ...processor.StoreRef) *KStream[K, V2] {
	return s.ProcessValuesWith(name, func(pc *processor.Context[K, V2]) (func(processor.Record[K, V]) error, error) {
		return func(r processor.Record[K, V]) error { return f(pc, r) }, nil
	}, stores...)
}

// ProcessValuesWith is ProcessWith for a step that keeps the key, as ProcessValues.
func (s *KStream[K, V]) ProcessValuesWith[V2 any](name string, open func(pc *processor.Context[K, V2]) (func(processor.Record[K, V]) error, error), stores ...processor.StoreRef) *KStream[K, V2] {
	out := process(s, "process-values", name, open, true, stores)
	out.Keys = s.end().Keys
	return streamAt[K, V2](out)
}

// process adds a step of the program's own. With keepsKey, K2 is K. Each closure on a record's way copies it, so there
// is one in front of the program's function and one behind it.
func process[K, V, K2, V2 any](s *KStream[K, V], op, name string, open func(*processor.Context[K2, V2]) (func(processor.Record[K, V]) error, error), keepsKey bool, stores []processor.StoreRef) flow.Stream {
	out := s.end().InOrder().TryThenDirect(op, name, flow.TypesOf[K2, V2](), func(env plan.Env, n *plan.Node, next flow.Entry) (flow.Entry, error) {
		var key K // of the record in hand
		way, here := &forwardState[K2]{timestamp: plan.NoTime}, flow.PlaceOf(env, n)
		if keepsKey {
			way.key = any(&key).(*K2)
		}
		pc := new(processor.Context[K2, V2])
		*opaque.In(pc) = plan.Scope[processor.Record[K2, V2]]{Env: env, Node: n, Forward: forwarding(env, n, way, flow.Send[K2, V2](next))}
		f, err := open(pc)
		return func(in flow.Record) error {
			here.Enter()
			r := flow.Typed[K, V](in)
			if way.timestamp = r.Timestamp; keepsKey {
				key, way.inHand = r.Key, true
				defer func() { way.inHand = false }() // also when f panics
			}
			err := f(r)
			if err != nil {
				err = retry(env, n, f, r, err)
			}
			way.timestamp = plan.NoTime
			return err
		}, err
	}, definitions(stores)...)
	out.Node.OwnState, out.Node.UsesStreamTime, out.Node.MayRetime, out.Node.Use.TakesHeaders = true, true, true, true
	out.Node.Strewn = s.end().Rekeyed && needKeysTogether(stores)
	retryqueue.Allow(*s.end(), out.Node)
	return out
}

// A forwardState has the key that replaces those of forwarded records, while a step that keeps keys has a record in hand.
type forwardState[K any] struct {
	key       *K
	inHand    bool
	timestamp int64 // of the record in hand, NoTime without one
}

// forwarding sends records on as [flow.Guard] does, but for those whose time no step behind can reckon with: they
// meet the step's policy.
func forwarding[K, V any](env plan.Env, n *plan.Node, way *forwardState[K], next flow.Next[K, V]) flow.Next[K, V] {
	here, instant := flow.PlaceOf(env, n), env.Watermark(n).At
	return func(r processor.Record[K, V]) (err error) {
		if err := plan.CheckTime(r.Timestamp); err != nil {
			_, err = env.Failed(n, plan.Processing, 0, err)
			return err
		}
		if r.Timestamp != way.timestamp && r.Timestamp != instant.Time {
			env.Retime()
		}
		if way.inHand {
			r.Key = *way.key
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

// retry gives the first error of f to the node's policy, and calls f again as long as that says so.
func retry[R any](env plan.Env, n *plan.Node, f func(R) error, r R, err error) error {
	for try := 1; err != nil; try++ {
		if again, err := env.Failed(n, plan.Processing, try, err); !again {
			return err
		}
		err = f(r)
	}
	return nil
}

// needKeysTogether reports whether one of the stores needs all records of a key in one task.
func needKeysTogether(stores []processor.StoreRef) bool {
	return slices.ContainsFunc(stores, func(s processor.StoreRef) bool { return !plan.StoreOf(s).PerPartition })
}

func definitions(stores []processor.StoreRef) []*plan.Store {
	var defs []*plan.Store
	for _, s := range stores {
		def := plan.StoreOf(s)
		if defs = append(defs, def); def.Past != nil {
			defs = append(defs, def.Past)
		}
	}
	return defs
}
