// SPDX-License-Identifier: Apache-2.0

package processor

import (
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/state"
)

// Versions is a versioned store for custom operators. It is used like a [Store].
type Versions[K, V any] struct {
	definition // of the latest values
}

// AddVersions adds a versioned store to t, which can also return the value that a key had at an earlier time. It has
// two changelogs: one for the latest values and one for the earlier values.
//
//	prices := processor.AddVersions(t, state.Versions[string, int64]("prices", 24*time.Hour))
//	s.Process("price", func(pc *processor.Context[…], r processor.Record[…]) error {
//		price, ok, err := prices.In(pc).GetAsOf(r.Key, r.Timestamp)
//		…
//	}, prices)
func AddVersions[K, V any](t *Topology, h state.Versioned[K, V]) *Versions[K, V] {
	g, latest := plan.GraphOf(t), AddStore(t, h.Latest())
	g.AddPast(plan.StoreOf(latest), statestore.DefinitionOf(h).Past(g.Schemas))
	return &Versions[K, V]{latest.definition}
}

// In returns the store of the operator's current task, like [Store.In]. Writes that the store rejects as too old are
// counted as late records of the operator.
func (v *Versions[K, V]) In(pc Scope) *state.VersionedStore[K, V] {
	latest := plan.StoreOf(v)
	return (*state.VersionedStore[K, V])(statestore.VersionsIn[K, V](pc.store(latest), pc.store(latest.Past), pc.dropLate))
}
