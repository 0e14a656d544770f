// SPDX-License-Identifier: Apache-2.0

package pebble

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/millrace/millrace/internal/statestore"
)

func check(t testing.TB, err error) {
	if err != nil {
		t.Helper()
		t.Fatal(err)
	}
}

// openIn opens the DB of fs, and closes it at the end of the test.
func openIn(t *testing.T, fs vfs.FS) *db {
	t.Helper()
	b := &backend{cache: pebble.NewCache(1 << 20), memtableBytes: 64 << 10}
	defer b.cache.Unref()
	d, err := openDB(fs, "db", b)
	check(t, err)
	t.Cleanup(func() { check(t, d.Close()) })
	return d
}

func baseOf(t testing.TB, d statestore.DB, name string) statestore.BackingStore {
	t.Helper()
	b, err := d.Base(name)
	check(t, err)
	return b
}

// load loads a table that is ingested, with the store's name under "name".
func load(t *testing.T, d *db, name string) {
	t.Helper()
	var w statestore.Writes
	w.Put([]byte("fill"), make([]byte, ingestBytes))
	w.Put([]byte("name"), []byte(name))
	check(t, baseOf(t, d, name).Load(&w, statestore.Header{}))
}

func TestANewDBBeginsInItsFormatAndWithoutTables(t *testing.T) {
	fs := vfs.NewMem()
	d := openIn(t, fs)
	baseOf(t, d, "one")
	baseOf(t, d, "two")
	files, err := fs.List("db")
	check(t, err)
	isTable := func(name string) bool { return strings.HasSuffix(name, ".sst") }
	if !slices.Contains(files, "marker.format-version.000001.019") || slices.ContainsFunc(files, isTable) || d.p.FormatMajorVersion() != pebble.FormatColumnarBlocks {
		t.Errorf("a DB of format %d has the files %q", d.p.FormatMajorVersion(), files)
	}
}

func TestADBOfAnOlderFormatIsUpgradedByPebble(t *testing.T) {
	fs := vfs.NewMem()
	old, err := pebble.Open("db", &pebble.Options{FS: fs, FormatMajorVersion: pebble.FormatMinSupported, Logger: quiet{}})
	check(t, err)
	check(t, old.Close())
	openIn(t, fs)
	files, err := fs.List("db")
	if check(t, err); !slices.Contains(files, "marker.format-version.000007.019") {
		t.Errorf("the steps of the upgrade were left out: %q", files)
	}
}

// The stores are asked for in another order after the failure, so a number that was lost would go to the other one.
func TestAfterAPowerFailureDuringTheFirstWritesNoStoreHasTheRowsOfAnother(t *testing.T) {
	fs, random := vfs.NewCrashableMem(), rand.New(rand.NewPCG(1, 2))
	var mu sync.Mutex
	var disks []*vfs.MemFS
	crash := func(errorfs.Op) error {
		mu.Lock()
		defer mu.Unlock()
		disks = append(disks, fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50 * random.IntN(3), RNG: random}))
		return nil
	}
	d := openIn(t, errorfs.Wrap(fs, errorfs.InjectorFunc(crash)))
	baseOf(t, d, "two")
	load(t, d, "one")
	load(t, d, "two")
	load(t, d, "three")
	check(t, d.Close())
	found := 0
	for i, disk := range disks {
		after := openIn(t, disk)
		for _, name := range []string{"three", "one", "two"} {
			got, ok, err := baseOf(t, after, name).AppendGet(nil, []byte("name"))
			if check(t, err); ok && string(got) != name {
				t.Fatalf("after operation %d, store %s has the rows of %s", i, name, got)
			}
			found += len(got)
		}
	}
	if found == 0 {
		t.Error("no disk has a row")
	}
}

func BenchmarkOpenNew(b *testing.B) {
	for _, stores := range []int{1, 4} {
		b.Run(fmt.Sprint("stores=", stores), func(b *testing.B) {
			backend := statestore.BackendOf(At(b.TempDir()))
			defer func() { check(b, backend.Close()) }()
			for task := 0; b.Loop(); task++ {
				d, err := backend.Open(fmt.Sprint(task))
				check(b, err)
				for i := range stores {
					baseOf(b, d, fmt.Sprint(i))
				}
				b.StopTimer()
				check(b, d.Close())
				b.StartTimer()
			}
		})
	}
}
