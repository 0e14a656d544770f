// SPDX-License-Identifier: Apache-2.0

//go:build rocksdb && cgo

package rocksdb

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"

	"github.com/linxGnu/grocksdb"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/testkit"
)

// A loaded is a base that gets tables, beside its model.
type loaded struct {
	*base
	t       testing.TB
	rnd     *rand.Rand
	backend statestore.Backend
	rows    map[string][]byte // nil: removed
}

func newLoaded(t testing.TB) *loaded {
	l := &loaded{t: t, rnd: rand.New(rand.NewPCG(1, 2)), backend: statestore.BackendOf(At(t.TempDir())), rows: map[string][]byte{}}
	t.Cleanup(func() { l.must(l.backend.Close()) })
	l.open()
	return l
}

// inBothFormats runs a test with plain tables, and with those for loads beyond a memtable.
func inBothFormats(t *testing.T, test func(*testing.T, *loaded)) {
	t.Run("plain", func(t *testing.T) { test(t, newLoaded(t)) })
	t.Run("compressed", func(t *testing.T) {
		l := newLoaded(t)
		l.db.shared.memtable = 0
		test(t, l)
	})
}

func (l *loaded) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

func (l *loaded) open() {
	d, err := l.backend.Open("x")
	l.must(err)
	b, err := d.Base("store")
	l.must(err)
	l.base = b.(*base)
}

// some returns bytes of any length, mostly few, of which many keys share their first.
func (l *loaded) some(most int) []byte {
	b := make([]byte, l.rnd.IntN(1<<l.rnd.IntN(most)))
	for i := range b {
		b[i] = []byte{0, 1, 0x7f, 0x80, 0xff, byte(l.rnd.Uint32())}[l.rnd.IntN(6)]
	}
	return b
}

func (l *loaded) load(position int64) {
	changes := map[string][]byte{"large": bytes.Repeat([]byte{byte(position)}, ingestBytes)}
	for range 5000 {
		key := string(l.some(10))
		if changes[key] = l.some(14); l.rnd.IntN(5) == 0 {
			changes[key] = nil
		}
	}
	l.loadRows(changes, position)
}

// loadMany loads a table whose filter and index have several pieces. Stretches of its rows do not compress.
func (l *loaded) loadMany() {
	changes := map[string][]byte{}
	for n := range 45_000 {
		value := make([]byte, 200)
		for i := 0; n/1000%2 == 0 && i < len(value); i++ {
			value[i] = byte(l.rnd.Uint32())
		}
		changes[fmt.Sprintf("row-%06d%s", n, l.some(4))] = value
	}
	l.loadRows(changes, 1)
}

func (l *loaded) loadRows(changes map[string][]byte, position int64) {
	var w statestore.Writes
	for _, key := range slices.Sorted(maps.Keys(changes)) {
		if changes[key] == nil {
			w.Delete([]byte(key))
		} else {
			w.Put([]byte(key), changes[key])
		}
	}
	l.must(l.Load(&w, statestore.Header{Position: position}))
	maps.Copy(l.rows, changes)
}

func (l *loaded) keys() (keys [][]byte) {
	for key := range l.rows {
		keys = append(keys, []byte(key))
	}
	return keys
}

func (l *loaded) check(position int64) {
	l.t.Helper()
	if h, _, err := l.Header(); err != nil || h.Position != position {
		l.t.Fatalf("the header is %+v, %v", h, err)
	}
	var keys, live [][]byte
	for _, key := range slices.Sorted(maps.Keys(l.rows)) {
		if keys = append(keys, []byte(key)); l.rows[key] != nil {
			live = append(live, []byte(key))
		}
	}
	found := func(key, value []byte, ok bool) {
		if want := l.rows[string(key)]; ok != (want != nil) || !bytes.Equal(value, want) {
			l.t.Fatalf("key %x has %d bytes, %v; want %d", key, len(value), ok, len(want))
		}
	}
	l.must(l.MultiGet(keys, func(i int, value []byte, ok bool) { found(keys[i], value, ok) }))
	for _, key := range keys {
		value, ok, err := l.AppendGet(nil, key)
		l.must(err)
		found(key, value, ok)
	}
	for _, order := range []statestore.Order{statestore.Forward, statestore.Backward} {
		it, err := l.Iterate(nil, nil, order)
		l.must(err)
		var got [][]byte
		for it.Next() {
			got = append(got, bytes.Clone(it.Key()))
			found(it.Key(), it.Value(), true)
		}
		if l.must(it.Close()); !slices.EqualFunc(got, live, bytes.Equal) {
			l.t.Fatalf("a scan has %d keys, want %d", len(got), len(live))
		}
		slices.Reverse(live)
	}
}

func TestRocksDBReadsAndCompactsLoadedTables(t *testing.T) {
	testkit.Sequential(t)
	inBothFormats(t, func(t *testing.T, l *loaded) {
		for position := range int64(3) {
			l.load(position)
			l.check(position)
		}
		if l.Unflushed() > 0 || l.newTables() != 2 {
			t.Fatalf("the loads have left %d bytes in memory, and %d tables in level 0", l.Unflushed(), l.newTables())
		}
		l.must(l.db.Close())
		l.open()
		l.check(2)
		l.db.r.CompactRangeCF(l.family, grocksdb.Range{})
		if l.check(2); l.newTables() > 0 {
			t.Error("the tables were not compacted")
		}
	})
}

func TestALoadBeyondAMemtableIsCompressed(t *testing.T) {
	l := newLoaded(t)
	l.load(1)
	l.db.shared.memtable = ingestBytes
	l.load(2)
	l.check(2)
	files, err := filepath.Glob(filepath.Join(l.db.dir, "*.sst"))
	l.must(err)
	for i, file := range files {
		table, err := os.ReadFile(file)
		l.must(err)
		if plain := bytes.Contains(table, bytes.Repeat([]byte{byte(i + 1)}, ingestBytes)); len(files) != 2 || plain != (i == 0) {
			t.Errorf("table %d of %d has its large value as it is: %v", i+1, len(files), plain)
		}
	}
}

func TestTheFilterOfATableSparesMostReadsOfOtherKeys(t *testing.T) {
	const bloomTableHits, bloomTableMisses = 44, 45 // rocksdb_bloom_sst_hit_count and its neighbour, in the library's c.h
	inBothFormats(t, func(t *testing.T, l *loaded) {
		l.loadMany()
		counters := countReads(t)
		for n := range 10_000 {
			_, _, err := l.AppendGet(nil, fmt.Appendf(nil, "row-%06d-other", 4*n))
			l.must(err)
		}
		if hits, misses := counters.Metric(bloomTableHits), counters.Metric(bloomTableMisses); hits > 300 || hits+misses != 10_000 {
			t.Errorf("the filter has let %d keys pass, and refused %d", hits, misses)
		}
	})
}

func TestDamageInATableIsFound(t *testing.T) {
	inBothFormats(t, func(t *testing.T, l *loaded) {
		l.load(1)
		dir := l.db.dir
		l.must(l.db.Close())
		files, err := filepath.Glob(filepath.Join(dir, "*.sst"))
		l.must(err)
		table, err := os.ReadFile(files[0])
		l.must(err)
		table[len(table)/2] ^= 1
		l.must(os.WriteFile(files[0], table, 0o644))
		l.open()
		it, err := l.Iterate(nil, nil, statestore.Forward)
		l.must(err)
		for it.Next() {
		}
		if err := it.Close(); !errors.Is(err, statestore.ErrUnusable) {
			t.Errorf("the scan has ended with %v", err)
		}
		keys := l.keys()
		err = l.MultiGet(keys, func(i int, value []byte, ok bool) {
			if want := l.rows[string(keys[i])]; ok != (want != nil) || !bytes.Equal(value, want) {
				t.Errorf("key %x has a wrong value", keys[i])
			}
		})
		if !errors.Is(err, statestore.ErrUnusable) {
			t.Errorf("the lookups have ended with %v", err)
		}
	})
}

func TestEveryRowOfATableInPiecesIsFound(t *testing.T) {
	testkit.Sequential(t)
	l := newLoaded(t)
	l.db.shared.memtable = 0
	for range 2 { // to the last level, and to level 0
		l.loadMany()
	}
	l.check(1)
}

func TestALookupReadsOnlyPiecesOfFilterAndIndex(t *testing.T) {
	l := newLoaded(t)
	l.db.shared.memtable = 0
	l.loadMany()
	l.must(l.db.Close())
	l.open()
	l.db.shared.cache.SetCapacity(0)
	const blockReadBytes = 3 // rocksdb_block_read_byte, in the library's c.h
	counters := countReads(t)
	_, ok, err := l.AppendGet(nil, []byte(slices.Min(slices.Collect(maps.Keys(l.rows)))))
	if read := counters.Metric(blockReadBytes); !ok || read == 0 || read > 5*partitionBytes/2 {
		t.Errorf("the lookup has read %d bytes: %v, %v", read, ok, err)
	}
}

// countReads returns what the library counts for the rest of a test.
func countReads(t *testing.T) *grocksdb.PerfContext {
	runtime.LockOSThread() // the counters are the thread's
	grocksdb.SetPerfLevel(grocksdb.KEnableCount)
	counters := grocksdb.NewPerfContext()
	counters.Reset()
	t.Cleanup(func() {
		counters.Destroy()
		grocksdb.SetPerfLevel(grocksdb.KDisable)
		runtime.UnlockOSThread()
	})
	return counters
}
