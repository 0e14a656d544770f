// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sort"

	"github.com/millrace/millrace/internal/statestore/indexkey"
)

// ErrIndexBuilding means that an index does not have all rows yet.
var ErrIndexBuilding = errors.New("the index is being built")

// IndexKeys returns the range [lower, upper) of the index keys in a span of an index.
func (s Span) IndexKeys() (lower, upper []byte) {
	lower, last := s.First, s.Last
	if s.Prefix {
		last = s.First
	}
	if lower == nil {
		lower = []byte{indexkey.Valid}
	}
	if last == nil {
		last = []byte{indexkey.Valid}
	}
	return lower, successor(bytes.Clone(last))
}

// scanIndex is Scan for a span of an index.
func (v RawView) scanIndex(s Span) (RawRows, error) {
	position, err := v.stack.indexed.usable(s.Index)
	if err != nil {
		return nil, v.failed(err)
	}
	snap := &indexSnapshot{stack: v.stack, index: v.stack.indexed.indexes[position], position: position, order: s.Order}
	err = v.stack.openCommitted(snap.open, snap.close)
	if err == nil {
		err = snap.checkFailed()
	}
	if err != nil {
		return nil, v.failed(errors.Join(err, snap.close()))
	}
	lower, upper := s.IndexKeys()
	if bytes.Compare(lower, upper) >= 0 {
		return s.Merge(), v.failed(snap.close())
	}
	return s.Merge(append(snap.buffered(lower, upper), snap.stored(lower, upper))...), nil
}

// usable returns the position of the index with the given ID, if that index is whole. b may be nil.
func (b *indexedBase) usable(id string) (int, error) {
	state := &indexState{}
	if b != nil {
		state = b.state.Load()
	}
	switch i := slices.IndexFunc(state.Indexes, func(p indexProgress) bool { return p.ID == id }); {
	case i < 0:
		return 0, cmp.Or(state.unreadable, fmt.Errorf("this instance's version of the program has no index %s", id))
	case !state.Indexes[i].Whole:
		return 0, cmp.Or(state.stuck, ErrIndexBuilding)
	default:
		return i, nil
	}
}

// An indexSnapshot is an index and its rows as of one commit.
//
// The worker may write buffers to the backing store between the opening of the two iterators. That does no harm, because
// the snapshot has these buffers too, and ignores the stored entries of their rows.
type indexSnapshot struct {
	stack    *stack
	index    *Index
	position int // of the index among those of the store
	order    Order

	buffers       []*WriteBuffer
	entries, rows Iterator
	writes        int64 // indexedBase.writes before the iterators were opened
	failed        bool  // the backing store had entries with the key indexkey.Failed then
}

func (s *indexSnapshot) open(seen committedBuffers) (err error) {
	b := s.stack.indexed
	s.buffers, s.writes, s.failed = seen.buffers, b.writes.Load(), b.state.Load().Indexes[s.position].Failed > 0
	if s.entries, err = s.stack.base.IterateIndex(nil, nil, s.order); err != nil {
		return err
	}
	s.rows, err = s.stack.base.Iterate(nil, nil, Forward)
	return err
}

func (s *indexSnapshot) close() (err error) {
	for _, it := range []Iterator{s.entries, s.rows} {
		if it != nil {
			err = errors.Join(err, it.Close())
		}
	}
	s.entries, s.rows = nil, nil
	return err
}

// checkFailed returns an error if the index's function has panicked for a row. That row might belong to any result.
func (s *indexSnapshot) checkFailed() error {
	lower, upper := []byte{indexkey.Failed}, []byte{indexkey.Valid}
	sources := s.buffered(lower, upper)
	if s.failed {
		sources = append(sources, s.stored(lower, upper))
	}
	for _, rows := range sources {
		if rows.Next() {
			key := rows.Place()[1:]
			_, err := s.stack.indexed.keyOf(s.index, key, rows.Value())
			return cmp.Or(err, s.index.Mismatch(key))
		}
		if err := rows.Err(); err != nil {
			return err
		}
	}
	return nil
}

// stored returns the rows of the backing store with index keys in [lower, upper). The result of an earlier call becomes
// invalid.
func (s *indexSnapshot) stored(lower, upper []byte) RawRows {
	prefix := entryPrefix(s.index.Name)
	s.entries.Narrow(slices.Concat(prefix, lower), slices.Concat(prefix, upper))
	return &storedIndexRows{snapshot: s, prefix: len(prefix)}
}

// buffered returns the rows of the write buffers with index keys in [lower, upper), as one iterator for each buffer.
func (s *indexSnapshot) buffered(lower, upper []byte) (all []RawRows) {
	for i, l := range s.buffers {
		keys := l.indexKeys[s.position]
		order := keys.order()
		seek := func(key []byte) int {
			return sort.Search(len(order), func(n int) bool { return bytes.Compare(keys.at(order[n]), key) >= 0 })
		}
		if left := order[seek(lower):seek(upper)]; len(left) > 0 {
			all = append(all, &bufferedIndexRows{snapshot: s, buffer: l, newer: s.buffers[i+1:], left: left})
		}
	}
	return all
}

// replaced reports whether one of the buffers changes a row.
func (s *indexSnapshot) replaced(buffers []*WriteBuffer, key []byte) bool {
	_, _, found := inBuffers(buffers, s.stack.hash(key), key)
	return found
}

// An indexRow is the current row of an iterator over an index.
type indexRow struct{ place, body []byte }

func (r *indexRow) Place() []byte    { return r.place }
func (r *indexRow) Value() []byte    { return r.body[stampLen:] }
func (r *indexRow) Timestamp() int64 { return int64(binary.BigEndian.Uint64(r.body)) }

// bufferedIndexRows are the rows of one write buffer that no newer buffer changes.
type bufferedIndexRows struct {
	indexRow
	snapshot *indexSnapshot
	buffer   *WriteBuffer
	newer    []*WriteBuffer
	left     []uint32 // the positions of the unread records, in ascending order of their index keys
}

func (r *bufferedIndexRows) Next() bool {
	for n := len(r.left); n > 0; n-- {
		var at uint32
		if r.snapshot.order == Forward {
			at, r.left = r.left[0], r.left[1:]
		} else {
			at, r.left = r.left[n-1], r.left[:n-1]
		}
		if key := r.buffer.key(int(at)); !r.snapshot.replaced(r.newer, key) {
			r.place = append(append(r.place[:0], r.buffer.indexKeys[r.snapshot.position].at(at)...), key...)
			r.body, _ = r.buffer.body(int(at))
			return true
		}
	}
	return false
}

func (*bufferedIndexRows) Err() error   { return nil }
func (*bufferedIndexRows) Close() error { return nil }

// storedIndexRows are the rows of the backing store that no write buffer changes. Closing them closes the snapshot's
// iterators.
type storedIndexRows struct {
	indexRow
	snapshot *indexSnapshot
	prefix   int // the length of an entry's key before its index key
	buf      []byte
	err      error
}

func (r *storedIndexRows) Next() bool {
	s := r.snapshot
	for s.entries.Next() {
		r.place = s.entries.Key()[r.prefix:]
		_, key, ok := s.index.Type.Cut(r.place)
		if !ok {
			r.err = fmt.Errorf("entry %x of index %q: %w", r.place, s.index.Name, ErrDamaged)
			return false
		}
		if !s.replaced(s.buffers, key) {
			r.err = r.read(key)
			return r.err == nil
		}
	}
	r.err = s.entries.Err()
	return false
}

// read looks a row up as of the snapshot. The backing store's own lookup is faster than a seek, since it skips table files
// by their filters. But after a write, it may see a later commit.
func (r *storedIndexRows) read(key []byte) (err error) {
	s := r.snapshot
	var ok bool
	if r.buf, ok, err = s.stack.base.AppendGet(r.buf[:0], key); s.stack.indexed.writes.Load() != s.writes {
		s.rows.Narrow(key, append(slices.Clip(key), 0))
		if ok, err = s.rows.Next(), s.rows.Err(); ok {
			r.buf = append(r.buf[:0], s.rows.Value()...)
		}
	}
	switch r.body = r.buf; {
	case err == nil && !ok:
		return s.index.Mismatch(key)
	case err == nil && len(r.body) < stampLen:
		return fmt.Errorf("row %x: %w", key, ErrDamaged)
	}
	return err
}

func (r *storedIndexRows) Err() error   { return failedIn(r.snapshot.stack.name, r.err) }
func (r *storedIndexRows) Close() error { return r.snapshot.close() }
