// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"iter"

	"github.com/millrace/millrace/internal/statestore/slab"
)

// A keyScan is the common part of the scans of all kinds of store.
type keyScan[K, V any] struct {
	rows  *rowScan
	store *core
	key   K
	value V
}

// take decodes the key of the row that the scan has moved to.
func (sc *keyScan[K, V]) take(key []byte) bool {
	sc.value = *slab.As[V](sc.rows.value)
	err := sc.store.DecodeKey(&sc.key, key)
	sc.rows.fail(err)
	return err == nil
}

// Key returns the key of the entry.
func (sc *keyScan[K, V]) Key() K { return sc.key }

// Value returns the value of the entry.
func (sc *keyScan[K, V]) Value() V { return sc.value }

// Timestamp returns the timestamp of the value, in ms since the Unix epoch.
func (sc *keyScan[K, V]) Timestamp() int64 { return sc.rows.timestamp }

// Err returns the error that ended the scan early, if any.
func (sc *keyScan[K, V]) Err() error { return sc.rows.err }

// Close frees the scan's resources. A second call does nothing.
func (sc *keyScan[K, V]) Close() error { return sc.rows.close() }

// A Scan reads entries of a store in the order of [KeyValueStore.Range]. It belongs to one goroutine.
//
//	sc := store.All(state.Forward)
//	defer sc.Close()
//	for sc.Next() {
//		use(sc.Key(), sc.Value())
//	}
//	return sc.Err()
type Scan[K, V any] struct{ keyScan[K, V] }

// Next moves to the next entry. It returns false at the end or after an error, which Err returns; the
// scan has then freed its resources.
func (sc *Scan[K, V]) Next() bool { return sc.rows.nextByKey() && sc.take(sc.rows.key) }

// Seq returns the rows for a range loop, and closes the scan when the loop ends. Check Err afterwards.
func (sc *Scan[K, V]) Seq() iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		defer sc.Close()
		for sc.Next() && yield(sc.key, sc.value) {
		}
	}
}

// timedScan is the common part of the scans of windows and sessions.
type timedScan struct {
	store      *timedCore
	time, rest int64 // the row's window start or session end, and its tiebreaker: see [rowLayout]
	started    bool
}

// next advances the given scan, and returns the encoded key of the new row. The second result is true if the previous
// row had the same key.
func (t *timedScan) next(rows *rowScan) (key []byte, same, ok bool) {
	if r := rows.nextCached(); r != nil {
		t.time, t.rest, same, t.started = r.time, r.rest, t.started, true
		return rows.key, same, true
	}
	if !rows.next() {
		return nil, false, false
	}
	var err error
	key, t.time, t.rest, err = t.store.parseRow(nil, rows.key)
	rows.fail(err)
	return key, false, err == nil
}

// nextTimed is Next for windows and sessions.
func nextTimed[K, V any](sc *keyScan[K, V], t *timedScan) bool {
	key, same, ok := t.next(sc.rows)
	if same {
		sc.value = *slab.As[V](sc.rows.value)
		return true
	}
	return ok && sc.take(key)
}

// A WindowScan reads rows of a window store. It belongs to one goroutine.
//
//	sc := store.Fetch(key, from, to, state.Forward)
//	defer sc.Close()
//	for sc.Next() {
//		use(sc.Start(), sc.Value())
//	}
//	return sc.Err()
type WindowScan[K, V any] struct {
	keyScan[K, V]
	at timedScan
}

// Next moves to the next row. It returns false at the end or after an error, which Err returns; the
// scan has then freed its resources.
func (sc *WindowScan[K, V]) Next() bool { return nextTimed(&sc.keyScan, &sc.at) }

// Start returns the start of the row's window, ms since the Unix epoch.
func (sc *WindowScan[K, V]) Start() int64 { return sc.at.time }

// A SessionScan reads sessions of a store. It belongs to one goroutine. Use it like a [WindowScan].
type SessionScan[K, V any] struct {
	keyScan[K, V]
	at timedScan
}

// Next moves to the next session. It returns false at the end or after an error, which Err returns; the
// scan has then freed its resources.
func (sc *SessionScan[K, V]) Next() bool { return nextTimed(&sc.keyScan, &sc.at) }

// Start returns the session's first ms since the Unix epoch.
func (sc *SessionScan[K, V]) Start() int64 { return sc.at.rest }

// End returns the session's last ms since the Unix epoch, which is part of the session.
func (sc *SessionScan[K, V]) End() int64 { return sc.at.time }
