// SPDX-License-Identifier: Apache-2.0

package processor

import (
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/state"
)

// A RowStore is a key-value store for low-level steps: a map that outlives the program.
type RowStore[K, V any] struct {
	store *Store[*state.KeyValueStore[K, V]]
}

// AddRows adds the store of h to t, as [AddStore] does, for steps that need no more than
// to read, write and list its rows.
//
//	carts := processor.AddRows(t, state.KeyValue[string, Cart]("carts"))
//	items.Process("fill", func(pc *processor.Context[string, Cart], r processor.Record[string, Item]) error {
//		cart, _, err := carts.In(pc).Get(r.Key)
//		if err != nil {
//			return err
//		}
//		return carts.In(pc).Put(r.Key, cart.With(r.Value))
//	}, carts)
func AddRows[K, V any](t *Topology, h state.KV[K, V]) *RowStore[K, V] {
	return &RowStore[K, V]{AddStore(t, h)}
}

// In gives the rows of the task that a step runs in. The step must have been given the
// store.
func (s *RowStore[K, V]) In(pc Scope) Rows[K, V] {
	return Rows[K, V]{s.store.In(pc), pc.scope()}
}

// Plan is the definition, as the DSL packages of this module read it.
func (s *RowStore[K, V]) Plan() *plan.Store { return s.store.def }

// Rows are the rows that a task has of a [RowStore]. A value that was given to Put, or
// came from Get, is the store's: change a copy. Errors are those of the encoding and of the
// disk; a step returns them.
type Rows[K, V any] struct {
	store *state.KeyValueStore[K, V]
	env   plan.Env
}

// Get reads the value of key. ok is false if there is none.
func (r Rows[K, V]) Get(key K) (v V, ok bool, err error) {
	v, _, ok, err = r.store.Get(key)
	return v, ok, err
}

// Put sets the value of key.
func (r Rows[K, V]) Put(key K, v V) error { return r.store.Put(key, v, r.now()) }

// Delete removes key, if it is there.
func (r Rows[K, V]) Delete(key K) error { return r.store.Delete(key, r.now()) }

// All lists all rows, in the order of [state.KeyValueStore.Range]. Rows may be put and deleted
// meanwhile, which does not change the list.
func (r Rows[K, V]) All() *state.Scan[K, V] { return r.store.All(state.Forward) }

// Range lists the rows from a key to another one, both included, as All does; none is
// the beginning or the end.
func (r Rows[K, V]) Range(from, to opt.V[K]) *state.Scan[K, V] {
	return r.store.Range(from, to, state.Forward)
}

// now is the time that changes are written with.
func (r Rows[K, V]) now() int64 {
	if t := r.env.StreamTime(); t != plan.NoTime {
		return t
	}
	return r.env.WallTime()
}
