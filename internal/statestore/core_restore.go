// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"encoding/binary"
	"fmt"
)

// A restore collects changelog records in a [fold], which keeps the last record of each key. Whenever the fold is
// large, it is written to the backing store in one bulk load.

// Restore implements [Core].
func (s *core) Restore(recs []Change, h Header) error {
	if s.fold == nil {
		s.fold = &fold{}
		s.share.Restoring(true)
	}
	for _, c := range recs {
		if err := s.foldChange(c); err != nil {
			return s.failed(fmt.Errorf("restore: %w", err))
		}
	}
	s.header, s.headerPending = h, true
	s.memory()
	limit := s.opt.Budget.RestoreLimit(s.opt.RestoreBytes)
	if s.standby != nil {
		defer s.memory()
		return s.boundStandby(limit)
	}
	if s.fold.size() < limit {
		return nil
	}
	if s.fold.sort(); s.fold.size() < limit/2 {
		return nil // most records replaced earlier ones, so the fold is small again
	}
	return s.loadFold()
}

// foldChange adds a changelog record to the fold. It converts the record's key to the key in the backing store.
func (s *core) foldChange(c Change) error {
	if s.clock != nil && bytes.Equal(c.Key, marksRecord) {
		if len(c.Value) != marksLen {
			return fmt.Errorf("observed time of %d bytes: %w", len(c.Value), ErrDamaged)
		}
		s.fold.marks = append(binary.BigEndian.AppendUint64(s.fold.marks[:0], uint64(c.Timestamp)), c.Value...)
		return nil
	}
	if s.layout != nil {
		key, err := s.layout.FromChangelog(s.keyBuf, c.Key)
		if err != nil {
			return fmt.Errorf("key %x: %w: %w", c.Key, ErrDamaged, err)
		}
		s.keyBuf, c.Key = key, key
		if s.clock != nil {
			s.clock.restored.noteRestored(s.clock.rows.Time(key), s.clock.rows.Seq(key))
		}
	}
	s.fold.add(c)
	return nil
}

// Restored implements [Core].
func (s *core) Restored() error {
	if s.fold == nil {
		return nil
	}
	l, err := s.takeFold()
	if err != nil {
		return err
	}
	s.fold, s.standby, s.laggingBytes = nil, nil, 0
	s.share.Restoring(false)
	if err := s.addRestored(l); err != nil {
		return err
	}
	s.memory()
	if s.clock != nil {
		s.clock.loaded, s.clock.restored = false, noMarks
	}
	return nil
}

// endFold ends an interrupted restore. It writes the fold together with the header that covers it, because the next
// restore begins at that header's position.
func (s *core) endFold() error {
	if s.fold == nil {
		return nil
	}
	defer func() { s.fold, s.standby, s.laggingBytes, s.headerPending = nil, nil, 0, false }()
	return s.applyFold()
}

// applyFold writes the records restored so far to the backing store. The restore may continue.
func (s *core) applyFold() error {
	if s.fold == nil || !s.headerPending {
		return nil
	}
	if s.standby != nil {
		if err := s.compactStandby(); err != nil {
			return err
		}
	}
	return s.loadFold()
}

// foldMarks recomputes the store's time metadata (see [marks]) from the restored rows, and puts it into the fold. The
// changelog's own metadata may be outdated after a crash, and a changelog of Kafka Streams has none.
func (s *core) foldMarks() error {
	if s.clock == nil {
		return nil
	}
	var m marks
	seen := s.clock.restored
	var err error
	if s.fold.marks != nil {
		m, err = parseMarks(s.fold.marks)
	} else {
		m, err = s.readMarks(nil)
	}
	if err != nil {
		return fmt.Errorf("restore store %s: %w", s.name, err)
	}
	was := m
	m.reach = max(m.reach, seen.reach)
	if m.observed == NoTime {
		m.seq = max(m.seq, seen.seq)
	}
	if m != was {
		s.fold.marks = m.append(nil)
	}
	return nil
}

// takeFold returns the restored records as a write buffer, and empties the fold.
func (s *core) takeFold() (*WriteBuffer, error) {
	if err := s.foldMarks(); err != nil {
		return nil, err
	}
	l := s.fold.buffer()
	if s.indexed != nil {
		if err := s.indexed.deriveKeys(l); err != nil {
			s.fold.rows.records = l.records // or Close would store a header without its rows
			return nil, fmt.Errorf("restore store %s: %w", s.name, err)
		}
	}
	return l, nil
}

// loadFold writes the fold to the backing store.
func (s *core) loadFold() error {
	l, err := s.takeFold()
	if err != nil {
		return err
	}
	s.forgetKeys()
	if err = load(s.base, l, s.header); err != nil {
		s.headerPending = false // the rows are lost, so their header must not be written later
	}
	if err == nil && s.standby != nil && s.clock != nil {
		err = s.applyAndPrune(nil, s.header, s.standbyClock().keepFrom(s.standby.observed))
	}
	if err != nil {
		return fmt.Errorf("restore store %s: %w", s.name, err)
	}
	s.headerPending = false
	return nil
}
