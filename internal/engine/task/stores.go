// SPDX-License-Identifier: Apache-2.0

package task

import (
	"github.com/millrace/millrace/internal/statestore"
)

// Stores returns the stores, in graph order.
func (t *Task) Stores() []statestore.Core { return t.stores }

// Store returns a store by name, or nil if the task has no such store.
func (t *Task) Store(name string) statestore.Core { return t.byName[name] }

// DirtyBytes returns the memory used by uncommitted changes.
func (t *Task) DirtyBytes() int64 {
	var sum int64
	for _, s := range t.stores {
		dirty, _ := s.Bytes()
		sum += dirty - s.Lagging()
	}
	return sum
}

// StateBytes returns the memory used by changes that are not yet in the backing stores, and by read caches.
func (t *Task) StateBytes() (dirty, cached int64) {
	for _, s := range t.stores {
		d, c := s.Bytes()
		dirty, cached = dirty+d, cached+c
	}
	return dirty, cached
}

// timedStores lists the stores whose rows expire.
func timedStores(stores []statestore.Core) []statestore.Timed {
	var list []statestore.Timed
	for _, s := range stores {
		if s, ok := s.(statestore.Timed); ok {
			list = append(list, s)
		}
	}
	return list
}
