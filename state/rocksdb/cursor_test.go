// SPDX-License-Identifier: Apache-2.0

//go:build rocksdb && cgo

package rocksdb

import (
	"encoding/binary"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/linxGnu/grocksdb"

	"github.com/millrace/millrace/internal/statestore"
)

// scan returns up to so many keys, and the cursor that has read them.
func (l *loaded) scan(lower, upper []byte, o statestore.Order, most int) (keys []string, c *cursor) {
	it, err := l.Iterate(lower, upper, o)
	l.must(err)
	c = it.(*iterator).c
	for len(keys) < most && it.Next() {
		if keys = append(keys, string(it.Key())); string(it.Value()) != string(l.rows[string(it.Key())]) {
			l.t.Fatalf("key %x has a wrong value", it.Key())
		}
	}
	l.must(it.Close())
	return keys, c
}

func TestScansShareACursorAndKeepTheirOwnBounds(t *testing.T) {
	l, cursors, scans := newLoaded(t), map[*cursor]bool{}, 0
	for position := range int64(6) { // tables in two levels, the write buffer, and ranges that are removed
		l.load(position)
		from, to := []byte{0x7f, byte(position)}, []byte{0x7f, byte(position + 1)}
		var w statestore.Writes
		w.DeleteRange(from, to)
		l.must(l.Apply(&w, statestore.Header{}))
		maps.DeleteFunc(l.rows, func(key string, v []byte) bool { return v == nil || key >= string(from) && key < string(to) })
		all := slices.Sorted(maps.Keys(l.rows))
		for range 1000 {
			first := l.rnd.IntN(len(all))
			last := min(first+l.rnd.IntN(1<<l.rnd.IntN(8)), len(all)-1)
			lower, upper, o := []byte(all[first]), []byte(all[last]), statestore.Order(l.rnd.IntN(2) == 0)
			switch l.rnd.IntN(100) {
			case 0:
				first, lower = 0, nil
			case 1:
				last, upper = len(all), nil
			}
			want := slices.Clone(all[first:last])
			if o == statestore.Backward {
				slices.Reverse(want)
			}
			most := 1 << l.rnd.IntN(9)
			got, c := l.scan(lower, upper, o, most)
			if want = want[:min(most, len(want))]; !slices.Equal(got, want) {
				t.Fatalf("from %x to %x, backward %t: %x, want %x", lower, upper, o, got, want)
			}
			cursors[c], scans = true, scans+1
		}
	}
	if len(cursors) > scans/10 {
		t.Errorf("%d scans have made %d cursors", scans, len(cursors))
	}
}

func TestScansNeverSeeLessThanAnEarlierRead(t *testing.T) {
	l := newLoaded(t)
	var seen atomic.Uint64 // by a finished write, lookup or scan
	var ended atomic.Bool
	var readers sync.WaitGroup
	write := func(n uint64) {
		var w statestore.Writes
		w.Put([]byte("n"), binary.BigEndian.AppendUint64(nil, n))
		l.must(l.Apply(&w, statestore.Header{}))
		seen.Store(n)
	}
	write(0)
	for range 3 {
		readers.Go(func() {
			for !ended.Load() {
				least := seen.Load()
				if v, _, err := l.AppendGet(nil, []byte("n")); err == nil {
					least = max(least, binary.BigEndian.Uint64(v))
				}
				it, err := l.Iterate(nil, nil, statestore.Forward)
				if err != nil {
					t.Error(err)
					return
				}
				if !it.Next() || binary.BigEndian.Uint64(it.Value()) < least {
					t.Errorf("a scan lacks write %d", least)
					ended.Store(true)
				}
				it.Close()
			}
		})
	}
	for n := range uint64(20_000) {
		write(n + 1)
	}
	ended.Store(true)
	readers.Wait()
}

func TestAnIdleCursorGivesUpTablesThatWereCompacted(t *testing.T) {
	l := newLoaded(t)
	l.load(1)
	l.load(2)
	before, err := filepath.Glob(filepath.Join(l.db.dir, "*.sst"))
	l.must(err)
	l.scan(nil, nil, statestore.Forward, 1)
	l.db.r.CompactRangeCF(l.family, grocksdb.Range{})
	l.endSpare()
	after, err := filepath.Glob(filepath.Join(l.db.dir, "*.sst"))
	if l.must(err); len(before) != 2 || slices.Contains(after, before[1]) {
		t.Errorf("the tables were %v, and are %v", before, after)
	}
}
