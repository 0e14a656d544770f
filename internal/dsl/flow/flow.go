// SPDX-License-Identifier: Apache-2.0

// Package flow connects the operators of the DSL packages: it defines the records that pass between them, and adds
// sources, sinks and repartition topics to a topology. Nodes call each other directly, without channels or lookups.
//
// Records cross an edge as pointers to their key and value, so the package has few type parameters, and programs do not
// compile it once per type. typed.go has conversions for the operators that need the types.
package flow

import (
	"github.com/millrace/millrace/internal/dsl/topicdef"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/processor"
)

// A Record is a record on an edge of the graph. Key, Value and Old are pointers to values of the edge's [Types]. Those
// values belong to the sender, and are valid until the receiver returns. The receiver must not modify them. A node is
// never re-entered, so it can reuse one buffer each for the Key, Value and Old of its results.
//
// In the changes of a table, Value is the new row and Old the previous one; nil means no row. A table that emits on
// commit, or that has no store, omits Old if no operator needs it. A tombstone has no Value either.
type Record struct {
	Key, Value, Old any
	Timestamp       int64
	Headers         []processor.Header
}

// An Entry is the input of a node. It returns when the task has processed the record and all records that result from
// it.
type Entry = func(Record) error

// Types holds the key type and the value type of a stream or a table.
type Types struct{ Key, Value *statestore.Type }

// TypesOf returns the Types K and V.
func TypesOf[K, V any]() Types { return Types{statestore.TypeOf[K](), statestore.TypeOf[V]()} }

// With returns t with another value type.
func (t Types) With(value *statestore.Type) Types { return Types{t.Key, value} }

// A Stream is a point in a topology under construction: the node that produces records, their types, and their serdes
// if known.
type Stream struct {
	T    *processor.Topology
	Node *plan.Node
	Types
	Keys    serdecore.Untyped // if zero, found by type when needed
	Values  serdecore.Untyped // if zero, found by type when needed
	Rekeyed bool              // the key may differ from the one that chose the partition
	Detour  plan.Detour       // for the next operator: see [Stream.InOrder]
}

// Fan combines the entries of n's children into one. Records reach the children in the order of their definition. If a
// child fails and its error policy continues, the later children still receive the record.
func Fan(env plan.Env, n *plan.Node, types Types, outs []any) (self Entry) {
	here := PlaceOf(env, n)
	if len(outs) == 1 {
		return entryOf(here, outs[0], types)
	}
	next := make([]Entry, len(outs))
	for i, o := range outs {
		next[i] = entryOf(here, o, types)
		if i < len(outs)-1 {
			next[i] = Guard(env, n, next[i])
		}
	}
	return func(r Record) error {
		if here.Diverts() {
			return here.TraceSend(r, self)
		}
		for _, f := range next {
			if err := f(r); err != nil {
				return err
			}
		}
		return nil
	}
}

// Guard wraps the entry next so that a downstream panic is recovered and handled by the error policy. An operator n
// needs it if it has more to do after next returns, such as emitting more records or calling a function of the program.
func Guard[R any](env plan.Env, n *plan.Node, next func(R) error) func(R) error {
	at, id := env.At(), int32(n.ID)
	return func(r R) (err error) {
		defer func() {
			if v := recover(); v != nil {
				err = env.Panicked(v)
			}
			at.Resume(id)
		}()
		return next(r)
	}
}

// A Build returns the entry of an operator in one task. next receives the operator's results.
type Build = func(env plan.Env, n *plan.Node, next Entry) Entry

// Then adds an operator after s. Its results have the types out, and no known serdes.
//
// The operator passes a failure to env.Failed, which applies the error policy and returns nil to continue. If the entry
// returns an error, processing stops. A panic unwinds the stack to the nearest Guard or Fan upstream, so an operator
// that has work left after calling next must wrap next in [Guard].
func (s Stream) Then(op, name string, out Types, build Build, stores ...*plan.Store) Stream {
	return s.ThenDirect(op, name, out, func(env plan.Env, n *plan.Node, next Entry) (self Entry) {
		here, entry := PlaceOf(env, n), build(env, n, next)
		return func(r Record) error {
			if here.Diverts() {
				return here.Trace(r, self)
			}
			here.Enter()
			return entry(r)
		}
	}, stores...)
}

// ThenDirect is Then for an operator that calls [Place.Diverts] and [Place.Enter] itself for each record. That saves
// one call per record.
func (s Stream) ThenDirect(op, name string, out Types, build Build, stores ...*plan.Store) Stream {
	return s.TryThenDirect(op, name, out, func(env plan.Env, n *plan.Node, next Entry) (Entry, error) { return build(env, n, next), nil }, stores...)
}

// TryThenDirect is ThenDirect for an operator whose construction may fail.
func (s Stream) TryThenDirect(op, name string, out Types, build func(env plan.Env, n *plan.Node, next Entry) (Entry, error), stores ...*plan.Store) Stream {
	n := &plan.Node{Kind: plan.Operator, Op: op, Name: name, Site: plan.Site(), Stores: stores, Rekeyed: s.Rekeyed, Detour: s.Detour, KeyType: out.Key.Reflect()}
	n.Make = func(env plan.Env, outs []any) (any, error) { return build(env, n, Fan(env, n, out, outs)) }
	return Stream{T: s.T, Node: plan.GraphOf(s.T).Add(n, s.Node), Types: out, Rekeyed: s.Rekeyed}
}

// ThenWithLate is ThenDirect for an operator with a second output, named by the string aside, for input records that
// arrive too late. Those records are counted. The function use is called at once with their stream. If it is nil, there
// is no second output, and build receives a nil entry for it.
func (s Stream) ThenWithLate(op, name, aside string, types Types, use func(Stream), build func(env plan.Env, n *plan.Node, next, aside Entry) Entry, stores ...*plan.Store) Stream {
	out := s.ThenDirect(op, name, types, func(env plan.Env, n *plan.Node, next Entry) Entry { return build(env, n, next, nil) }, stores...)
	if use == nil {
		return out
	}
	n := out.Node
	side := Stream{T: s.T, Node: n}.Then(aside, "", s.Types, PassOn)
	n.Make = func(env plan.Env, outs []any) (any, error) { // outs[0] is the output for late records
		late := Guard(env, n, entryOf(PlaceOf(env, n), outs[0], s.Types))
		return build(env, n, Fan(env, n, types, outs[1:]), func(r Record) error {
			env.Aside(n)
			return late(r)
		}), nil
	}
	use(side.Like(s))
	return out
}

// PassOn builds an operator that does nothing.
func PassOn(_ plan.Env, _ *plan.Node, next Entry) Entry { return next }

// Like returns s with the serdes of another stream. It is for the result of an operator that keeps both types.
func (s Stream) Like(from Stream) Stream {
	s.Keys, s.Values = from.Keys, from.Values
	return s
}

// A Place marks a node as the one that is running, so that a failure is attributed to it. See [plan.Env.At].
type Place struct {
	at   *plan.At
	id   int32
	node *plan.Node
}

// PlaceOf returns the Place of n.
func PlaceOf(env plan.Env, n *plan.Node) Place { return Place{env.At(), int32(n.ID), n} }

// Enter marks the node as running with a new record.
func (p Place) Enter() { p.at.Enter(p.id) }

// Resume marks the node as running again, after its downstream nodes have returned.
func (p Place) Resume() { p.at.Resume(p.id) }

// CheckTopic reports an invalid topic definition as a topology error.
func CheckTopic(t *processor.Topology, given *topicdef.Untyped) {
	if err := given.Err(); err != nil {
		plan.GraphOf(t).Fail(plan.Site(), "%w (defined at %s)", err, given.Site())
	}
}

// Check reports err, if it is not nil, as a topology error at the program's call of the DSL.
func Check(t *processor.Topology, err error) {
	if err != nil {
		plan.GraphOf(t).Fail(plan.Site(), "%w", err)
	}
}
