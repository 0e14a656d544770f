// SPDX-License-Identifier: Apache-2.0

package table

import (
	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/state"
)

// typedUpdater are [Steps] in one task, for the operators that keep results with their type: those of windows.
type typedUpdater[A any] struct {
	untyped  Updater
	old, now A // on their way to and from the steps
}

// apply returns the result of a step.
func (s *typedUpdater[A]) apply(step UpdateFunc, old opt.V[A], value any) opt.V[A] {
	var from any
	if s.old = old.Value; old.OK {
		from = &s.old
	}
	if !step(&s.now, from, value) {
		return opt.V[A]{}
	}
	return opt.V[A]{Value: s.now, OK: true}
}

// ofCell is [Steps.of] for a result that was read from a list of rows. That may be a decoded twin of the one in the row's cell c,
// and only the latter may be changed, so it replaces the former.
func (s *typedUpdater[A]) ofCell(c *state.Cell[A], result *opt.V[A]) UpdateFunc {
	if !c.OK || c.Lent() {
		return s.untyped.Next
	}
	result.Value = c.Value
	return s.untyped.Change
}

// replaced returns what a function that works in place makes of a result, or the result itself if there is no function.
func (s *typedUpdater[A]) replaced(result A, f func(p any)) A {
	if f == nil {
		return result
	}
	s.old = result
	f(&s.old)
	return s.old
}

// detached returns a result for a second row, so that a change of one row does not show in the other.
func (s *typedUpdater[A]) detached(result A) A {
	f := s.untyped.copyResult
	if s.untyped.Share != nil {
		f = s.untyped.Share
	} else if s.untyped.Own != nil {
		f = s.untyped.Own
	}
	return s.replaced(result, f)
}

// merged calls merge with results that others may hold.
func (s *typedUpdater[A]) merged(merge func(A, A) A, a, b A) A {
	if s.untyped.undeclared {
		a = s.replaced(a, s.untyped.copyResult)
	}
	return merge(a, s.replaced(b, s.untyped.copyResult))
}

// joining returns join for the panes of a count window, which others may hold.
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

// changeOf is what the open layer has made of a row, with what it was at the last commit
// if anyone needs that.
func changeOf[A any](c *state.Cell[A], need *oldValueNeed, oldOf func(*state.Cell[A]) (A, int64, bool, error)) (flow.Change[A], error) {
	change := flow.Change[A]{New: opt.V[A]{Value: c.Value, OK: c.OK}}
	if !need.on {
		return change, nil
	}
	old, _, ok, err := oldOf(c)
	change.Old = opt.V[A]{Value: old, OK: ok}
	return change, err
}
