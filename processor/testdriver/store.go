// SPDX-License-Identifier: Apache-2.0

package testdriver

import (
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/state"
)

// An Entry is a row of a store.
type Entry[K, V any] struct {
	Key       K
	Value     V
	Timestamp int64 // ms since the Unix epoch
}

// Get reads a key of a store. The handle's types must be the store's.
func (d *Driver) Get[K, V any](h state.KV[K, V], key K) (value V, ok bool) {
	d.tb.Helper()
	if s, found := storeOf[*state.KeyValueStore[K, V]](d, h.Name()); found {
		var err error
		value, _, ok, err = s.Get(key)
		d.check("read store "+h.Name(), err)
	}
	return value, ok
}

// All returns the rows of a store in the order of [state.KeyValueStore.Range].
func (d *Driver) All[K, V any](h state.KV[K, V]) []Entry[K, V] {
	d.tb.Helper()
	s, ok := storeOf[*state.KeyValueStore[K, V]](d, h.Name())
	if !ok {
		return nil
	}
	sc := s.All(state.Forward)
	return entries(d, h.Name(), sc, func() Entry[K, V] {
		return Entry[K, V]{sc.Key(), sc.Value(), sc.Timestamp()}
	})
}

// AsOf reads what a key of a versioned store had at a time, in ms since the Unix epoch.
func (d *Driver) AsOf[K, V any](h state.Versioned[K, V], key K, at int64) (v state.Version[V], ok bool) {
	d.tb.Helper()
	latest, found := storeOf[*state.KeyValueStore[K, V]](d, h.Latest().Name())
	past, both := storeOf[state.Store](d, h.Past().Name())
	if found && both {
		var err error
		v, ok, err = state.VersionsIn(latest, past, nil).GetAsOf(key, at)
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

// AllWindows returns the rows of a window store, in the order of its All.
func (d *Driver) AllWindows[K, V any](h state.Windows[K, V]) []WindowEntry[K, V] {
	d.tb.Helper()
	s, ok := storeOf[*state.WindowStore[K, V]](d, h.Name())
	if !ok {
		return nil
	}
	sc := s.All(state.Forward)
	return entries(d, h.Name(), sc, func() WindowEntry[K, V] {
		return WindowEntry[K, V]{sc.Key(), sc.Start(), s.Options().End(sc.Start()), sc.Value(), sc.Timestamp()}
	})
}

// AllSessions returns the rows of a session store, in the order of its All.
func (d *Driver) AllSessions[K, V any](h state.Sessions[K, V]) []WindowEntry[K, V] {
	d.tb.Helper()
	s, ok := storeOf[*state.SessionStore[K, V]](d, h.Name())
	if !ok {
		return nil
	}
	sc := s.All(state.Forward)
	return entries(d, h.Name(), sc, func() WindowEntry[K, V] {
		return WindowEntry[K, V]{sc.Key(), sc.Start(), sc.End(), sc.Value(), sc.Timestamp()}
	})
}

// storeOf returns an open store by name. It ends the test if the store is of another type.
func storeOf[S state.Store](d *Driver, name string) (S, bool) {
	d.tb.Helper()
	s, ok := plan.Unwrapped(d.find(name)).(S)
	if !ok {
		d.tb.Fatalf("store %q is not of the handle's types", name)
	}
	return s, ok
}

// entries reads a scan to its end. entry returns the current entry.
func entries[E any](d *Driver, store string, sc scan, entry func() E) []E {
	d.tb.Helper()
	var all []E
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

// find returns an open store by name. It ends the test if there is none.
func (d *Driver) find(name string) state.Store {
	d.tb.Helper()
	if s := d.lookUp(name); s != nil {
		return s
	}
	d.tb.Fatalf("the topology has no store %q", name)
	return nil
}

// lookUp returns an open store by name, or nil if there is none.
func (d *Driver) lookUp(name string) state.Store {
	for _, t := range d.tasks {
		if s := t.Store(name); s != nil {
			return s
		}
	}
	return nil
}
