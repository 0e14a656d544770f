// SPDX-License-Identifier: Apache-2.0

package query

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/statestore"
)

// A keyScan is a scan of one key's windows or sessions, which another instance is asked for. It shares a question with
// those of other callers.
//
// The answer has a row for each scan that went well. That row's timestamp is the scan's index, and its value is the scan's
// rows as they would be sent alone. A scan without such a row gets a question of its own: it was long or has failed, or
// the instance is of an older version.
type keyScan struct {
	Partitions []int32
	Key        []byte
	From, To   int64
	Order      statestore.Order

	rows []byte // nil: the answer has none
}

const (
	maxSharedScan = 1 << 10  // bytes of the key and number of partitions together; keeps a question below maxQuestion
	maxSharedRows = 16 << 10 // bytes of a scan's rows
)

// scanAt begins to read rows of another instance.
func (s *source) scanAt(ctx context.Context, owner string, partitions []int32, w wanted, next changelogs) (statestore.RawRows, error) {
	if w.key != nil && len(w.key)+len(partitions) <= maxSharedScan {
		wish := keyScan{Partitions: partitions, Key: w.key, From: w.span.From, To: w.span.To, Order: w.span.Order}
		shared, err := s.scans.wait(ctx, s.scans.add(lookupLine{owner, partitions[0]}, wish))
		if err != nil {
			return nil, err
		}
		if shared.rows != nil {
			return rowsIn(shared.rows), nil
		}
	}
	q := s.question()
	q.Partitions, q.Span, q.Watched = partitions, w.span, next != nil
	return s.peers.ask(ctx, owner, q, next)
}

// scanKeys asks an instance for some scans.
func (s *source) scanKeys(ctx context.Context, line lookupLine, all []*keyScan) error {
	q := s.question()
	q.Scans = all
	answer, err := s.peers.ask(ctx, line.owner, q, nil)
	if err != nil {
		return err
	}
	for answer.Next() {
		if i := answer.Timestamp(); i >= 0 && i < int64(len(all)) {
			all[i].rows = bytes.Clone(answer.Value())
		}
	}
	if err := errors.Join(answer.Err(), answer.Close()); err != nil {
		return fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	return nil
}

// scanned are the rows of an answer to some scans.
type scanned struct {
	open  func(partitions []int32, span statestore.Span) (statestore.RawRows, error)
	scans []*keyScan
	next  int    // index of the next scan
	rows  []byte // of the one before
}

func (s *scanned) Next() bool {
	for s.next < len(s.scans) {
		if s.next++; s.read(s.scans[s.next-1]) {
			return true
		}
	}
	return false
}

// read reports whether a scan has gone well.
func (s *scanned) read(k *keyScan) bool {
	if k == nil {
		return false
	}
	rows, err := s.open(k.Partitions, statestore.Span{First: k.Key, Last: k.Key, From: k.From, To: k.To, Order: k.Order})
	if err != nil {
		return false
	}
	defer rows.Close()
	for s.rows = s.rows[:0]; rows.Next(); {
		if s.rows = appendRow(s.rows, rows); len(s.rows) > maxSharedRows {
			return false
		}
	}
	s.rows = append(s.rows, 0)
	return rows.Err() == nil
}

func (s *scanned) Place() []byte    { return nil }
func (s *scanned) Value() []byte    { return s.rows }
func (s *scanned) Timestamp() int64 { return int64(s.next - 1) }
func (s *scanned) Err() error       { return nil }
func (s *scanned) Close() error     { return nil }
