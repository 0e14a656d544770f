// SPDX-License-Identifier: Apache-2.0

package processor

import (
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/state"
)

// A RowStore is a key-value store for custom operators: a map that survives restarts.
type RowStore[K, V any] struct {
	definition
	store *Store[*state.KeyValueStore[K, V]]
}

// AddRows adds the store h to t. It is a simpler form of [AddStore], for operators that only get, put and list rows.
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
	store := AddStore(t, h)
	return &RowStore[K, V]{store.definition, store}
}

// In returns the rows of the operator's current task. The store must have been passed to the operator.
func (s *RowStore[K, V]) In(pc Scope) Rows[K, V] {
	return Rows[K, V]{s.store.In(pc), pc.scope()}
}

// Rows are one task's rows of a [RowStore]. The store owns the values that are passed to Put or returned by Get, so
// change only a copy. Errors come from the serde or the disk, and the operator should return them.
type Rows[K, V any] struct {
	store *state.KeyValueStore[K, V]
	env   plan.Env
}

// Get returns the value of key. ok is false if there is none.
func (r Rows[K, V]) Get(key K) (v V, ok bool, err error) {
	v, _, ok, err = r.store.Get(key)
	return v, ok, err
}

// Put sets the value of key.
func (r Rows[K, V]) Put(key K, v V) error { return r.store.Put(key, v, r.now()) }

// Delete removes key, if it exists.
func (r Rows[K, V]) Delete(key K) error { return r.store.Delete(key, r.now()) }

// All lists all rows, in the order of [state.KeyValueStore.Range]. Rows may be put and deleted during the scan, which
// does not see those changes.
func (r Rows[K, V]) All() *state.Scan[K, V] { return r.store.All(state.Forward) }

// Range is like All, but lists only the keys in [from, to]. An absent bound leaves that end open.
func (r Rows[K, V]) Range(from, to opt.V[K]) *state.Scan[K, V] {
	return r.store.Range(from, to, state.Forward)
}

// now returns the timestamp for a write.
func (r Rows[K, V]) now() int64 {
	if t := r.env.StreamTime(); t != plan.NoTime {
		return t
	}
	return r.env.WallTime()
}
