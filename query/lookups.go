// SPDX-License-Identifier: Apache-2.0

package query

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/statestore"
)

// A lookup is a key to look up on another instance.
type lookup struct {
	key        []byte
	partitions []int32 // the partitions to search; set only in an anyPartition queue
	lookupResult
}

// A lookupQueue identifies the lookups, or key scans, that can share a request.
type lookupQueue struct {
	owner     string
	partition int32
}

// anyPartition marks the queue for keys that were not found in the partition that their hash selects.
const anyPartition = -1

// keyBytesAtOnce limits the key bytes of a request, to keep it below maxRequestBytes.
const keyBytesAtOnce = maxRequestBytes / 8

// lookUp sends a batch of lookups to an instance.
func (s *source) lookUp(ctx context.Context, queue lookupQueue, all []*lookup) error {
	size := 0
	for _, l := range all {
		size += len(l.key)
	}
	if half := len(all) / 2; size > keyBytesAtOnce && half > 0 {
		if err := s.lookUp(ctx, queue, all[:half]); err != nil {
			return err
		}
		return s.lookUp(ctx, queue, all[half:])
	}
	slices.SortFunc(all, func(a, b *lookup) int { return bytes.Compare(a.key, b.key) })
	q := s.newRequest()
	for _, l := range all {
		q.Keys, q.Partitions = append(q.Keys, l.key), append(q.Partitions, l.partitions...)
	}
	if queue.partition == anyPartition {
		slices.Sort(q.Partitions)
		q.Partitions = slices.Compact(q.Partitions)
		// An older version ignores Keys and returns this whole range.
		q.Span = statestore.Span{First: all[0].key, Last: all[len(all)-1].key}
	} else {
		q.Partitions = []int32{queue.partition}
	}
	rows, err := s.peers.rows(ctx, queue.owner, q, nil)
	if err != nil {
		return err
	}
	if err := errors.Join(fillLookups(all, rows), rows.Close()); err != nil {
		return fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	return nil
}

// fillLookups sets the result of each lookup to the first row with its key. Both lookups and rows must be sorted by
// key.
func fillLookups(all []*lookup, rows statestore.RawRows) error {
	for rows.Next() {
		for ; len(all) > 0 && bytes.Compare(all[0].key, rows.Place()) <= 0; all = all[1:] {
			if bytes.Equal(all[0].key, rows.Place()) {
				all[0].lookupResult = lookupResult{bytes.Clone(rows.Value()), rows.Timestamp(), true}
			}
		}
	}
	return rows.Err()
}

// found iterates over the rows of some keys. Each row comes from the first task that has the key.
type found struct {
	tasks []localStore
	keys  [][]byte // not looked up yet
	err   error

	place []byte
	row   lookupResult
}

func (f *found) Next() bool {
	for len(f.keys) > 0 && f.err == nil {
		f.place, f.keys = f.keys[0], f.keys[1:]
		for _, h := range f.tasks {
			if f.row, f.err = h.get(f.place); f.err != nil || f.row.ok {
				return f.err == nil
			}
		}
	}
	return false
}

func (f *found) Place() []byte    { return f.place }
func (f *found) Value() []byte    { return f.row.value }
func (f *found) Timestamp() int64 { return f.row.timestamp }
func (f *found) Err() error       { return f.err }
func (f *found) Close() error     { return nil }
