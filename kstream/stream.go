// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
)

// A KStream is a stream of events with keys of type K and values of type V, at one point of a topology. Several
// operators may follow the same stream, and each receives every record.
type KStream[K, V any] flow.Handle

// end returns the point of the topology that the next operator is added to.
func (s *KStream[K, V]) end() *flow.Stream { return (*flow.Handle)(s).Stream() }

// streamAt returns the KStream that ends with s.
func streamAt[K, V any](s flow.Stream) *KStream[K, V] { return (*KStream[K, V])(flow.NewHandle(&s)) }

// Keys sets the serde of the stream's keys in repartition topics, stores and changelogs. Default: the serde of the
// source topic if the key is unchanged, and otherwise [serde.ForKey].
func (s *KStream[K, V]) Keys(keys serde.Serde[K]) *KStream[K, V] {
	return (*KStream[K, V])(flow.NewHandle(withKeys(s.end(), serdeconv.Erase(keys))))
}

// Values sets the serde of the stream's values in repartition topics, stores and changelogs. Default: the serde of the
// source topic if the value is unchanged, and otherwise [serde.For].
func (s *KStream[K, V]) Values(values serde.Serde[V]) *KStream[K, V] {
	return (*KStream[K, V])(flow.NewHandle(withValues(s.end(), serdeconv.Erase(values))))
}

func withKeys(s *flow.Stream, keys serdecore.Untyped) *flow.Stream {
	if !s.Rekeyed && keys.Name != s.Keys.Name {
		s.Node.Recoded = true
	}
	out := *s
	out.Keys = keys
	return &out
}

func withValues(s *flow.Stream, values serdecore.Untyped) *flow.Stream {
	out := *s
	out.Values = values
	return &out
}

// For each stream type in a program, Go compiles all methods of KStream that have no type parameters of their own, even
// unused ones. So the methods only wrap the program's functions, and the functions below implement the operators.

// filtered adds an operator that forwards the records for which keep returns true.
func filtered(s *flow.Stream, op string, keep func(flow.Record) bool) *flow.Stream {
	out := s.ThenDirect(op, "", s.Types, func(env plan.Env, n *plan.Node, next flow.Entry) (self flow.Entry) {
		here := flow.PlaceOf(env, n)
		return func(r flow.Record) error {
			if here.Diverts() {
				return here.Trace(r, self)
			}
			if here.Enter(); !keep(r) {
				return nil
			}
			return next(r)
		}
	})
	out.Node.Use = plan.Use{Forgets: true, BorrowsHeaders: true}
	return new(out.Like(*s))
}

// flattened adds an operator that turns each record into any number of records.
func flattened[K, V, K2, V2 any](s flow.Stream, op string, step func(r processor.Record[K, V], next flow.Next[K2, V2]) error) flow.Stream {
	out := s.Then(op, "", flow.TypesOf[K2, V2](), func(env plan.Env, n *plan.Node, next flow.Entry) flow.Entry {
		send := flow.Send[K2, V2](flow.Guard(env, n, next))
		return func(r flow.Record) error { return step(flow.Typed[K, V](r), send) }
	})
	out.Node.Use = plan.Use{Forgets: true, BorrowsHeaders: true}
	return out
}
