// SPDX-License-Identifier: Apache-2.0

package processor

import (
	"time"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/state"
)

// Versions is a versioned store that low-level steps of a topology use, as [Store] is.
type Versions[K, V any] struct {
	latest *Store[*state.KeyValueStore[K, V]]
	past   *Store[state.Store]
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
	if h.History() < time.Millisecond {
		t.Graph().Fail(plan.Site(), "store %q: a history of %s is less than a millisecond", h.Name(), h.History())
	}
	v := &Versions[K, V]{AddStore(t, h.Latest()), AddStore(t, h.PastIn(t.graph.Schemas))}
	v.latest.def.Java, v.past.def.Java = plan.Java{}, plan.Java{} // Kafka Streams has all versions in one changelog
	v.past.def.Warmers = plan.NoWarmers
	return v
}

// In gives the store of the task that a step runs in, as [Store.In] does. Values that it refuses are counted as
// late records of the step.
func (v *Versions[K, V]) In(pc Scope) *state.VersionedStore[K, V] {
	return state.VersionsIn(v.latest.In(pc), v.past.In(pc), pc.dropLate)
}

// Plan is the definition of the latest values, as the DSL packages of this module read it.
func (v *Versions[K, V]) Plan() *plan.Store { return v.latest.def }

// History is the definition of the earlier values, as the DSL packages of this module read it.
func (v *Versions[K, V]) History() *plan.Store { return v.past.def }
