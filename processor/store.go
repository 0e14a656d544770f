// SPDX-License-Identifier: Apache-2.0

package processor

import (
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/sys/opaque"
	"github.com/millrace/millrace/state"
)

// A StoreHandle declares a store of type S. It is the result of state.KeyValue, state.Window, state.Session or state.List.
type StoreHandle[S state.Store] interface{ state.Handle[S] }

// A Store is a state store for custom operators. All operators that use the same Store run in one sub-topology, and
// each task holds one partition of the store. S is the type that [Store.In] returns, for example
// *state.KeyValueStore[K, V] for a store declared with state.KeyValue.
type Store[S state.Store] struct {
	definition
}

type definition = opaque.Value[*plan.Store]

// AddStore adds a store to t. Its changelog is the topic <application id>-<name>-changelog. [Topology.Check] reports a
// duplicate name, and a type without a serde.
//
//	seen := processor.AddStore(t, state.KeyValue[string, int64]("seen"))
//	s.Process("dedupe", func(pc *processor.Context[…], r processor.Record[…]) error {
//		last, _, ok, err := seen.In(pc).Get(r.Key)
//		…
//	}, seen)
func AddStore[S state.Store](t *Topology, h StoreHandle[S]) *Store[S] {
	g, site := plan.GraphOf(t), plan.Site()
	declared := statestore.DefinitionOf(h)
	if err := tryOpen(declared, statestore.Options{Schemas: g.Schemas}); err != nil {
		g.Fail(site, "store %q: %w", h.Name(), err)
	}
	g.Encodes(declared.Encoding())
	return &Store[S]{opaque.New(g.AddStore(&plan.Store{
		Name: h.Name(), Site: site, Rows: plan.Rows{OwnKeys: true}, Java: plan.Java{Same: true},
		Open: func(base statestore.BackingStore, opt statestore.Options) statestore.Core {
			opt.Schemas = g.Schemas
			s, err := declared.Open(base, opt)
			if err != nil {
				panic(err) // AddStore has already reported this error, which tryOpen returned
			}
			return s
		},
	}))}
}

// tryOpen opens the store in memory, to validate its definition.
func tryOpen(declared statestore.Definition, opt statestore.Options) error {
	db, err := statestore.Memory().Open("try")
	if err != nil {
		return err
	}
	base, err := db.Base("try")
	if err != nil {
		return err
	}
	_, err = declared.Open(base, opt)
	return err
}

// A Scope is a [*Context] with any type arguments.
type Scope interface {
	scope() plan.Env
	store(def *plan.Store) statestore.Core
	dropLate(by int64)
}

// In returns the store of the operator's current task. The store must have been passed to the operator.
func (s *Store[S]) In(pc Scope) S { return statestore.Bound[S](pc.store(plan.StoreOf(s))) }

// A StoreRef is a [*Store], [*RowStore], [*Versions] or *ktable.GlobalTable, as it is passed to an operator. The
// results of kstream.OnTimer and kstream.OnWallTimer, which add a store for timers, are StoreRefs too.
type StoreRef interface{ defined }

type defined = opaque.Holder[*plan.Store]

// PerPartition declares that s does not need all records of a key in one partition, and returns s. An operator after
// SelectKey, Map or Process can then use s without a Repartition. This suits partial sums and caches, and cases in
// which the earlier operator did not really change the keys.
//
//	byRegion.ProcessWith("presum", presum, processor.PerPartition(sums))
func PerPartition(s StoreRef) StoreRef {
	plan.StoreOf(s).PerPartition = true
	return s
}
