// SPDX-License-Identifier: Apache-2.0

package table

import (
	"fmt"

	"github.com/millrace/millrace/internal/dsl/deepcopy"
	"github.com/millrace/millrace/internal/dsl/exactsum"
	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/encoding/storeformat"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/pointers"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/window"
)

// A UpdateFunc sets *now to the next result of a key, from the one so far and a value. old is nil if there is none, and may be now.
// It returns false to delete the row. All three are pointers.
type UpdateFunc = func(now, old, value any) bool

// UpdateOf returns a function with types as a Step. It is for the packages of this module.
func UpdateOf[V, A any](f func(opt.V[A], V) opt.V[A]) UpdateFunc {
	return func(now, old, value any) bool {
		result := f(flow.Row[A](old), *value.(*V))
		*now.(*A) = result.Value
		return result.OK
	}
}

// Updater are the two forms of an aggregation's step. They are for the packages of this module.
type Updater struct {
	Result *state.Type
	Next   UpdateFunc // leaves the result so far as it was, at the latest after isolated
	Change UpdateFunc // does the same, but may change what the result so far refers to; nil: Next is as cheap
	// Share puts a result into a form in which no later Change shows; nil: there is none.
	Share func(p any)
	// Own replaces a result by a copy that Change may change; nil: the program has not said how to copy one.
	Own func(p any)
	// Exact takes the place of Next in aggregations without windows; nil: Next does not round.
	Exact ExactUpdateFunc
	// Check returns what is wrong with the steps, given the name of the results' encoding; nil: nothing is.
	Check func(encoding string) error
	// IgnoresValues says that the steps neither read nor keep the values that they are given.
	IgnoresValues bool
	// IgnoresOrder says that the last result is the same in whatever order the values come.
	IgnoresOrder bool

	copyResult func(p any) // nil: the functions cannot change a result that others see
	undeclared bool        // the program has not said whether its functions change a result
}

// prepare returns the steps as an aggregation of in runs them, and the encoding of their results. It notes what is wrong
// with them in the topology.
func (s Updater) prepare(in flow.Stream, o Options, what string) (Updater, serde.Untyped) {
	values := valuesOf(in.T, o, s.Result, what)
	if s.Check != nil {
		if err := s.Check(storeformat.Latest(values.Name)); err != nil {
			plan.GraphOf(in.T).Fail(plan.Site(), "%s: %w", what, err)
		}
	}
	return s.isolated(in.Value, values).deleting(in.T, o, what), values
}

// isolated returns steps that are right even if the program's functions change their arguments or keep parts of them.
// Windows, branches and stores share values and results, so the functions get copies of what others may hold.
func (s Updater) isolated(value *state.Type, results serde.Untyped) Updater {
	if s.Share != nil { // an aggregator of package agg that changes nothing that others see
		return s
	}
	result, fallback := s.Result, recoded(results)
	copyResult := deepcopy.InPlace(result.Reflect(), result.Reflect(), fallback)
	if copyResult == nil {
		return s
	}
	s.copyResult = copyResult
	if copyValue := deepcopy.InPlace(value.Reflect(), result.Reflect(), fallback); copyValue != nil {
		s.Next, s.Change = withCopy(s.Next, value, copyValue), withCopy(s.Change, value, copyValue)
	}
	if s.Change != nil { // the program has said how to copy a result
		return s
	}
	change := s.Next
	s.undeclared, s.Change = true, change
	s.Next = func(now, old, value any) bool {
		if old = flow.Keep(result, now, old); old != nil {
			copyResult(old)
		}
		return change(now, old, value)
	}
	return s
}

func withCopy(step UpdateFunc, of *state.Type, copyValue func(p any)) UpdateFunc {
	if step == nil {
		return nil
	}
	return func(now, old, value any) bool {
		value = flow.Keep(of, of.New(), value)
		copyValue(value)
		return step(now, old, value)
	}
}

// recoded returns a function that replaces a value by a copy that its serde makes. It panics with the serde's errors, so that
// the record meets the error policy.
func recoded(values serde.Untyped) func(p any) {
	return func(p any) {
		b, err := values.Encode(p)
		if err == nil {
			err = values.Decode(p, b)
		}
		if err != nil {
			panic(fmt.Errorf("copy an aggregate: %w", err))
		}
	}
}

// deleting returns the steps with what DeleteIf says.
func (s Updater) deleting(t *processor.Topology, o Options, what string) Updater {
	if o.DeleteIf == nil {
		return s
	}
	if o.DeleteIf.Type != s.Result.Type {
		plan.GraphOf(t).Fail(plan.Site(), "%s: DeleteIf was given func(%v) bool, the table's values are of another type", what, o.DeleteIf.Type.Reflect())
		return s
	}
	empty := o.DeleteIf.IsEmpty
	if step := s.Exact; step != nil {
		s.Exact = func(now, old any, sum *exactsum.Sum, value any) bool {
			return step(now, old, sum, value) && !empty(now)
		}
	}
	checked := func(step UpdateFunc) UpdateFunc {
		if step == nil {
			return nil
		}
		return func(now, old, value any) bool { return step(now, old, value) && !empty(now) }
	}
	s.Next, s.Change = checked(s.Next), checked(s.Change)
	return s
}

// forTask returns the steps for n in one task. Without Share a result may be changed only if the
// updates are not sent on one by one, and if a panic in n ends the processing: where n
// goes on, the store would keep a result that is half changed.
func (s Updater) forTask(env plan.Env, n *plan.Node, tells bool) Updater {
	if s.Share == nil && (tells || !env.Ends(n)) {
		s.Change = nil
	}
	return s
}

// updateFunc returns the step for a result that others may hold (lent), or that nobody else holds.
func (s *Updater) updateFunc(lent bool) UpdateFunc {
	if s.Change == nil || lent {
		return s.Next
	}
	return s.Change
}

// exposes reports whether an operator behind n may see a result after the next change of it, if each update is sent on.
func (s Updater) exposes(n *plan.Node, need *oldValueNeed) bool {
	return !s.undeclared || need.on || !n.ValuesReleased()
}

// shared returns a result as others may hold it while the store's own one is changed. It may use place for that.
func (s *Updater) shared(place, result any) any {
	if s.Share == nil || result == nil {
		return result
	}
	s.Result.Copy(place, result)
	s.Share(place)
	return place
}

// sharing returns next for results of s, which are shared on the way.
func (s Updater) sharing(next flow.Entry) flow.Entry {
	if s.Share == nil {
		return next
	}
	old, now := s.Result.New(), s.Result.New()
	return func(r flow.Record) error {
		r.Old, r.Value = s.shared(old, r.Old), s.shared(now, r.Value)
		return next(r)
	}
}

// emitsEachUpdate reports whether an aggregation sends each update on. aside is the number of
// children of n that get something else.
func emitsEachUpdate(emit window.EmitMode, n *plan.Node, aside int) bool {
	return emit == window.OnUpdate && len(n.Children) > aside
}

// use returns what an aggregation does with its records. Results that it sends later take their keys from the store.
func (s Updater) use(keys serde.Untyped, emit window.EmitMode) plan.Use {
	return plan.Use{
		IgnoresValues: s.IgnoresValues, DigestsValues: pointers.None(s.Result.Reflect()),
		BorrowsKeys: keys.Traits().AppendsVerbatim, CopiesKeys: emit != window.OnUpdate, BorrowsHeaders: true,
	}
}
