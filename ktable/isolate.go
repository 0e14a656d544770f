// SPDX-License-Identifier: Apache-2.0

package ktable

import (
	"fmt"

	"github.com/millrace/millrace/internal/deepcopy"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
)

// isolated returns steps that are right even if the program's functions change their arguments or keep parts of them.
// Windows, branches and stores share values and results, so the functions get copies of what others may hold.
func (s Steps[V, A]) isolated(values serde.Serde[A]) Steps[V, A] {
	if s.Share != nil { // an aggregator of package agg that changes nothing that others see
		return s
	}
	fallback := recoded(values)
	copyResult := deepcopy.Of(fallback)
	if copyResult == nil {
		return s
	}
	s.copyResult = copyResult
	if copyValue := deepcopy.Parts[V](fallback); copyValue != nil {
		s.Next, s.Change = withCopy(s.Next, copyValue), withCopy(s.Change, copyValue)
	}
	if s.Change != nil { // the program has said how to copy a result
		return s
	}
	change := s.Next
	s.undeclared, s.Change = true, change
	s.Next = func(old opt.V[A], v V) opt.V[A] {
		if old.OK {
			old.Value = copyResult(old.Value)
		}
		return change(old, v)
	}
	return s
}

func withCopy[V, A any](step Step[V, A], copyValue func(V) V) Step[V, A] {
	if step == nil {
		return nil
	}
	return func(old opt.V[A], v V) opt.V[A] { return step(old, copyValue(v)) }
}

// recoded returns a function that copies a value by its serde. It panics with the serde's errors, so that the record meets
// the error policy.
func recoded[A any](values serde.Serde[A]) func(A) A {
	return func(a A) A {
		b, err := values.Encode(a)
		if err == nil {
			a, err = values.Decode(b)
		}
		if err != nil {
			panic(fmt.Errorf("copy an aggregate: %w", err))
		}
		return a
	}
}

// exposes reports whether an operator behind n may see a result after the next change of it, if each update is sent on.
func (s Steps[V, A]) exposes(n *plan.Node, need *oldNeed) bool {
	return !s.undeclared || need.on || !n.ValuesReleased()
}

// detached returns a result for a second row, so that a change of one row does not show in the other.
func (s Steps[V, A]) detached(result A) A {
	switch {
	case s.Share != nil:
		return s.Share(result)
	case s.Own != nil:
		return s.Own(result)
	case s.copyResult != nil:
		return s.copyResult(result)
	}
	return result
}

// merging returns merge for results that others may hold.
func (s Steps[V, A]) merging(merge func(A, A) A) func(A, A) A {
	copyResult := s.copyResult
	switch {
	case copyResult == nil:
		return merge
	case s.undeclared:
		return func(a, b A) A { return merge(copyResult(a), copyResult(b)) }
	}
	return func(a, b A) A { return merge(a, copyResult(b)) }
}

// joining is merging for the panes of a count window.
func (s Steps[V, A]) joining(join func([]A) A) func([]A) A {
	copyResult := s.copyResult
	if copyResult == nil || join == nil {
		return join
	}
	return func(panes []A) A {
		for i := range panes {
			panes[i] = copyResult(panes[i])
		}
		return join(panes)
	}
}
