// SPDX-License-Identifier: Apache-2.0

// Package agg provides aggregators. An aggregator defines how the values of a group are combined into one aggregate. It
// is an ordinary value that can be named, shared and passed to an aggregation.
//
// An aggregator's type shows what it can do. [Of] creates one that adds values. Merge adds the ability to merge two
// aggregates, which sessions need and overlapping count windows benefit from. Remove adds the ability to remove a
// value, which the aggregation of a table needs. Passing an aggregator that lacks a needed ability is a compile error.
//
//	             Of
//	             |
//	         Aggregator
//	 .Merge /          \ .Remove
//	  Mergeable      Reversible
//	.Remove \          / .Merge
//	            Full
//
// [Struct] runs several aggregators over the same values, each into a field of one struct.
//
// # Slices, maps and pointers
//
// An aggregator's functions may modify the aggregate that they receive, and may retain the value in it. They receive a
// deep copy whenever another window or operator may hold the original. [InPlace] replaces that copy with a faster one.
//
// # Results in JSON
//
// A [Ranking], [Leaders], [Distinct], [Estimate] or [Distribution] holds more state than its result. Its default serde
// encodes all of that state, but its JSON contains only the result. A value that was read from JSON reports its result,
// and panics if it is added to or merged.
package agg

import (
	"slices"

	"github.com/millrace/millrace/internal/dsl/aggtraits"
	"github.com/millrace/millrace/internal/dsl/deepcopy"
)

// An Aggregator combines values of type V into an aggregate of type A. Its functions are called concurrently, each call
// with its own aggregates. The zero Aggregator is not valid.
type Aggregator[V, A any] struct{ *adder[V, A] }

// A Mergeable is an aggregator that can also merge two aggregates.
type Mergeable[V, A any] struct {
	*adder[V, A]
	*merger[A]
}

// A Reversible is an aggregator that can also remove a value.
type Reversible[V, A any] struct {
	*adder[V, A]
	*remover[V, A]
}

// A Full is an aggregator that can both merge aggregates and remove values.
type Full[V, A any] struct {
	*adder[V, A]
	*merger[A]
	*remover[V, A]
}

// Of creates an aggregator. init returns the empty aggregate, and add returns the aggregate a with the value v added.
func Of[V, A any](init func() A, add func(a A, v V) A, options ...Option[A]) Aggregator[V, A] {
	g := &adder[V, A]{init: init, add: add}
	for _, o := range options {
		g.clone, g.share = o.cloner()
	}
	if detach := deepcopy.Of[A](nil); detach != nil && g.clone == nil { // init may return the same map each time
		g.init = func() A { return detach(init()) }
	}
	traits := aggtraits.Of[V, A](g)
	traits.InPlace, traits.Share = g.clone != nil, g.share
	if _, ok := any((*A)(nil)).(summarized); ok {
		traits.JSONErr = errSummary
	}
	return Aggregator[V, A]{g}
}

// Merge returns an aggregator that can also merge. f returns the aggregate of the values in a and the values in b. The
// result must not depend on how the values are divided between the two, and merging with the empty aggregate must
// change nothing.
func (g Aggregator[V, A]) Merge(f func(a, b A) A) Mergeable[V, A] {
	return Mergeable[V, A]{g.adder, &merger[A]{f, g.clone}}
}

// Remove returns an aggregator that can also remove values. f returns the aggregate a without the value v, which was
// added before.
func (g Aggregator[V, A]) Remove(f func(a A, v V) A) Reversible[V, A] {
	return Reversible[V, A]{g.adder, g.removing(f)}
}

// Remove returns an aggregator that can also remove values: see [Aggregator.Remove].
func (g Mergeable[V, A]) Remove(f func(a A, v V) A) Full[V, A] {
	return Full[V, A]{g.adder, g.merger, g.removing(f)}
}

// Merge returns an aggregator that can also merge: see [Aggregator.Merge].
func (g Reversible[V, A]) Merge(f func(a, b A) A) Full[V, A] {
	return Full[V, A]{g.adder, &merger[A]{f, g.clone}, g.remover}
}

// InAnyOrder declares that the aggregate is exactly the same for every order of the values and every way to merge them.
// That holds for counts, minima, maxima and sums of integers. It does not hold for a sum of floats, which rounds, or for
// the first or last value.
//
// With this declaration, windows that emit on close do less work for the same results. Records are aggregated before
// their repartition topic, and the records that overlapping windows have in common are aggregated only once.
func (g Mergeable[V, A]) InAnyOrder() Mergeable[V, A] {
	return Mergeable[V, A]{Aggregator[V, A]{new(*g.adder)}.inAnyOrder().adder, g.merger}
}

// An Option is an option of an aggregator whose aggregates have the type A.
type Option[A any] interface {
	cloner() (clone, share func(A) A)
}

// InPlace declares that an aggregator's functions modify the aggregate that they receive, and return it. A merge
// function modifies the first of its two. clone returns a copy that shares none of the memory that they modify. If they
// modify nothing, clone may return its argument. Default: a deep copy by reflection.
//
// An aggregation copies an aggregate before an update only if others may hold it. If every update is emitted, or if the
// error policy continues after a panic, that means one copy for each record. Otherwise it means one copy after each
// commit that emitted the aggregate, each lookup by a join and each load from the store, and one when a sliding window
// starts from the result of another.
func InPlace[A any](clone func(A) A) Option[A] { return inPlace[A]{clone} }

type inPlace[A any] struct{ clone func(A) A }

func (o inPlace[A]) cloner() (clone, share func(A) A) { return o.clone, nil }

// appending is the option for an aggregate that is a slice, if the function add only appends to it. A holder of the
// clipped slice never sees later appends, so it needs no copy.
type appending[V any] struct{}

func (appending[V]) cloner() (clone, share func([]V) []V) { return slices.Clone[[]V], slices.Clip[[]V] }

// replacing is the option for an aggregate that the function add replaces and never modifies.
type replacing[A any] struct{}

func (replacing[A]) cloner() (clone, share func(A) A) {
	if deepcopy.Of[A](nil) == nil {
		return nil, nil
	}
	same := func(a A) A { return a }
	return same, same
}
