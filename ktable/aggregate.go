// SPDX-License-Identifier: Apache-2.0

package ktable

import (
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/flow"
	"github.com/millrace/millrace/internal/form"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/pointers"
	"github.com/millrace/millrace/internal/verbatim"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/window"
)

// A Step gives the next result of a key from the one so far, none if there is
// none, and a value. None out deletes the row.
type Step[V, A any] = func(opt.V[A], V) opt.V[A]

// Steps are the two forms of an aggregation's step.
type Steps[V, A any] struct {
	Next   Step[V, A] // leaves the result so far as it was, at the latest after isolated
	Change Step[V, A] // does the same, but may change the result so far; nil: Next is as cheap
	// Share returns a result in a form in which no later Change shows; nil: there is none.
	Share func(A) A
	// Own returns a copy of a result that Change may change; nil: the program has not said how to copy one.
	Own func(A) A
	// Exact takes the place of Next in aggregations without windows; nil: Next does not round.
	Exact ExactStep[V, A]
	// Check returns what is wrong with the steps, given the name of the results' encoding; nil: nothing is.
	Check func(encoding string) error
	// IgnoresValues says that the steps neither read nor keep the values that they are given.
	IgnoresValues bool
	// IgnoresOrder says that the last result is the same in whatever order the values come.
	IgnoresOrder bool

	copyResult func(A) A // nil: the functions cannot change a result that others see
	undeclared bool      // the program has not said whether its functions change a result
}

// check makes an error of the topology of what Check returns.
func (s Steps[V, A]) check(t *processor.Topology, encoding, what string) {
	if s.Check == nil {
		return
	}
	if err := s.Check(form.Latest(encoding)); err != nil {
		t.Graph().Fail(plan.Site(), "%s: %w", what, err)
	}
}

// in returns the steps for n in one task. Without Share a result may be changed only if the
// updates are not sent on one by one, and if a panic in n ends the processing: where n
// goes on, the store would keep a result that is half changed.
func (s Steps[V, A]) in(env plan.Env, n *plan.Node, tells bool) Steps[V, A] {
	if s.Share == nil && (tells || !env.Ends(n)) {
		s.Change = nil
	}
	return s
}

// of returns the step for a result that others may hold (lent), or that nobody else holds.
func (s *Steps[V, A]) of(lent bool) Step[V, A] {
	if s.Change == nil || lent {
		return s.Next
	}
	return s.Change
}

// ofCell is of for a result that was read from a list of rows. That may be a decoded twin of the one in the row's cell c, and only
// the latter may be changed, so it replaces the former.
func (s *Steps[V, A]) ofCell(c *state.Cell[A], result *opt.V[A]) Step[V, A] {
	if !c.OK || c.Lent() {
		return s.Next
	}
	result.Value = c.Value
	return s.Change
}

// shared returns a result as others may hold it while the store's own one is changed.
func (s *Steps[V, A]) shared(r opt.V[A]) opt.V[A] {
	if s.Share != nil && r.OK {
		r.Value = s.Share(r.Value)
	}
	return r
}

// sharing returns next for results of s, which are shared on the way.
func sharing[K, V, A any](s Steps[V, A], next flow.Next[K, flow.Change[A]]) flow.Next[K, flow.Change[A]] {
	if s.Share == nil {
		return next
	}
	return func(r processor.Record[K, flow.Change[A]]) error {
		r.Value = flow.Change[A]{Old: s.shared(r.Value.Old), New: s.shared(r.Value.New)}
		return next(r)
	}
}

// tells reports whether an aggregation sends each update on. aside is the number of
// children of n that get something else.
func tells(emit window.EmitMode, n *plan.Node, aside int) bool {
	return emit == window.OnUpdate && len(n.Children) > aside
}

// useOf returns what an aggregation does with its records. Results that it sends later take their keys from the store.
func useOf[K, V, A any](keys serde.Serde[K], steps Steps[V, A], emit window.EmitMode) plan.Use {
	return plan.Use{
		IgnoresValues: steps.IgnoresValues, DigestsValues: pointers.None(reflect.TypeFor[A]()),
		BorrowsKeys: verbatim.Encodes(keys), CopiesKeys: emit != window.OnUpdate, BorrowsHeaders: true,
	}
}

// Aggregate adds an aggregation of a grouped stream with a store of that name.
// It is what the methods of kstream.Grouped stand on. A result's timestamp is
// the highest of the values that went into it.
func Aggregate[K, V, A any](in flow.Stream[K, V], op, name string, steps Steps[V, A], options ...Option) *KTable[K, A] {
	o := gather(options)
	what := fmt.Sprintf("store %q", name)
	keys, values := flow.KeySerde(in, what), valuesOf[A](in.T, o, what)
	steps.check(in.T, values.Name, what)
	steps = deleting(in.T, steps.isolated(values), o, what)
	if isWindow[K]() {
		o.requireExpiry(in.T, what)
	}
	if o.history.OK {
		return aggregateVersions(in, op, name, steps, values, o)
	}
	def := keyValue(in.T, name, keys, values)
	sums := addExactSums(in.T, name, keys.Suffix, steps.Exact != nil)
	need := &oldNeed{}
	nullValue := flow.NullValue(in)
	later := unsentBy[K, A](o.emit)
	withExpiry := expiry[K, V, A](in, def, o.life, later)
	out := flow.Step(in, op, func(env plan.Env, n *plan.Node, next flow.Next[K, flow.Change[A]]) flow.Next[K, V] {
		store := state.Typed[*state.KeyValueStore[K, A]](env.Store(name))
		next = sharing(steps, next)
		if o.emit == window.OnCommit {
			results := flow.Guard(env, n, next)
			env.AtCommit(n, func() error { return emitDirty(store, need, results) })
		}
		tells := tells(o.emit, n, 0)
		if !tells {
			next = later.keeper(env)
		}
		a := aggregation[K, V, A]{steps: steps.in(env, n, later.kept() || tells && !onlyBuffered(n) && steps.exposes(n, need)), nullKey: keys.IsNull, nullValue: nullValue}
		a.keys, a.sums = keys, openExactSums(env, sums)
		return a.entry(env, n, store, next)
	}, append([]*plan.Store{def}, sums...)...)
	out.Keys, out.Node.Name, out.Node.Use = keys, name, useOf(keys, steps, o.emit)
	out.Node.IgnoresOrder, out.Node.Untimely = steps.IgnoresOrder && o.empty == nil && !o.life.OK, o.emit == window.OnCommit
	table := withExpiry(&KTable[K, A]{changes: out, values: values, old: need, rows: storeRows[K, A](name), stores: []*plan.Store{def}, own: def, inPlace: steps.Change != nil, lags: o.emit != window.OnUpdate})
	if sums != nil && o.life.OK {
		expireExactSums(table, keys, sums)
	}
	return later.watch(table, out.Node)
}

// An aggregation is that of one task.
type aggregation[K, V, A any] struct {
	steps     Steps[V, A]
	nullKey   func(K) bool // nil where K has no null
	nullValue func(V) bool // nil where V has no null
	keys      serde.Serde[K]
	sums      *exactSums // nil: the steps do not round
}

// entry is what takes its records. Without next nothing is sent on.
func (a aggregation[K, V, A]) entry(env plan.Env, n *plan.Node, store *state.KeyValueStore[K, A], next flow.Next[K, flow.Change[A]]) flow.Next[K, V] {
	here := flow.PlaceOf(env, n)
	return func(r processor.Record[K, V]) error {
		here.Enter()
		if a.nullKey != nil && a.nullKey(r.Key) {
			env.Drop(n, "null key")
			return nil
		}
		if a.nullValue != nil && a.nullValue(r.Value) {
			env.Drop(n, "null value")
			return nil
		}
		c, err := store.Cell(r.Key)
		if err != nil {
			return err
		}
		old, ts := opt.V[A]{Value: c.Value, OK: c.OK}, r.Timestamp
		if old.OK {
			ts = max(ts, c.Timestamp)
		}
		var now opt.V[A]
		if a.sums == nil {
			now = a.steps.of(c.Lent())(old, r.Value)
		} else if now, err = stepExactly(a.sums, &a.keys, a.steps.Exact, old, r); err != nil {
			return err
		}
		// The call copies the result in wider pieces than it was written in. Right after the writes, that stalls the processor.
		result := processor.Record[K, flow.Change[A]]{Key: r.Key, Value: flow.Change[A]{Old: old, New: now}, Timestamp: ts, Headers: r.Headers}
		set(store, c, now, ts)
		if next == nil {
			return nil
		}
		return next(result)
	}
}

// emitDirty sends on the latest result of each key that the open layer has
// changed, with what it was at the last commit if anyone needs that.
func emitDirty[K, A any](store *state.KeyValueStore[K, A], need *oldNeed, next flow.Next[K, flow.Change[A]]) error {
	return store.EachDirty(func(key K, c *state.Cell[A]) error {
		timestamp := c.Timestamp
		change, err := changeOf(c, need, store.OldOf)
		if err != nil {
			return err
		}
		return next(processor.Record[K, flow.Change[A]]{Key: key, Value: change, Timestamp: timestamp})
	})
}

// changeOf is what the open layer has made of a row, with what it was at the last commit
// if anyone needs that.
func changeOf[A any](c *state.Cell[A], need *oldNeed, oldOf func(*state.Cell[A]) (A, int64, bool, error)) (flow.Change[A], error) {
	change := flow.Change[A]{New: opt.V[A]{Value: c.Value, OK: c.OK}}
	if !need.on {
		return change, nil
	}
	old, _, ok, err := oldOf(c)
	change.Old = opt.V[A]{Value: old, OK: ok}
	return change, err
}
