// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/internal/dsl/aggtraits"
	"github.com/millrace/millrace/internal/dsl/exactsum"
	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/dsl/table"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
)

// counting is the updater of Count.
var counting = table.Updater{Result: statestore.TypeOf[int64](), IgnoresValues: true, IgnoresOrder: true, Next: func(now, old, _ any) bool {
	var n int64
	if old != nil {
		n = *old.(*int64)
	}
	*now.(*int64) = n + 1
	return true
}, Merge: addCounts, MergePartial: addCounts}

var addCounts = reducing(func(a, b int64) int64 { return a + b })

// reduce returns the updater of Reduce.
func reduce[V any](f func(V, V) V) table.Updater {
	return table.Updater{Result: statestore.TypeOf[V](), Next: reducing(f)}
}

func reducing[V any](f func(V, V) V) table.UpdateFunc {
	return func(now, old, value any) bool {
		result := *value.(*V)
		if old != nil {
			result = f(*old.(*V), result)
		}
		*now.(*V) = result
		return true
	}
}

// fold returns the updater of Fold.
func fold[V, A any](f func(opt.V[A], V) opt.V[A]) table.Updater {
	return table.Updater{Result: statestore.TypeOf[A](), Next: table.UpdateOf(f)}
}

// aggregate returns the updater of an aggregator.
func aggregate[V, A any](a agg.Any[V, A]) table.Updater {
	next := func(now, old, value any) bool {
		if old == nil {
			*now.(*A), old = a.Init(), now
		}
		*now.(*A) = a.Add(*old.(*A), *value.(*V))
		return true
	}
	traits := aggtraits.Of[V, A](a)
	updater := table.Updater{Result: statestore.TypeOf[A](), Check: traits.Check, IgnoresOrder: traits.IgnoresOrder, Next: next}
	if m, ok := a.(agg.WithMerge[V, A]); ok && traits.MergeErr == nil {
		if updater.MergePartial = reducing(m.Combine); traits.IgnoresOrder && !traits.Narrow {
			updater.Merge = updater.MergePartial
		}
	}
	if change := traits.Exact; traits.Drifts {
		updater.Exact = func(now, old any, sum *exactsum.Sum, value any) bool {
			if old == nil {
				*now.(*A), old = a.Init(), now
			}
			*now.(*A) = change(*old.(*A), sum, opt.V[V]{}, flow.Row[V](value))
			return true
		}
	}
	if !traits.InPlace {
		return updater
	}
	if share := traits.Share; share != nil {
		updater.Share = func(p any) { *p.(*A) = share(*p.(*A)) }
	}
	updater.Own = func(p any) { *p.(*A) = a.Own(*p.(*A)) }
	updater.Change = func(now, old, value any) bool {
		if old == nil {
			return next(now, nil, value)
		}
		*now.(*A) = a.AddOwned(*old.(*A), *value.(*V))
		return true
	}
	return updater
}
