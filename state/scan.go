// SPDX-License-Identifier: Apache-2.0

package state

import (
	"iter"

	"github.com/millrace/millrace/internal/statestore"
)

// An Order is the direction of a scan.
type Order bool

// The directions of a scan.
const (
	Forward  Order = false // ascending
	Backward Order = true  // descending
)

// A Scan iterates over a snapshot of the rows of a [KeyValueStore]. Like the store, use it only from the operator's functions.
// Close it, unless you read it to its end: an open scan keeps a store on disk from closing.
//
//	sc := store.All(state.Forward)
//	defer sc.Close()
//	for sc.Next() {
//		use(sc.Key(), sc.Value())
//	}
//	return sc.Err()
type Scan[K, V any] statestore.Scan[K, V]

// Next advances to the next row. It returns false at the end or after an error, and then closes the scan.
func (s *Scan[K, V]) Next() bool { return (*statestore.Scan[K, V])(s).Next() }

// Key returns the key of the current row.
func (s *Scan[K, V]) Key() K { return (*statestore.Scan[K, V])(s).Key() }

// Value returns the value of the current row.
func (s *Scan[K, V]) Value() V { return (*statestore.Scan[K, V])(s).Value() }

// Timestamp returns the timestamp of the current value.
func (s *Scan[K, V]) Timestamp() int64 { return (*statestore.Scan[K, V])(s).Timestamp() }

// Err returns the error that ended the scan early, or nil.
func (s *Scan[K, V]) Err() error { return (*statestore.Scan[K, V])(s).Err() }

// Close frees the resources of the scan. It may be called more than once.
func (s *Scan[K, V]) Close() error { return (*statestore.Scan[K, V])(s).Close() }

// Seq returns the rows for a range loop, and closes the scan when the loop ends. Check Err afterwards.
func (s *Scan[K, V]) Seq() iter.Seq2[K, V] {
	return (*statestore.Scan[K, V])(s).Seq()
}

// A WindowScan iterates over a snapshot of the rows of a [WindowStore]. Use it like a [Scan].
type WindowScan[K, V any] statestore.WindowScan[K, V]

// Next advances to the next row. It returns false at the end or after an error, and then closes the scan.
func (s *WindowScan[K, V]) Next() bool { return (*statestore.WindowScan[K, V])(s).Next() }

// Key returns the key of the current row.
func (s *WindowScan[K, V]) Key() K { return (*statestore.WindowScan[K, V])(s).Key() }

// Value returns the value of the current row.
func (s *WindowScan[K, V]) Value() V { return (*statestore.WindowScan[K, V])(s).Value() }

// Start returns the start of the window of the current row.
func (s *WindowScan[K, V]) Start() int64 { return (*statestore.WindowScan[K, V])(s).Start() }

// Timestamp returns the timestamp of the current value.
func (s *WindowScan[K, V]) Timestamp() int64 { return (*statestore.WindowScan[K, V])(s).Timestamp() }

// Err returns the error that ended the scan early, or nil.
func (s *WindowScan[K, V]) Err() error { return (*statestore.WindowScan[K, V])(s).Err() }

// Close frees the resources of the scan. It may be called more than once.
func (s *WindowScan[K, V]) Close() error { return (*statestore.WindowScan[K, V])(s).Close() }

// A SessionScan iterates over a snapshot of the sessions of a [SessionStore]. Use it like a [Scan].
type SessionScan[K, V any] statestore.SessionScan[K, V]

// Next advances to the next session. It returns false at the end or after an error, and then closes the scan.
func (s *SessionScan[K, V]) Next() bool { return (*statestore.SessionScan[K, V])(s).Next() }

// Key returns the key of the current session.
func (s *SessionScan[K, V]) Key() K { return (*statestore.SessionScan[K, V])(s).Key() }

// Value returns the value of the current session.
func (s *SessionScan[K, V]) Value() V { return (*statestore.SessionScan[K, V])(s).Value() }

// Start returns the start of the current session.
func (s *SessionScan[K, V]) Start() int64 { return (*statestore.SessionScan[K, V])(s).Start() }

// End returns the end of the current session, which is inclusive.
func (s *SessionScan[K, V]) End() int64 { return (*statestore.SessionScan[K, V])(s).End() }

// Timestamp returns the timestamp of the current value.
func (s *SessionScan[K, V]) Timestamp() int64 { return (*statestore.SessionScan[K, V])(s).Timestamp() }

// Err returns the error that ended the scan early, or nil.
func (s *SessionScan[K, V]) Err() error { return (*statestore.SessionScan[K, V])(s).Err() }

// Close frees the resources of the scan. It may be called more than once.
func (s *SessionScan[K, V]) Close() error { return (*statestore.SessionScan[K, V])(s).Close() }
