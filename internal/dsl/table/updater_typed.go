// SPDX-License-Identifier: Apache-2.0

package table

import (
	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
)

// A typedUpdater is an [Updater] in one task, for the window operators, which keep typed results.
type typedUpdater[A any] struct {
	untyped  Updater
	old, now A // buffers for the arguments of the update functions
}

// apply calls an update function and returns its result.
func (s *typedUpdater[A]) apply(update UpdateFunc, old opt.V[A], value any) opt.V[A] {
	var from any
	if s.old = old.Value; old.OK {
		from = &s.old
	}
	if !update(&s.now, from, value) {
		return opt.V[A]{}
	}
	return opt.V[A]{Value: s.now, OK: true}
}

// ofCell is [Updater.updateFunc] for a result from a scan of the store, which may be a copy. An update in place must
// modify the store's own value, which is in the cache entry c. So ofCell sets *result to that value.
func (s *typedUpdater[A]) ofCell(c *statestore.Cell[A], result *opt.V[A]) UpdateFunc {
	if !c.OK || c.Lent() {
		return s.untyped.Next
	}
	result.Value = c.Value
	return s.untyped.Change
}

// replaced returns result after f has modified it in place, or unchanged if f is nil.
func (s *typedUpdater[A]) replaced(result A, f func(p any)) A {
	if f == nil {
		return result
	}
	s.old = result
	f(&s.old)
	return s.old
}

// detached returns result for use in a second row, so that an update of one row does not affect the other.
func (s *typedUpdater[A]) detached(result A) A {
	f := s.untyped.copyResult
	if s.untyped.Share != nil {
		f = s.untyped.Share
	} else if s.untyped.Own != nil {
		f = s.untyped.Own
	}
	return s.replaced(result, f)
}

// merged returns merge(a, b), without modifying results that other operators may hold.
func (s *typedUpdater[A]) merged(merge func(A, A) A, a, b A) A {
	if s.untyped.undeclared {
		a = s.replaced(a, s.untyped.copyResult)
	}
	return merge(a, s.replaced(b, s.untyped.copyResult))
}

// joining wraps the function join so that it works on copies of a count window's partial aggregates, which are shared.
func joining[A any](s Updater, join func([]A) A) func([]A) A {
	if s.copyResult == nil || join == nil {
		return join
	}
	return func(panes []A) A {
		for i := range panes {
			s.copyResult(&panes[i])
		}
		return join(panes)
	}
}

// changeOf returns the change of a row since the last commit. It includes the old value only if an operator needs it.
func changeOf[A any](c *statestore.Cell[A], need *oldValueNeed, oldOf func(*statestore.Cell[A]) (A, int64, bool, error)) (flow.Change[A], error) {
	change := flow.Change[A]{New: opt.V[A]{Value: c.Value, OK: c.OK}}
	if !need.on {
		return change, nil
	}
	old, _, ok, err := oldOf(c)
	change.Old = opt.V[A]{Value: old, OK: ok}
	return change, err
}
