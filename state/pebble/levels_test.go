// SPDX-License-Identifier: Apache-2.0

package pebble

import (
	"bytes"
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/testkit"
)

// A loaded is a base whose loads are tables of 4 MiB that compress well.
type loaded struct {
	*testing.T
	*base
}

const loadedBytes = 4 << 20

func openLoaded(t *testing.T, fsys vfs.FS) loaded {
	l, at := loaded{T: t}, &backend{cacheBytes: 4 << 20, memtableBytes: 1 << 20}
	d, err := openDB(fsys, "task", at)
	l.must(err)
	t.Cleanup(func() {
		l.must(d.Close())
		at.cache.Unref()
	})
	b, err := d.Base("store")
	l.must(err)
	l.base = b.(*base)
	return l
}

func (l loaded) must(err error) {
	if err != nil {
		l.Helper()
		l.Fatal(err)
	}
}

// load loads the rows of table n, whose keys lie between those of the others.
func (l loaded) load(n int) {
	var w statestore.Writes
	for i := range loadedBytes >> 10 {
		w.Put(fmt.Appendf(nil, "%05d %02d", i, n), bytes.Repeat([]byte{byte(n)}, 1<<10))
	}
	l.must(l.Load(&w, statestore.Header{}))
}

func TestTablesWaitForTheirCompaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, most := openLoaded(t, vfs.NewMem()), 0
		for n := range lazyTables + 3 {
			l.load(n)
			synctest.Wait()
			most = max(most, l.db.measure())
		}
		if most != lazyTables-1 {
			t.Errorf("level 0 had up to %d tables, want %d", most, lazyTables-1)
		}
	})
}

func TestOnlyALargeDBIsCompressed(t *testing.T) {
	testkit.Sequential(t)
	l, n := openLoaded(t, vfs.NewMem()), 0
	for _, c := range []struct {
		tables     int
		compressed bool
	}{{3, false}, {plainBytes/loadedBytes + 2, true}} {
		for ; n < c.tables; n++ {
			l.load(n)
		}
		l.must(l.db.p.Compact(context.Background(), []byte{0}, []byte{0xff}, false))
		if size := l.db.p.Metrics().Total().TablesSize; size < int64(n)*loadedBytes != c.compressed {
			t.Errorf("%d loads of %d bytes take %d", n, loadedBytes, size)
		}
	}
}

func TestTablesAreWrittenInLargePieces(t *testing.T) {
	var writes atomic.Int64
	l := openLoaded(t, errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileWrite {
			writes.Add(1)
		}
		return nil
	})))
	l.load(0)
	l.load(1)
	l.must(l.db.p.Compact(context.Background(), []byte{0}, []byte{0xff}, false))
	if n := writes.Load(); n > 4*loadedBytes/(tableBufferBytes/2) {
		t.Errorf("two loads and their compaction took %d writes", n)
	}
}
