// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/dsl/windowspec"
)

// An ImportedRow is an encoded row from outside of the application.
type ImportedRow struct {
	Key, Value []byte // a nil Value deletes the row
	Start, End int64  // of a window or session
	Timestamp  int64
}

// An Importer is a store into which encoded rows can be put.
type Importer interface {
	Readable
	// CheckImport returns an error if Import, or the commit after it, would fail for a row. It is safe for concurrent use.
	CheckImport(r *ImportedRow) error
	// Import puts rows, and returns how many it has skipped because they had expired. The store observes the times of the
	// rows only if the flag observe is set.
	Import(rows []ImportedRow, observe bool) (expired int, err error)
}

var _ = []Importer{(*KeyValueCore)(nil), (*WindowCore)(nil), (*SessionCore)(nil)}

// CheckImport implements [Importer].
func (s *KeyValueCore) CheckImport(r *ImportedRow) error {
	err := s.CheckRow(r.Key, r.Value)
	for _, x := range s.Indexes() {
		if err == nil && r.Value != nil {
			_, err = s.IndexKey(x, r.Key, r.Value)
		}
	}
	return err
}

// Import implements [Importer].
func (s *KeyValueCore) Import(rows []ImportedRow, _ bool) (int, error) {
	for _, r := range rows {
		v, err := s.importedValue(r.Value)
		if err != nil {
			return 0, err
		}
		e, err := s.cellForWrite(r.Key, nil)
		if err != nil {
			return 0, err
		}
		s.Set(e, v, r.Timestamp)
	}
	return 0, nil
}

// importedValue returns a pointer to the decoded value, or nil for nil.
func (s *core) importedValue(value []byte) (any, error) {
	if value == nil {
		return nil, nil
	}
	v := s.values.New()
	return v, s.failed(valueError(s.values.decode(v, value)))
}

// CheckImport implements [Importer].
func (s *WindowCore) CheckImport(r *ImportedRow) error {
	start := r.Start
	if windowspec.Time(s.options.Calendar).IsCalendar() {
		start, _ = s.options.Calendar.Bounds(start)
	} else if s.options.Advance > 0 {
		start -= start % s.options.Advance
	}
	if end := s.options.End(start); start != r.Start || end != r.End {
		return fmt.Errorf("the store has no window from %d to %d; it has one from %d to %d", r.Start, r.End, start, end)
	}
	return s.CheckRow(r.Key, r.Value)
}

// Import implements [Importer].
func (s *WindowCore) Import(rows []ImportedRow, observe bool) (int, error) {
	return s.importRows(rows, observe, func(r *ImportedRow) (bool, error) {
		if r.Value == nil {
			return s.delete(r.Key, nil, r.Start, r.Timestamp)
		}
		return s.put(r.Key, nil, r.Start, r.Timestamp)
	})
}

// CheckImport implements [Importer].
func (s *SessionCore) CheckImport(r *ImportedRow) error {
	if r.End < r.Start {
		return errors.New("the session ends before it starts")
	}
	return s.CheckRow(r.Key, r.Value)
}

// Import implements [Importer].
func (s *SessionCore) Import(rows []ImportedRow, observe bool) (int, error) {
	return s.importRows(rows, observe, func(r *ImportedRow) (bool, error) {
		return s.put(r.Key, nil, r.Start, r.End, r.Value != nil, r.Timestamp)
	})
}

// importRows calls put for each row, with the row's value in s.passed.
func (s *timedCore) importRows(rows []ImportedRow, observe bool, put func(*ImportedRow) (kept bool, _ error)) (expired int, _ error) {
	if !observe {
		defer s.LimitTime(s.clock.limit)
		s.LimitTime(func(int64) int64 { return NoTime })
	}
	for i := range rows {
		v, err := s.importedValue(rows[i].Value)
		if err != nil {
			return 0, err
		}
		if v != nil {
			s.values.Copy(s.values.slab.Pointer(s.passed), v)
		}
		if kept, err := put(&rows[i]); err != nil {
			return 0, err
		} else if !kept {
			expired++
		}
	}
	if s.clock.waiting != nil { // Release then finds the rows by a scan
		s.Released(s.clock.released)
	}
	return expired, nil
}
