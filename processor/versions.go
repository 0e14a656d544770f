// SPDX-License-Identifier: Apache-2.0

package processor

import (
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/state"
)

// Versions is a versioned store that low-level steps of a topology use, as [Store] is.
type Versions[K, V any] struct {
	latest, past *plan.Store
}

// AddVersions adds a versioned store to t: one that also knows what a value was at an earlier time. It has two
// changelogs, one of them for the earlier values.
//
//	prices := processor.AddVersions(t, state.Versions[string, int64]("prices", 24*time.Hour))
//	s.Process("price", func(pc *processor.Context[…], r processor.Record[…]) error {
//		price, ok, err := prices.In(pc).GetAsOf(r.Key, r.Timestamp)
//		…
//	}, prices)
func AddVersions[K, V any](t *Topology, h state.Versioned[K, V]) *Versions[K, V] {
	latest := AddStore(t, h.Latest()).def
	return &Versions[K, V]{latest, t.graph.AddPast(latest, h.PastIn(t.graph.Schemas))}
}

// In gives the store of the task that a step runs in, as [Store.In] does. Values that it refuses are counted as
// late records of the step.
func (v *Versions[K, V]) In(pc Scope) *state.VersionedStore[K, V] {
	return state.VersionsIn[K, V](pc.store(v.latest), pc.store(v.past), pc.dropLate)
}

// Plan is the definition of the latest values, as the DSL packages of this module read it.
func (v *Versions[K, V]) Plan() *plan.Store { return v.latest }

// History is the definition of the earlier values, as the DSL packages of this module read it.
func (v *Versions[K, V]) History() *plan.Store { return v.past }
