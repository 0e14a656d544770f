// SPDX-License-Identifier: Apache-2.0

// Package flow has what the DSL packages share: the edges between nodes, sources, sinks and repartition topics. Nodes call
// each other directly, without channels or lookups.
//
// Records cross an edge as pointers to their key and value, so the package has few type parameters, and programs do not
// compile it for each of their types. typed.go is for the operators that need the types.
package flow

import (
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/topic"
)

// A Record is a record on an edge. Key, Value and Old are pointers to values of the edge's [Types]. They belong to the
// sender, and are valid until the receiver returns. No node runs again before it has returned, so each needs only one place
// for each part of its results. A receiver changes nothing that they point to.
//
// In the changes of a table, Value is what the row holds now and Old what it held before; nil is a row that is not there. A
// table that sends its changes on once a commit, or that has no store, leaves Old out if nobody needs it. A tombstone has no
// Value either.
type Record struct {
	Key, Value, Old any
	Timestamp       int64
	Headers         []processor.Header
}

// An Entry is the entry of a node: it takes a record and returns when the record,
// with all that follows from it in this task, is processed.
type Entry = func(Record) error

// Types are those of the keys and values of a stream or a table.
type Types struct{ Key, Value *state.Type }

// TypesOf returns the Types K and V.
func TypesOf[K, V any]() Types { return Types{state.TypeOf[K](), state.TypeOf[V]()} }

// With returns t with another type of values.
func (t Types) With(value *state.Type) Types { return Types{t.Key, value} }

// A Stream is the end of a chain under construction: the node that
// produces records, their types and the encodings known for them.
type Stream struct {
	T    *processor.Topology
	Node *plan.Node
	Types
	Keys    serde.Untyped // zero: to be found by type when needed
	Values  serde.Untyped // zero: to be found by type when needed
	Rekeyed bool          // the key may no longer be the one its partition was chosen by
	Detour  plan.Detour   // of the next operator: see [Stream.InOrder]
}

// Fan joins the entries of n's children into one, for records of some types. Records reach the children in the
// order in which the children were defined. Where a child fails and its policy is to
// go on, those after it still get the record.
func Fan(env plan.Env, n *plan.Node, types Types, outs []any) Entry {
	switch len(outs) {
	case 0:
		return func(Record) error { return nil }
	case 1:
		return entryOf(outs[0], types)
	}
	next := make([]Entry, len(outs))
	for i, o := range outs {
		next[i] = entryOf(o, types)
		if i < len(outs)-1 {
			next[i] = Guard(env, n, next[i])
		}
	}
	return func(r Record) error {
		for _, f := range next {
			if err := f(r); err != nil {
				return err
			}
		}
		return nil
	}
}

// Guard is next for an operator of node n that has something to do when next
// returns: to send more records, or to call a function of the program. A panic below
// meets its policy here, and does not end what the operator is doing.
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

// A Build returns the entry of an operator in a task. next is the way on.
type Build = func(env plan.Env, n *plan.Node, next Entry) Entry

// Then adds an operator behind s, whose results have the types out. Their encodings are unknown.
//
// A failure that the operator's policy is to decide goes through env.Failed, which
// answers nil to go on; an error that it returns ends the processing. A panic unwinds
// the stack to the next Guard or Fan above, so an operator that does not end with a
// call of next gives [Guard] the way on.
func (s Stream) Then(op, name string, out Types, build Build, stores ...*plan.Store) Stream {
	return s.ThenDirect(op, name, out, func(env plan.Env, n *plan.Node, next Entry) Entry {
		here, entry := PlaceOf(env, n), build(env, n, next)
		return func(r Record) error {
			here.Enter()
			return entry(r)
		}
	}, stores...)
}

// ThenDirect is Then for an operator that notes by itself, at each record, that it is the
// one that runs, as [plan.Env.At] says: it saves a call.
func (s Stream) ThenDirect(op, name string, out Types, build Build, stores ...*plan.Store) Stream {
	return s.TryThenDirect(op, name, out, func(env plan.Env, n *plan.Node, next Entry) (Entry, error) { return build(env, n, next), nil }, stores...)
}

// TryThenDirect is Step for an operator whose building may fail.
func (s Stream) TryThenDirect(op, name string, out Types, build func(env plan.Env, n *plan.Node, next Entry) (Entry, error), stores ...*plan.Store) Stream {
	n := &plan.Node{Kind: plan.Operator, Op: op, Name: name, Site: plan.Site(), Stores: stores, Rekeyed: s.Rekeyed, Detour: s.Detour}
	n.Make = func(env plan.Env, outs []any) (any, error) { return build(env, n, Fan(env, n, out, outs)) }
	return Stream{T: s.T, Node: plan.GraphOf(s.T).Add(n, s.Node), Types: out, Rekeyed: s.Rekeyed}
}

// ThenWithLate is Step for an operator that has a second way on: for records of its input
// that come too late for it. They are counted. use gets that stream when the operator is defined; without use
// build gets a nil way.
func (s Stream) ThenWithLate(op, name, aside string, types Types, use func(Stream), build func(env plan.Env, n *plan.Node, next, aside Entry) Entry, stores ...*plan.Store) Stream {
	out := s.ThenDirect(op, name, types, func(env plan.Env, n *plan.Node, next Entry) Entry { return build(env, n, next, nil) }, stores...)
	if use == nil {
		return out
	}
	n := out.Node
	side := Stream{T: s.T, Node: n}.Then(aside, "", s.Types, PassOn)
	n.Make = func(env plan.Env, outs []any) (any, error) { // the first child is side
		late := Guard(env, n, entryOf(outs[0], s.Types))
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

// Like returns s with the encodings of from: for the result of an operator that keeps both types.
func (s Stream) Like(from Stream) Stream {
	s.Keys, s.Values = from.Keys, from.Values
	return s
}

// A Place notes that a node runs, for an operator of [Step].
type Place struct {
	at *plan.At
	id int32
}

// PlaceOf is that of n.
func PlaceOf(env plan.Env, n *plan.Node) Place { return Place{env.At(), int32(n.ID)} }

// Enter notes it.
func (p Place) Enter() { p.at.Enter(p.id) }

// Resume notes that the node goes on after those behind it.
func (p Place) Resume() { p.at.Resume(p.id) }

// CheckTopic notes what is wrong with a topic that the program gave.
func CheckTopic(t *processor.Topology, given *topic.Untyped) {
	if err := given.Err(); err != nil {
		plan.GraphOf(t).Fail(plan.Site(), "%w (defined at %s)", err, given.Site())
	}
}

// Check notes an error in what the program gave to a call of the DSL.
func Check(t *processor.Topology, err error) {
	if err != nil {
		plan.GraphOf(t).Fail(plan.Site(), "%w", err)
	}
}
