// SPDX-License-Identifier: Apache-2.0

package table

import (
	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/dsl/windowspec"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
)

// A new sliding window is a copy of the window before it. If that one has closed, it lacks the records that came too
// late for it, but not for the new window. So such a record writes a stand-in: the result that a window at the latest
// closed start would have with the record. New windows are copied from it like from any other. Stand-ins have a store of
// their own, because they are never emitted and a closed window keeps its result.

// standInStore registers the store of the stand-ins of the named aggregation.
func standInStore[K, A any](g *plan.Graph, aggregation string, keys serde.Serde[K], values serde.Serde[A], spec windowspec.Time) *plan.Store {
	name := g.FreeName(aggregation + "-late-rows")
	w := statestore.WindowOptions{Size: spec.SizeMs(), Retention: spec.LengthMs(), Listed: true}
	return g.AddStore(&plan.Store{
		Name: name, Site: plan.Site(), Rows: plan.Rows{Suffix: keys.Suffix}, Java: plan.Java{Optional: true}, Prefetchers: plan.NoPrefetchers,
		Open: func(base statestore.BackingStore, opt statestore.Options) statestore.Core {
			return statestore.CoreOf(statestore.OpenWindow(name, keys, values, w, base, opt))
		},
	})
}

// lastStandIn returns the last stand-in of key that may matter to a record at t.
func (s *slidingAggregation[K, A]) lastStandIn(key K, t int64) (last opt.V[statestore.Row[A]], _ error) {
	err := s.standIns.Walk(key, max(0, t-2*s.size), t, statestore.Backward, func(w statestore.Row[A], _ bool) bool {
		last = opt.Some(w)
		return false
	})
	return last, err
}

// putStandIn adds r to the result of from and stores that as a stand-in.
func (s *slidingAggregation[K, A]) putStandIn(r *flow.Record, from opt.V[statestore.Row[A]]) error {
	now := s.updater.apply(s.updater.untyped.Next, opt.V[A]{Value: from.Value.Value, OK: from.OK}, r.Value)
	return setWindow(s.standIns, *r.Key.(*K), s.first, now, max(r.Timestamp, from.Value.Timestamp))
}
