// SPDX-License-Identifier: Apache-2.0

package testdriver

import (
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/state"
)

// An Entry is a row of a store.
type Entry[K, V any] struct {
	Key       K
	Value     V
	Timestamp int64 // ms since the Unix epoch
}

// Get returns the value of a key from the first partition of the store that has it. The handle's types must match the
// store's.
func (d *Driver) Get[K, V any](h state.KV[K, V], key K) (value V, ok bool) {
	d.tb.Helper()
	for _, s := range storesOf[*statestore.KeyValueStore[K, V]](d, h.Name()) {
		var err error
		value, _, ok, err = s.Get(key)
		if d.check("read store "+h.Name(), err); ok {
			break
		}
	}
	return value, ok
}

// All returns the rows of a store, partition by partition, in the order of [state.KeyValueStore.Range].
func (d *Driver) All[K, V any](h state.KV[K, V]) (all []Entry[K, V]) {
	d.tb.Helper()
	for _, s := range storesOf[*statestore.KeyValueStore[K, V]](d, h.Name()) {
		sc := s.All(statestore.Forward)
		all = appendEntries(all, d, h.Name(), sc, func() Entry[K, V] {
			return Entry[K, V]{sc.Key(), sc.Value(), sc.Timestamp()}
		})
	}
	return all
}

// AsOf returns the version that a key of a versioned store had at a time, given in ms since the Unix epoch.
func (d *Driver) AsOf[K, V any](h state.Versioned[K, V], key K, at int64) (v state.Version[V], ok bool) {
	d.tb.Helper()
	latest, past := storesOf[*statestore.KeyValueStore[K, V]](d, h.Latest().Name()), d.cores(statestore.DefinitionOf(h).Past(nil).Name())
	for i := 0; i < min(len(latest), len(past)) && !ok; i++ {
		var err error
		var found statestore.Version[V]
		found, ok, err = statestore.VersionsIn[K, V](statestore.CoreOf(latest[i]), past[i], nil).GetAsOf(key, at)
		v = state.Version[V](found)
		d.check("read store "+h.Name(), err)
	}
	return v, ok
}

// A WindowEntry is a row of a window or session store.
type WindowEntry[K, V any] struct {
	Key        K
	Start, End int64 // ms since the Unix epoch; End is exclusive in a window, inclusive in a session
	Value      V
	Timestamp  int64
}

// AllWindows returns the rows of a window store, partition by partition, in the order of the store's All method.
func (d *Driver) AllWindows[K, V any](h state.Windows[K, V]) (all []WindowEntry[K, V]) {
	d.tb.Helper()
	for _, s := range storesOf[*statestore.WindowStore[K, V]](d, h.Name()) {
		d.check("scan store "+h.Name(), s.EachWindow(func(key K, start int64, v V, timestamp int64) error {
			all = append(all, WindowEntry[K, V]{key, start, s.Options().End(start), v, timestamp})
			return nil
		}))
	}
	return all
}

// AllSessions returns the rows of a session store, partition by partition, in the order of the store's All method.
func (d *Driver) AllSessions[K, V any](h state.Sessions[K, V]) (all []WindowEntry[K, V]) {
	d.tb.Helper()
	for _, s := range storesOf[*statestore.SessionStore[K, V]](d, h.Name()) {
		sc := s.All(statestore.Forward)
		all = appendEntries(all, d, h.Name(), sc, func() WindowEntry[K, V] {
			return WindowEntry[K, V]{sc.Key(), sc.Start(), sc.End(), sc.Value(), sc.Timestamp()}
		})
	}
	return all
}

// storesOf returns the partitions of a store. It ends the test if there is no such store, or if it is of another type.
func storesOf[S statestore.Store](d *Driver, name string) (stores []S) {
	d.tb.Helper()
	for _, core := range d.cores(name) {
		s, ok := statestore.As[S](core)
		if !ok {
			d.tb.Fatalf("store %q does not have the handle's types", name)
			return nil
		}
		stores = append(stores, s)
	}
	return stores
}

// cores returns the partitions of a store. It ends the test if there is no such store.
func (d *Driver) cores(name string) (cores []statestore.Core) {
	d.tb.Helper()
	d.check("pause", d.pause())
	for _, t := range d.tasks {
		if core := t.Store(name); core != nil {
			cores = append(cores, core)
		}
	}
	if cores == nil {
		d.tb.Fatalf("the topology has no store %q", name)
	}
	return cores
}

// appendEntries reads a scan to its end, and appends to all what the function entry returns for each row.
func appendEntries[E any](all []E, d *Driver, store string, sc scan, entry func() E) []E {
	d.tb.Helper()
	for sc.Next() {
		all = append(all, entry())
	}
	d.check("scan store "+store, sc.Err())
	d.check("scan store "+store, sc.Close())
	return all
}

// scan is the common part of the scans of all kinds of store.
type scan interface {
	Next() bool
	Err() error
	Close() error
}

// global returns the store of a global table by name, or nil if there is none.
func (d *Driver) global(name string) statestore.Core {
	for _, t := range d.tasks {
		if s := t.Store(name); s != nil {
			return s
		}
	}
	return nil
}
