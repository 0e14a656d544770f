// SPDX-License-Identifier: Apache-2.0

package state

import (
	"math"

	"github.com/millrace/millrace/opt"
)

// Await tells the store that the row of key and start is new, so that Release finds it. It is for
// stores with UntilReleased. Cells stay valid.
func (s *WindowStore[K, V]) Await(key K, start int64) error {
	b, err := appendKey(s.c.keyBuf[:0], &s.keys.Serde, key)
	return s.await(start, b, err)
}

// Await tells the store that a new session of key begins at the time at, one that joins no other.
// Release finds it by that time, however long it grows. It is for stores with UntilReleased.
func (s *SessionStore[K, V]) Await(key K, at int64) error {
	b, err := appendKey(s.c.keyBuf[:0], &s.keys.Serde, key)
	return s.await(at, b, err)
}

// Release calls fn once for each row whose start is not after to, until fn fails. These rows may expire
// from then on. It is for stores with UntilReleased. fn must not change the store.
func (s *WindowStore[K, V]) Release(to int64, fn func(key K, start int64, v V, timestamp int64) error) error {
	k := s.c.clock
	if k.releaseIfNoneDue(to) {
		return nil
	}
	has := func(waitingRow) (bool, error) { return true, nil }
	give := func(r waitingRow) error {
		key, err := s.keys.Decode(r.key)
		if err != nil {
			return s.c.failed(err)
		}
		if row := s.onShelf(r); row != nil {
			return fn(key, r.time, row.value, row.timestamp)
		}
		c, err := s.Cell(key, r.time)
		if err != nil || !c.OK {
			return err
		}
		return fn(key, r.time, c.lend(), c.Timestamp)
	}
	return k.releaseAll(to, has, s.prepare, give, func(after int64) error {
		sc := s.FetchAll(after+1, math.MaxInt64, Forward)
		defer sc.Close() //nolint:errcheck // Err has told
		for sc.Next() {
			var err error
			if sc.Start() > to {
				err = s.Await(sc.Key(), sc.Start())
			} else {
				err = fn(sc.Key(), sc.Start(), sc.Value(), sc.Timestamp())
			}
			if err != nil {
				return err
			}
		}
		return sc.Err()
	})
}

// onShelf returns a row if the shelf has it, else nil.
func (s *WindowStore[K, V]) onShelf(r waitingRow) *heldRow[V] {
	if s.c.shelf == nil || s.options.Duplicates { // Cell refuses those
		return nil
	}
	if rows, _ := s.c.shelf.peekFrom(s.c.hash(r.key), r.key, r.time); len(rows) > 0 && rows[0].time == r.time {
		return &rows[0]
	}
	return nil
}

// prepare reads the places of up to warmKeys rows together, and those rows that only the base has.
func (s *WindowStore[K, V]) prepare(rows []waitingRow) {
	if s.c.shelf != nil {
		s.c.warmEnded(rows)
		return
	}
	read, _ := s.c.readTogether(len(rows), func(i int) { // the lookup of the row returns the error
		s.c.keyBuf = s.layout.Append(s.c.keyBuf[:0], rows[i].key, rows[i].time, 0)
	})
	s.c.misses.Batched += int64(read)
}

// Release is [WindowStore.Release] by the ends of sessions.
func (s *SessionStore[K, V]) Release(to int64, fn func(key K, start, end int64, v V, timestamp int64) error) error {
	k := s.c.clock
	if k.releaseIfNoneDue(to) {
		return nil
	}
	has := func(r waitingRow) (ended bool, err error) {
		s.ended, err = s.appendAt(s.ended[:0], r.key, r.time)
		for _, row := range s.ended {
			if row.End > r.time { // the session has grown
				k.waiting.add(row.End, r.key)
			} else {
				ended = true
			}
		}
		return ended, err
	}
	give := func(r waitingRow) error {
		key, err := s.keys.Decode(r.key)
		if err != nil {
			return s.c.failed(err)
		}
		if s.ended, err = s.appendAt(s.ended[:0], r.key, r.time); err != nil {
			return err
		}
		for _, row := range s.ended {
			if row.End > r.time {
				continue
			}
			if err := fn(key, row.Start, row.End, row.Value, row.Timestamp); err != nil {
				return err
			}
		}
		return nil
	}
	return k.releaseAll(to, has, s.c.warmEnded, give, func(after int64) error {
		sc := s.FindRange(opt.None[K](), opt.None[K](), after+1, math.MaxInt64, Forward)
		defer sc.Close() //nolint:errcheck // Err has told
		for sc.Next() {
			var err error
			if sc.End() > to {
				err = s.Await(sc.Key(), sc.End())
			} else {
				err = fn(sc.Key(), sc.Start(), sc.End(), sc.Value(), sc.Timestamp())
			}
			if err != nil {
				return err
			}
		}
		return sc.Err()
	})
}
