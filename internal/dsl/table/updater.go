// SPDX-License-Identifier: Apache-2.0

package table

import (
	"fmt"

	"github.com/millrace/millrace/internal/dsl/deepcopy"
	"github.com/millrace/millrace/internal/dsl/exactsum"
	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/encoding/storeformat"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/sys/pointers"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/window"
)

// An UpdateFunc sets *now to the next result of a key, from the previous result and a value. All three arguments are
// pointers. old is nil if there is no previous result, and may be the same pointer as now. It returns false to delete
// the row.
type UpdateFunc = func(now, old, value any) bool

// UpdateOf converts a typed function to an UpdateFunc.
func UpdateOf[V, A any](f func(opt.V[A], V) opt.V[A]) UpdateFunc {
	return func(now, old, value any) bool {
		result := f(flow.Row[A](old), *value.(*V))
		*now.(*A) = result.Value
		return result.OK
	}
}

// An Updater holds the functions that add a value to the result of an aggregation.
type Updater struct {
	Result *statestore.Type
	Next   UpdateFunc // never modifies the previous result: see [Updater.isolated]
	Change UpdateFunc // like Next, but may modify what the previous result points to; nil if Next is as cheap
	// Share turns a result into a view that no later Change modifies. It is nil if there is no such view.
	Share func(p any)
	// Own replaces a result with a copy that Change may modify. It is nil if the program has not declared how to copy
	// one.
	Own func(p any)
	// Exact replaces Next in aggregations without windows. It is nil if Next does not round.
	Exact ExactUpdateFunc
	// Merge is like Next, but the argument value is itself an aggregate of several values. It modifies neither operand
	// and always returns true. It is nil unless every order and grouping of the values gives exactly the same result. A
	// sum that overflows 64 bits panics, as in Next.
	Merge UpdateFunc
	// MergePartial is Merge for a partial aggregate from a repartition topic. It is set for every aggregator that can
	// merge, because another version of the program may have declared that order does not matter.
	MergePartial UpdateFunc
	// Check returns an error if the functions are invalid, or do not work with the result serde of that name. It may be
	// nil.
	Check func(encoding string) error
	// IgnoresValues says that the functions neither read nor retain their values.
	IgnoresValues bool
	// IgnoresOrder says that the final result does not depend on the order of the values.
	IgnoresOrder bool

	copyResult func(p any) // nil if the functions cannot modify a result that others see
	undeclared bool        // the program has not declared whether its functions modify a result
}

// prepare returns the updater for an aggregation of the given stream, and the serde of its results. It reports an
// invalid updater as a topology error.
func (s Updater) prepare(in flow.Stream, o Options, what string) (Updater, serdecore.Untyped) {
	values := valuesOf(in.T, o, s.Result, what)
	if s.Check != nil {
		if err := s.Check(storeformat.Latest(values.Name)); err != nil {
			plan.GraphOf(in.T).Fail(plan.Site(), "%s: %w", what, err)
		}
	}
	return s.isolated(in.Value, values).deleting(in.T, o, what), values
}

// isolated returns an updater that is correct even if the program's functions modify or retain their arguments.
// Windows, branches and stores share values and results, so the functions receive copies of anything that others may
// hold.
func (s Updater) isolated(value *statestore.Type, results serdecore.Untyped) Updater {
	if s.Share != nil { // an aggregator of package agg that modifies nothing that others see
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
	if s.Change != nil { // the program has declared how to copy a result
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

func withCopy(update UpdateFunc, of *statestore.Type, copyValue func(p any)) UpdateFunc {
	if update == nil {
		return nil
	}
	return func(now, old, value any) bool {
		value = flow.Keep(of, of.New(), value)
		copyValue(value)
		return update(now, old, value)
	}
}

// recoded returns a function that copies a value in place by encoding and decoding it. It panics with the serde's
// errors, so that the error policy handles the record.
func recoded(values serdecore.Untyped) func(p any) {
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

// deleting returns the updater with the DeleteIf option applied.
func (s Updater) deleting(t *processor.Topology, o Options, what string) Updater {
	if o.DeleteIf == nil {
		return s
	}
	if o.DeleteIf.Type != s.Result.Type {
		plan.GraphOf(t).Fail(plan.Site(), "%s: DeleteIf was given func(%v) bool, the table's values are of another type", what, o.DeleteIf.Type.Reflect())
		return s
	}
	empty := o.DeleteIf.IsEmpty
	if update := s.Exact; update != nil {
		s.Exact = func(now, old any, sum *exactsum.Sum, value any) bool {
			return update(now, old, sum, value) && !empty(now)
		}
	}
	checked := func(update UpdateFunc) UpdateFunc {
		if update == nil {
			return nil
		}
		return func(now, old, value any) bool { return update(now, old, value) && !empty(now) }
	}
	s.Next, s.Change = checked(s.Next), checked(s.Change)
	s.MergePartial = checked(s.MergePartial)
	s.Merge = nil // a deletion depends on the order of the values
	return s
}

// forTask returns the updater for n in one task. The flag exposed means that other operators see each update. If Share
// is nil, a result is modified in place only if it is not exposed and a panic in n stops processing. If processing
// continued, the store would keep a half-modified result.
func (s Updater) forTask(env plan.Env, n *plan.Node, exposed bool) Updater {
	if s.Share == nil && (exposed || !env.Ends(n)) {
		s.Change = nil
	}
	return s
}

// updateFunc returns the function to use for a result. The flag lent means that others may hold that result.
func (s *Updater) updateFunc(lent bool) UpdateFunc {
	if s.Change == nil || lent {
		return s.Next
	}
	return s.Change
}

// exposes reports whether an operator after n may still hold an emitted result when n updates that result again. It
// assumes that n emits each update.
func (s Updater) exposes(n *plan.Node, need *oldValueNeed) bool {
	return !s.undeclared || need.on || !n.ValuesReleased()
}

// shared returns a view of result that others may hold while the store's own result is modified. The view may be stored
// in *place.
func (s *Updater) shared(place, result any) any {
	if s.Share == nil || result == nil {
		return result
	}
	s.Result.Copy(place, result)
	s.Share(place)
	return place
}

// sharing wraps next so that it receives shared views of the results.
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

// emitsEachUpdate reports whether an aggregation emits each update to some operator. The argument aside is the number
// of children of n that receive late records, not results.
func emitsEachUpdate(emit window.EmitMode, n *plan.Node, aside int) bool {
	return emit == window.OnUpdate && len(n.Children) > aside
}

// use describes how an aggregation uses its input records. Results that it emits later take their keys from the store.
func (s Updater) use(keys serdecore.Untyped, emit window.EmitMode) plan.Use {
	return plan.Use{
		IgnoresValues: s.IgnoresValues, DigestsValues: pointers.None(s.Result.Reflect()),
		BorrowsKeys: keys.Traits().AppendsVerbatim, CopiesKeys: emit != window.OnUpdate, BorrowsHeaders: true,
	}
}
