// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"errors"
	"slices"

	"github.com/millrace/millrace/internal/encoding/keyorder"
)

// RawRows iterates over encoded rows. It is not safe for concurrent use, and must be closed unless Next has returned
// false.
type RawRows interface {
	// Next moves to the next row. It returns false at the end, or after an error.
	Next() bool
	// Place identifies the row: see [RawView]. Like Value, it is valid until Next.
	Place() []byte
	// Value is the encoded value.
	Value() []byte
	// Timestamp is the timestamp of the value, in ms since the Unix epoch.
	Timestamp() int64
	// Err returns the error that ended the iteration early, or nil.
	Err() error
	// Close frees the iterator's resources. A second call does nothing.
	Close() error
}

// Merge merges several iterators over parts of the span's rows. Each must be in the order of the span, and the result
// is in that order too.
func (s Span) Merge(parts ...RawRows) RawRows {
	return &mergedRows{order: s.Order, keys: s.Keys, parts: parts}
}

type mergedRows struct {
	order Order
	keys  keyorder.Order
	parts []RawRows // the unfinished parts
	at    int       // the part that has the current row
	begun bool
	err   error
}

func (m *mergedRows) Next() bool {
	if m.begun {
		m.move(m.at)
	} else {
		m.begun = true
		for i := range slices.Backward(m.parts) {
			m.move(i)
		}
	}
	if m.err != nil || len(m.parts) == 0 {
		return false
	}
	m.at = 0
	for i, p := range m.parts {
		if d := m.keys.Compare(p.Place(), m.parts[m.at].Place()); d < 0 == (m.order == Forward) && d != 0 {
			m.at = i
		}
	}
	return true
}

// move moves a part to its next row, or drops it at its end.
func (m *mergedRows) move(i int) {
	if i >= len(m.parts) || m.parts[i].Next() {
		return
	}
	if err := errors.Join(m.parts[i].Err(), m.parts[i].Close()); err != nil {
		m.err = errors.Join(err, m.Close())
		return
	}
	m.parts = slices.Delete(m.parts, i, i+1)
}

func (m *mergedRows) Place() []byte    { return m.parts[m.at].Place() }
func (m *mergedRows) Value() []byte    { return m.parts[m.at].Value() }
func (m *mergedRows) Timestamp() int64 { return m.parts[m.at].Timestamp() }
func (m *mergedRows) Err() error       { return m.err }

func (m *mergedRows) Close() error {
	err := closeAll(m.parts)
	m.parts = nil
	return err
}

func closeAll(parts []RawRows) error {
	var errs []error
	for _, p := range parts {
		errs = append(errs, p.Close())
	}
	return errors.Join(errs...)
}
