// SPDX-License-Identifier: Apache-2.0

package agg

import (
	"github.com/millrace/millrace/internal/dsl/aggtraits"
)

// Any is every aggregator: what an operation takes that only adds. Its methods
// are for the engine; a program makes aggregators and passes them on.
//
// Each change comes in two forms. The plain one leaves the aggregate that it is
// given as it was, if the functions do so or are declared with [InPlace]. The one named Owned may change it, and costs no copy: it is
// for an aggregate that nobody else holds, which is one that Init, Own or a
// change has returned and that has not been handed on since.
type Any[V, A any] interface {
	// Init returns a new aggregate of no values.
	Init() A
	// Add returns a with v in it as well.
	Add(a A, v V) A
	// AddOwned is Add for an a that the caller owns.
	AddOwned(a A, v V) A
	// Own returns an aggregate equal to a that the caller owns: a copy for an
	// aggregator that changes in place, a itself for one that never does.
	Own(a A) A

	sealed[V, A]
}

// WithMerge is an aggregator that can merge, as sessions need it. Most of the ready ones
// can; to one of [Of] the method Merge adds it:
//
//	agg.Of(zero, add).Merge(func(a, b Total) Total { return a.plus(b) })
type WithMerge[V, A any] interface {
	Any[V, A]
	// Combine returns the aggregate of the values in a and those in b.
	Combine(a, b A) A
	// CombineOwned is Combine for an a that the caller owns. It leaves b as it was.
	CombineOwned(a, b A) A
}

// WithRemove is an aggregator that can take values out, as the aggregation of a table
// needs it, whose rows change. To one of [Of] the method Remove adds it:
//
//	agg.Of(zero, add).Remove(func(t Total, o Order) Total { return t.minus(o) })
type WithRemove[V, A any] interface {
	Any[V, A]
	// Subtract returns a without v, which was added to it before.
	Subtract(a A, v V) A
	// SubtractOwned is Subtract for an a that the caller owns.
	SubtractOwned(a A, v V) A
	// Replace returns a without out and with in, and leaves a as it was.
	Replace(a A, out, in V) A
}

// adder holds what every aggregator has.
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

// Init returns a new aggregate of no values.
func (g *adder[V, A]) Init() A { return g.init() }

// Add returns a with v in it as well, and leaves a as it was.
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

// merger holds what an aggregator that merges has besides.
type merger[A any] struct {
	merge     func(a, b A) A
	cloneInto func(A) A // as clone of the adder
}

// Combine returns the aggregate of the values in a and those in b, and leaves
// both as they were.
func (g *merger[A]) Combine(a, b A) A { return g.merge(own(g.cloneInto, a), b) }

// CombineOwned is Combine for an a that the caller owns.
func (g *merger[A]) CombineOwned(a, b A) A { return g.merge(a, b) }

// remover holds what an aggregator that takes values out has besides.
type remover[V, A any] struct {
	remove    func(a A, v V) A
	cloneFrom func(A) A // as clone of the adder
	replace   func(a A, out, in V) A
}

// removing returns the remover of g that takes values out with f.
func (g *adder[V, A]) removing(f func(a A, v V) A) *remover[V, A] {
	return &remover[V, A]{f, g.clone, func(a A, out, in V) A { return g.add(f(a, out), in) }}
}

// Replace returns a without out and with in, and leaves a as it was.
func (g *remover[V, A]) Replace(a A, out, in V) A { return g.replace(own(g.cloneFrom, a), out, in) }

// Subtract returns a without v, and leaves a as it was.
func (g *remover[V, A]) Subtract(a A, v V) A { return g.remove(own(g.cloneFrom, a), v) }

// SubtractOwned is Subtract for an a that the caller owns.
func (g *remover[V, A]) SubtractOwned(a A, v V) A { return g.remove(a, v) }

func own[A any](clone func(A) A, a A) A {
	if clone == nil {
		return a
	}
	return clone(a)
}
