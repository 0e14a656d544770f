// SPDX-License-Identifier: Apache-2.0

package agg

import (
	"github.com/millrace/millrace/internal/dsl/aggtraits"
)

// Any is implemented by every aggregator, and only by those of this package. An operation that only adds values takes
// an Any. Programs can call its methods to test an aggregator, or to use it inside another.
//
// Each update has two forms, such as Add and AddOwned. Add leaves its aggregate unchanged, provided that the
// aggregator's functions do not modify it or are declared with [InPlace]. AddOwned may modify it, which avoids a copy.
// So you must own that aggregate: Init, Own or an update has returned it, and you have not shared it since.
type Any[V, A any] interface {
	// Init returns a new empty aggregate.
	Init() A
	// Add returns a with v added.
	Add(a A, v V) A
	// AddOwned is Add for an a that the caller owns.
	AddOwned(a A, v V) A
	// Own returns an aggregate that equals a and that the caller owns. It is a copy if the aggregator modifies
	// aggregates in place, and otherwise a itself.
	Own(a A) A

	sealed[V, A]
}

// WithMerge is an aggregator that can merge, as sessions require. Most built-in aggregators can. Call Merge to add the
// ability to an aggregator from [Of]:
//
//	agg.Of(zero, add).Merge(func(a, b Total) Total { return a.plus(b) })
type WithMerge[V, A any] interface {
	Any[V, A]
	// Combine returns the aggregate of the values in a and the values in b.
	Combine(a, b A) A
	// CombineOwned is Combine for an a that the caller owns. It does not modify b.
	CombineOwned(a, b A) A
}

// WithRemove is an aggregator that can remove values. The aggregation of a table requires it, because rows change. Call
// Remove to add the ability to an aggregator from [Of]:
//
//	agg.Of(zero, add).Remove(func(t Total, o Order) Total { return t.minus(o) })
type WithRemove[V, A any] interface {
	Any[V, A]
	// Subtract returns a without v, which was added to it before.
	Subtract(a A, v V) A
	// SubtractOwned is Subtract for an a that the caller owns.
	SubtractOwned(a A, v V) A
	// Replace returns a with out removed and in added. It does not modify a.
	Replace(a A, out, in V) A
}

// adder holds the functions that every aggregator has.
type adder[V, A any] struct {
	holder[V, A]
	init  func() A
	add   func(a A, v V) A
	clone func(A) A // nil if nothing is changed in place
	share func(A) A // see [aggtraits.Traits.Share]
}

// These aliases keep the names of the embedded types unexported.
type (
	holder[V, A any] = aggtraits.Holder[V, A]
	sealed[V, A any] = aggtraits.Aggregator[V, A]
)

func (g Aggregator[V, A]) inAnyOrder() Aggregator[V, A] {
	aggtraits.Of[V, A](g.adder).IgnoresOrder = true
	return g
}

// Init returns a new empty aggregate.
func (g *adder[V, A]) Init() A { return g.init() }

// Add returns a with v added. It does not modify a.
func (g *adder[V, A]) Add(a A, v V) A {
	if g.share != nil {
		return g.add(g.share(a), v)
	}
	return g.add(g.Own(a), v)
}

// AddOwned is Add for an a that the caller owns.
func (g *adder[V, A]) AddOwned(a A, v V) A { return g.add(a, v) }

// Own returns an aggregate equal to a that the caller owns.
func (g *adder[V, A]) Own(a A) A { return own(g.clone, a) }

// merger holds the functions of an aggregator that can merge.
type merger[A any] struct {
	merge     func(a, b A) A
	cloneInto func(A) A // the adder's clone
}

// Combine returns the aggregate of the values in a and the values in b. It modifies neither.
func (g *merger[A]) Combine(a, b A) A { return g.merge(own(g.cloneInto, a), b) }

// CombineOwned is Combine for an a that the caller owns.
func (g *merger[A]) CombineOwned(a, b A) A { return g.merge(a, b) }

// remover holds the functions of an aggregator that can remove values.
type remover[V, A any] struct {
	remove    func(a A, v V) A
	cloneFrom func(A) A // the adder's clone
	replace   func(a A, out, in V) A
}

// removing returns a remover for g that removes values with f.
func (g *adder[V, A]) removing(f func(a A, v V) A) *remover[V, A] {
	return &remover[V, A]{f, g.clone, func(a A, out, in V) A { return g.add(f(a, out), in) }}
}

// Replace returns a with out removed and in added. It does not modify a.
func (g *remover[V, A]) Replace(a A, out, in V) A { return g.replace(own(g.cloneFrom, a), out, in) }

// Subtract returns a without v. It does not modify a.
func (g *remover[V, A]) Subtract(a A, v V) A { return g.remove(own(g.cloneFrom, a), v) }

// SubtractOwned is Subtract for an a that the caller owns.
func (g *remover[V, A]) SubtractOwned(a A, v V) A { return g.remove(a, v) }

func own[A any](clone func(A) A, a A) A {
	if clone == nil {
		return a
	}
	return clone(a)
}
