// SPDX-License-Identifier: Apache-2.0

// Package agg holds aggregators: how the values of a group become one, as a
// value of its own that can be named, shared and passed to an aggregation.
//
// What an aggregator can do is in its type. [Of] makes one that adds; Merge
// teaches it to join two aggregates, which session windows and panes need;
// Remove to take a value out again, which the aggregation of a table needs. To
// pass one that lacks what an operation needs is a compile error.
//
//	             Of
//	             |
//	         Aggregator
//	 .Merge /          \ .Remove
//	  Mergeable      Reversible
//	.Remove \          / .Merge
//	            Full
//
// # Slices, maps and pointers
//
// The functions may change the aggregate that they are given, and keep the value in it.
// An aggregation gives them a deep copy where another window or operator may hold the
// original. [InPlace] replaces that copy by a faster one.
//
// # Results in JSON
//
// A [Ranking], [Distinct], [Estimate] or [Distribution] holds more than its result. Its default
// encoding has all of it, and its JSON has the result only. One that was read from JSON tells its
// result, but adding to it or merging it panics.
package agg

import (
	"slices"

	"github.com/millrace/millrace/internal/dsl/aggtraits"
	"github.com/millrace/millrace/internal/dsl/deepcopy"
)

// An Aggregator folds values of V into an aggregate of type A. The zero
// Aggregator is not valid. The functions in it are called by several goroutines
// at the same time, each with aggregates of its own.
type Aggregator[V, A any] struct{ *adder[V, A] }

// A Mergeable is an aggregator that can also merge two aggregates.
type Mergeable[V, A any] struct {
	*adder[V, A]
	*merger[A]
}

// A Reversible is an aggregator that can also take a value out again.
type Reversible[V, A any] struct {
	*adder[V, A]
	*remover[V, A]
}

// A Full is an aggregator that can both merge and take values out.
type Full[V, A any] struct {
	*adder[V, A]
	*merger[A]
	*remover[V, A]
}

// Of makes an aggregator. init returns the aggregate of no values;
// add returns the aggregate a with the value v in it as well.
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

// Merge returns the aggregator that merges with f as well. f returns the
// aggregate of the values of a and those of b; it must not matter how values
// are divided between the two, and the init of g must change nothing.
func (g Aggregator[V, A]) Merge(f func(a, b A) A) Mergeable[V, A] {
	return Mergeable[V, A]{g.adder, &merger[A]{f, g.clone}}
}

// Remove returns the aggregator that takes values out with f as well. f returns
// the aggregate without one v that was added to it before.
func (g Aggregator[V, A]) Remove(f func(a A, v V) A) Reversible[V, A] {
	return Reversible[V, A]{g.adder, g.removing(f)}
}

// Remove returns the aggregator that takes values out with f as well. f returns
// the aggregate without one v that was added to it before.
func (g Mergeable[V, A]) Remove(f func(a A, v V) A) Full[V, A] {
	return Full[V, A]{g.adder, g.merger, g.removing(f)}
}

// Merge returns the aggregator that merges with f as well, under the terms of
// [Aggregator.Merge].
func (g Reversible[V, A]) Merge(f func(a, b A) A) Full[V, A] {
	return Full[V, A]{g.adder, &merger[A]{f, g.clone}, g.remover}
}

// An Option says more about an aggregator whose aggregate is an A.
type Option[A any] interface {
	cloner() (clone, share func(A) A)
}

// InPlace says that the functions of an aggregator change the aggregate that
// they are given (its Merge function the first of the two) and return it. clone
// returns a copy that shares nothing with its argument that they change.
//
// clone takes the place of the deep copy by reflection. If the functions change nothing, it may return its argument.
//
// An aggregation copies an aggregate before a change only where others may hold it:
// for each record if every update is sent on or the step's policy goes on after a panic;
// else once after each commit that sent it on, each look-up by a join and each load from
// the store, and for a sliding window that begins with the result of another.
func InPlace[A any](clone func(A) A) Option[A] { return inPlace[A]{clone} }

type inPlace[A any] struct{ clone func(A) A }

func (o inPlace[A]) cloner() (clone, share func(A) A) { return o.clone, nil }

// appending is the option of aggregates that are slices and to which add only appends.
// Memory behind the end of such a slice is no part of it, so that a holder of the clipped
// slice never sees what is appended later.
type appending[V any] struct{}

func (appending[V]) cloner() (clone, share func([]V) []V) { return slices.Clone[[]V], slices.Clip[[]V] }

// replacing is the option of aggregates that add replaces, and never changes.
type replacing[A any] struct{}

func (replacing[A]) cloner() (clone, share func(A) A) {
	if deepcopy.Of[A](nil) == nil {
		return nil, nil
	}
	same := func(a A) A { return a }
	return same, same
}
