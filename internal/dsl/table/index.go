// SPDX-License-Identifier: Apache-2.0

package table

import (
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/statestore/indexkey"
	"github.com/millrace/millrace/processor"
)

// An Index is a secondary index of a table.
type Index struct {
	def   statestore.Index
	store *plan.Store
}

// Def returns the definition of the index, and the store that has it.
func (x *Index) Def() (*statestore.Index, *plan.Store) { return &x.def, x.store }

// SetVersion sets the version of the index's function.
func (x *Index) SetVersion(version int) { x.def.Version = version }

// AddIndex adds an index to the table. Its values have the given type, and key appends their index keys.
func (t *Table) AddIndex(name string, of reflect.Type, key func(dst []byte, value any) []byte) *Index {
	return addIndex(t.changes.T, t.own, name, of, key)
}

// AddIndex is [Table.AddIndex] for a global table.
func (g *Global) AddIndex(name string, of reflect.Type, key func(dst []byte, value any) []byte) *Index {
	return addIndex(g.topology, g.OwnStore(), name, of, key)
}

func addIndex(t *processor.Topology, store *plan.Store, name string, of reflect.Type, key func(dst []byte, value any) []byte) *Index {
	x := &Index{statestore.Index{Name: name, Version: 1, Type: indexkey.TypeOf(of), Append: key}, store}
	g := plan.GraphOf(t)
	if store == nil {
		g.Fail(plan.Site(), "index %q: the table has no store of its own: give it one with ktable.Store", name)
		return x
	}
	switch rows := statestore.KeyValueCoreOf(store.Empty()); {
	case plan.CheckName(name) != nil:
		g.Fail(plan.Site(), "index %q: %w", name, plan.CheckName(name))
	case rows == nil:
		g.Fail(plan.Site(), "index %q: store %q holds windows or sessions: index a copy of them, from Filter or MapValues with ktable.Store and ktable.Expire", name, store.Name)
	case slices.ContainsFunc(rows.Indexes(), func(other *statestore.Index) bool { return other.Name == name }):
		g.Fail(plan.Site(), "index %q: store %q already has an index of that name", name, store.Name)
	default:
		open := store.Open
		store.Open = func(base statestore.BackingStore, o statestore.Options) statestore.Core {
			o.Indexes = append(slices.Clip(o.Indexes), &x.def)
			return open(base, o)
		}
	}
	return x
}
