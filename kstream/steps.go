// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/internal/dsl/exactsum"
	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/state"
)

// counting are the steps of Count.
var counting = ktable.Steps{Result: state.TypeOf[int64](), IgnoresValues: true, IgnoresOrder: true, Next: func(now, old, _ any) bool {
	var n int64
	if old != nil {
		n = *old.(*int64)
	}
	*now.(*int64) = n + 1
	return true
}}

// reduce returns the steps of Reduce.
func reduce[V any](f func(V, V) V) ktable.Steps {
	return ktable.Steps{Result: state.TypeOf[V](), Next: reducing(f)}
}

func reducing[V any](f func(V, V) V) ktable.Step {
	return func(now, old, value any) bool {
		result := *value.(*V)
		if old != nil {
			result = f(*old.(*V), result)
		}
		*now.(*V) = result
		return true
	}
}

// fold returns the steps of Fold.
func fold[V, A any](f func(opt.V[A], V) opt.V[A]) ktable.Steps {
	return ktable.Steps{Result: state.TypeOf[A](), Next: ktable.StepOf(f)}
}

// aggregate returns the steps of an aggregator.
func aggregate[V, A any](a agg.Any[V, A]) ktable.Steps {
	next := func(now, old, value any) bool {
		if old == nil {
			*now.(*A), old = a.Init(), now
		}
		*now.(*A) = a.Add(*old.(*A), *value.(*V))
		return true
	}
	steps := ktable.Steps{Result: state.TypeOf[A](), Check: a.Check, IgnoresOrder: a.IgnoresOrder(), Next: next}
	if change := a.Exact(false); change != nil {
		steps.Exact = func(now, old any, sum *exactsum.Sum, value any) bool {
			if old == nil {
				*now.(*A), old = a.Init(), now
			}
			*now.(*A) = change(*old.(*A), sum, opt.V[V]{}, flow.Row[V](value))
			return true
		}
	}
	changes, share := a.Changes()
	if !changes {
		return steps
	}
	if share != nil {
		steps.Share = func(p any) { *p.(*A) = share(*p.(*A)) }
	}
	steps.Own = func(p any) { *p.(*A) = a.Own(*p.(*A)) }
	steps.Change = func(now, old, value any) bool {
		if old == nil {
			return next(now, nil, value)
		}
		*now.(*A) = a.AddOwned(*old.(*A), *value.(*V))
		return true
	}
	return steps
}
