// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"fmt"
	"unsafe"

	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// Repartition sends s through an internal topic, so that records with equal keys reach the same task, and returns the
// stream that reads the topic. Records with a null key are dropped. Calls with the same stream and name share the
// topic: see [plan.Route].
func (s Stream) Repartition(name string) Stream {
	return s.repartition(name, 0, false)
}

// RepartitionInto is RepartitionAll with a number of partitions. With 0, the topic has as many as its sources.
func (s Stream) RepartitionInto(name string, partitions int32) Stream {
	return s.repartition(name, partitions, true)
}

// RepartitionAll is like Repartition, but keeps records with a null key. They go to any partition.
func (s Stream) RepartitionAll(name string) Stream {
	return s.repartition(name, 0, true)
}

// InOrder returns s for an operator that depends on record order. If the finished topology shows that the records of s
// would reach the operator too early, they are routed through a repartition topic: see [plan.Detour].
func (s Stream) InOrder() Stream {
	out := s
	out.Detour = func(name string) *plan.Node { return s.RepartitionAll(name).Node }
	return out
}

// FuncID identifies a function value, including its captured variables. It needs unsafe: package reflect gives only the
// code pointer, which closures with different variables share. The result is only for comparison.
func FuncID[F any](f F) any { return *(*unsafe.Pointer)(unsafe.Pointer(&f)) }

// RepartitionBy is Repartition by a computed key. The argument by is the key function's [FuncID]. selectKey adds the
// operator that computes the key; it is not called if s already goes through the topic with the same key function.
func (s Stream) RepartitionBy(name string, by any, key *statestore.Type, selectKey func() Stream) Stream {
	g := plan.GraphOf(s.T)
	first := g.Route(name)
	if first != nil && first.By == by && first.From.Parents[0] == s.Node {
		return Stream{T: s.T, Node: first.From, Types: Types{key, s.Value}, Values: s.Values}.Repartition(name)
	}
	out := selectKey().Repartition(name)
	if first == nil {
		g.Route(name).By = by
	}
	return out
}

func (s Stream) repartition(name string, partitions int32, nullKeys bool) Stream {
	g := plan.GraphOf(s.T)
	topic := g.Repartition(name)
	what := fmt.Sprintf("repartition topic %q", topic)
	if name == "" {
		g.Fail(plan.Site(), "the key has changed, so the records go through a repartition topic, which needs a name: the option kstream.Named(\"by-customer\") gives it one")
	}
	keys, values := s.KeySerde(what), s.ValueSerde(what)
	route := g.AddRoute(name, &plan.Route{
		From: s.Node, Keys: keys.Name, Values: values.Name, Partitions: partitions, DropsNullKeys: keys.Nullable() && !nullKeys,
	})
	if route.Source == nil {
		if route.DropsNullKeys {
			s = s.withoutNullKeys(keys, route)
		}
		sink := s.Sink(topic, true, keys, values)
		sink.Partitions = partitions
		if !values.Nullable() { // otherwise downstream operators would mistake a tombstone for a record
			writesTombstones(sink, keys)
		}
		route.Source = InternalSource(s.T, topic, s.Types, keys, values).Node
	}
	return Stream{T: s.T, Node: route.Source, Types: s.Types, Keys: keys, Values: values}
}

// withoutNullKeys drops records with a null key, unless another operator that shares the topic needs them.
func (s Stream) withoutNullKeys(keys serdecore.Untyped, route *plan.Route) Stream {
	out := s.Then("filter", "", s.Types, func(env plan.Env, n *plan.Node, next Entry) Entry {
		if !route.DropsNullKeys {
			return next
		}
		return func(r Record) error {
			if keys.IsNull(r.Key) {
				env.Drop(n, "null key before a repartition topic")
				return nil
			}
			return next(r)
		}
	})
	out.Node.Use.BorrowsHeaders = true
	return out.Like(s)
}
