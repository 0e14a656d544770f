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

// A lookup is a key that another instance is asked for.
type lookup struct {
	key        []byte
	partitions []int32 // in which it may be; only in a line of anyPartition
	answer
}

// A lookupLine names the lookups, or scans of one key, that can share a question.
type lookupLine struct {
	owner     string
	partition int32
}

// anyPartition is in the line of keys that are not in their own partition.
const anyPartition = -1

// keyBytesAtOnce keeps a question below maxQuestion.
const keyBytesAtOnce = maxQuestion / 8

// lookUp asks an instance for keys.
func (s *source) lookUp(ctx context.Context, line lookupLine, all []*lookup) error {
	size := 0
	for _, l := range all {
		size += len(l.key)
	}
	if half := len(all) / 2; size > keyBytesAtOnce && half > 0 {
		if err := s.lookUp(ctx, line, all[:half]); err != nil {
			return err
		}
		return s.lookUp(ctx, line, all[half:])
	}
	slices.SortFunc(all, func(a, b *lookup) int { return bytes.Compare(a.key, b.key) })
	q := s.question()
	for _, l := range all {
		q.Keys, q.Partitions = append(q.Keys, l.key), append(q.Partitions, l.partitions...)
	}
	if line.partition == anyPartition {
		slices.Sort(q.Partitions)
		q.Partitions = slices.Compact(q.Partitions)
		q.Span = statestore.Span{First: all[0].key, Last: all[len(all)-1].key} // an older version answers with all these rows
	} else {
		q.Partitions = []int32{line.partition}
	}
	rows, err := s.peers.ask(ctx, line.owner, q, nil)
	if err != nil {
		return err
	}
	if err := errors.Join(answerLookups(all, rows), rows.Close()); err != nil {
		return fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	return nil
}

// answerLookups gives each lookup the first row of its key. Both are in the order of the keys.
func answerLookups(all []*lookup, rows statestore.RawRows) error {
	for rows.Next() {
		for ; len(all) > 0 && bytes.Compare(all[0].key, rows.Place()) <= 0; all = all[1:] {
			if bytes.Equal(all[0].key, rows.Place()) {
				all[0].answer = answer{bytes.Clone(rows.Value()), rows.Timestamp(), true}
			}
		}
	}
	return rows.Err()
}

// found are the rows of some keys, each from the first task that has it.
type found struct {
	tasks []held
	keys  [][]byte // left
	err   error

	place []byte
	row   answer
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
