// SPDX-License-Identifier: Apache-2.0

//go:build rocksdb && cgo

package rocksdb

import (
	"fmt"
	"slices"
	"testing"

	"github.com/linxGnu/grocksdb"

	"github.com/millrace/millrace/internal/statestore"
)

func TestTablesWaitLongerForCompactionUntilTheBaseIsScanned(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	backend := statestore.BackendOf(At(t.TempDir()))
	defer backend.Close()
	d, err := backend.Open("x")
	must(err)
	made, err := d.Base("store")
	must(err)
	b, wait := made.(*base), grocksdb.NewWaitForCompactOptions()
	defer wait.Destroy()
	var w statestore.Writes
	for i := range 600 {
		w.Put(fmt.Appendf(nil, "%03d", i), make([]byte, 1024))
	}
	for _, c := range []struct{ scans, tables int }{{1, lazyTables}, {100, eagerTables}} {
		var waiting []int
		for range 2 * lazyTables {
			for range c.scans {
				it, err := b.Iterate(nil, nil, statestore.Forward)
				must(err)
				must(it.Close())
			}
			must(b.Load(&w, statestore.Header{}))
			must(b.db.r.WaitForCompact(wait))
			waiting = append(waiting, b.newTables())
		}
		if slices.Max(waiting) != c.tables-1 {
			t.Errorf("with %d scans per load, level 0 has %v tables, want up to %d", c.scans, waiting, c.tables-1)
		}
	}
}
