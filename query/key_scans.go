// SPDX-License-Identifier: Apache-2.0

package query

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/statestore"
)

// A keyScan is a scan of one key's windows or sessions on another instance. The scans of several callers share one
// request.
//
// The response has one row for each scan that succeeded. That row's timestamp is the scan's index in the request, and
// its value holds the scan's result in the format of wire.go. The response omits a scan if the result was too long, if
// the scan failed, or if the other instance runs an older version. Such a scan is repeated in a request of its own.
type keyScan struct {
	Partitions []int32
	Key        []byte
	From, To   int64
	Order      statestore.Order
	Limit      int `json:",omitempty"` // as in a rowsRequest

	rows []byte // nil if the response has no row for this scan
}

const (
	maxSharedScan = 1 << 10  // limits a scan's key bytes plus its partition count, so that requests fit maxRequestBytes
	maxSharedRows = 16 << 10 // limits the bytes of a scan's result
)

// scanAt starts a scan on another instance.
func (s *source) scanAt(ctx context.Context, owner string, partitions []int32, w wanted, next changelogs) (statestore.RawRows, error) {
	if w.key != nil && len(w.key)+len(partitions) <= maxSharedScan {
		request := keyScan{Partitions: partitions, Key: w.key, From: w.span.From, To: w.span.To, Order: w.span.Order, Limit: w.limit}
		shared, err := s.scans.wait(ctx, s.scans.add(lookupQueue{owner, partitions[0]}, request))
		if err != nil {
			return nil, err
		}
		if shared.rows != nil {
			return rowsIn(shared.rows), nil
		}
	}
	q := s.newRequest()
	q.Partitions, q.Span, q.Limit, q.Watched = partitions, w.span, w.limit, next != nil
	return s.peers.rows(ctx, owner, q, next)
}

// scanKeys sends a batch of scans to an instance.
func (s *source) scanKeys(ctx context.Context, queue lookupQueue, all []*keyScan) error {
	q := s.newRequest()
	q.Scans = all
	resp, err := s.peers.rows(ctx, queue.owner, q, nil)
	if err != nil {
		return err
	}
	for resp.Next() {
		if i := resp.Timestamp(); i >= 0 && i < int64(len(all)) {
			all[i].rows = bytes.Clone(resp.Value())
		}
	}
	if err := errors.Join(resp.Err(), resp.Close()); err != nil {
		return fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	return nil
}

// scanned produces the response to a batch of scans, one row per scan.
type scanned struct {
	open  func(partitions []int32, span statestore.Span) (statestore.RawRows, error)
	scans []*keyScan
	next  int    // index of the next scan
	rows  []byte // the encoded rows of the current scan
}

func (s *scanned) Next() bool {
	for s.next < len(s.scans) {
		if s.next++; s.read(s.scans[s.next-1]) {
			return true
		}
	}
	return false
}

// read runs a scan into s.rows, and reports whether it succeeded.
func (s *scanned) read(k *keyScan) bool {
	if k == nil {
		return false
	}
	rows, err := s.open(k.Partitions, statestore.Span{First: k.Key, Last: k.Key, From: k.From, To: k.To, Order: k.Order})
	if err != nil {
		return false
	}
	defer rows.Close()
	rows = limited(rows, k.Limit)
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
