// SPDX-License-Identifier: Apache-2.0

package statestore_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/serde"
)

// numbered returns keys of 1 to 40 bytes: within an entry, and outside of it.
func numbered(n int) string { return fmt.Sprint(n, strings.Repeat("-", n%35)) }

func TestDroppedKeysLeaveTheCacheAndTheOthersStay(t *testing.T) {
	const perCommit, stays = 3000, 100
	s := statestore.OpenKeyValue("s", serde.String, serde.Int, bases(t), statestore.Options{})
	bookmarks, most := map[int]statestore.Bookmark{}, int64(0)
	for round := range 20 {
		for n := round * perCommit; n < (round+1)*perCommit; n++ {
			c, err := s.Cell(numbered(n))
			noError(t, err)
			if s.Set(c, n, 0); n%stays == 1 {
				bookmarks[n] = s.Bookmark(c)
			} else {
				s.Drop(c, 0)
			}
		}
		before := s.All(statestore.Forward)
		commit(t, s, int64(round))
		seen := 0
		for key, n := range before.Seq() {
			if seen++; key != numbered(n) {
				t.Fatalf("a scan from before the commit has %q with %d", key, n)
			}
		}
		if noError(t, before.Err()); seen != len(bookmarks) {
			t.Fatalf("a scan has %d rows, want %d", seen, len(bookmarks))
		}
		for n, b := range bookmarks {
			if c := s.Bookmarked(b); c != nil && c.Value != n {
				t.Fatalf("the bookmark of %d leads to %d", n, c.Value)
			}
			c, err := s.Cell(numbered(n))
			if noError(t, err); c.Value != n {
				t.Fatalf("key %d has %d", n, c.Value)
			}
		}
		_, cached := s.Bytes()
		most = max(most, cached)
	}
	if most > 2*perCommit*120 {
		t.Errorf("the cache took %d bytes for %d rows", most, len(bookmarks))
	}
}

func TestExpiredWindowsLeaveTheCache(t *testing.T) {
	const minute, keys = 60_000, 3000
	s := statestore.OpenWindow("s", serde.String, serde.Int, statestore.WindowOptions{Retention: minute}, bases(t), statestore.Options{})
	for round := range int64(20) {
		for n := range keys {
			_, err := s.Put(numbered(n), round*minute, n, 0)
			noError(t, err)
		}
		commit(t, s, round)
		for n := range keys {
			v, _, ok, err := s.Get(numbered(n), round*minute)
			if noError(t, err); !ok || v != n {
				t.Fatalf("window %d of key %d has %d, %t", round, n, v, ok)
			}
		}
	}
	if _, cached := s.Bytes(); cached > 4*keys*130 {
		t.Errorf("the cache takes %d bytes for %d open windows", cached, keys)
	}
}

func TestKeysThatNeverComeAgainLeaveTheKeyCache(t *testing.T) {
	const live, perCommit = 3000, 1000
	b := &countedBase{BackingStore: bases(t)}
	s := statestore.OpenWindow("s", serde.String, serde.Int, statestore.WindowOptions{Size: 10, Retention: live, Duplicates: true}, b, statestore.Options{})
	s.Observe(0)
	began := b.reads
	for n := range 20 * live {
		_, err := s.Put(numbered(n), int64(n), n, 0)
		if noError(t, err); n%perCommit != 0 {
			continue
		}
		commit(t, s, int64(n))
		for old := max(n-live-10, 0); old <= n; old++ {
			rows, err := s.AppendRows(nil, numbered(old), 0, int64(n))
			if noError(t, err); (len(rows) == 1 && rows[0].Value == old) != (old > n-live) {
				t.Fatalf("at %d key %d has %v", n, old, rows)
			}
		}
	}
	if _, cached := s.Bytes(); cached > 3*live*200 || b.reads != began {
		t.Errorf("%d rows take %d bytes, after %d reads of the base", live, cached, b.reads-began)
	}
}

func TestRowsThatOnlyQueriesNeedLeaveTheKeyCache(t *testing.T) {
	const needed, rows = 1000, 60_000
	for _, keys := range []int{10, rows} { // they come again and again, or once
		b := &countedBase{BackingStore: bases(t)}
		s := statestore.OpenWindow("s", serde.String, serde.Int, statestore.WindowOptions{Needed: needed, Listed: true}, b, statestore.Options{ApplyBytes: 1})
		s.Observe(0)
		for n := range rows {
			key := numbered(n % keys)
			found, err := s.AppendRows(nil, key, int64(n-needed), int64(n))
			if noError(t, err); len(found) != min(n, needed)/keys {
				t.Fatalf("at %d key %s has %d rows", n, key, len(found))
			}
			_, err = s.Put(key, int64(n), n, 0)
			if noError(t, err); n%500 == 0 {
				commit(t, s, int64(n))
			}
		}
		if _, cached := s.Bytes(); cached > 1<<20 || s.Misses().Single > 0 {
			t.Errorf("%d keys take %d bytes, after %+v", keys, cached, s.Misses())
		}
		if all, err := s.AppendRows(nil, numbered(0), 0, rows); err != nil || len(all) != rows/keys {
			t.Errorf("the first of %d keys has %d rows: %v", keys, len(all), err)
		}
	}
}
