// SPDX-License-Identifier: Apache-2.0

package state_test

import (
	"fmt"
	"math"
	"testing"

	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
)

// emptyTable returns a store whose cache is full before its base is first written.
func emptyTable(t *testing.T) *packing {
	return openPacking(t, serde.String, state.Options{CacheBytes: packingCache, ApplyBytes: 700 << 10}, 0)
}

// fill makes so many changes to the keys in turn, with a commit after each thousand. Some are deletions.
func (p *packing) fill(changes, keys int64) {
	for i := range changes {
		if n := i % keys; i%37 == 0 {
			delete(p.rows, n)
			noError(p.t, p.store.Delete(mixedKey(n), n))
		} else {
			p.put(n, fmt.Sprintf("%020d", i))
		}
		if i%1000 == 999 {
			commit(p.t, p.store, i)
		}
	}
}

func TestANewTableIsPackedWhileItIsFilled(t *testing.T) {
	for name, c := range map[string]struct {
		changes, keys          int64
		noHint, looked, packed bool
	}{
		"it fits only packed":   {changes: 25_000, keys: 16_000, packed: true},
		"it fits decoded":       {changes: 4000, keys: 4000},
		"it does not fit":       {changes: 24_000, keys: 24_000},
		"it is only written":    {changes: 80_000, keys: 16_000},
		"no join will ask":      {changes: 16_000, keys: 16_000, noHint: true},
		"its reads will decide": {changes: 16_000, keys: 16_000, looked: true},
	} {
		t.Run(name, func(t *testing.T) {
			p := emptyTable(t)
			if !c.noHint {
				p.store.ExpectLookups()
			}
			if c.looked {
				p.look(1, 1)
			}
			p.fill(c.changes, c.keys)
			noError(t, p.store.Flush())
			if read, packed := p.look(2000, c.keys); c.packed && (read > 0 || packed < 0.9) || !c.packed && packed > 0 {
				t.Errorf("%.2f of the first lookups read the base, and %.2f packed rows", read, packed)
			}
		})
	}
}

func TestANewTableIsPackedIfLookupsBeginBeforeItsBaseIsWritten(t *testing.T) {
	p := openPacking(t, serde.String, state.Options{CacheBytes: packingCache}, 0)
	p.store.ExpectLookups()
	p.fill(16_000, 16_000)
	p.look(500, 16_000)
	p.fill(1000, 16_000)
	noError(t, p.store.Flush())
	if read, packed := p.look(2000, 16_000); read > 0 || packed < 0.8 {
		t.Errorf("%.2f of the lookups read the base, and %.2f packed rows", read, packed)
	}
}

func TestATableThatIsFilledFindsRowsInLayersAndInAnOlderBase(t *testing.T) {
	testkit.Sequential(t)
	for _, older := range []bool{false, true} {
		for changes := int64(8500); changes < 30_000; changes += 1500 {
			p := emptyTable(t)
			for n := int64(16_000); older && n < 17_000; n++ {
				p.put(n, "older")
			}
			commit(t, p.store, 2)
			noError(t, p.store.Flush())
			p.store.ExpectLookups()
			p.fill(changes, 16_000)
			p.look(2000, 17_000)
		}
	}
}

func TestRowsPackedEarlyGiveWayIfTheKeysInUseFitDecoded(t *testing.T) {
	for inUse, stay := range map[int64]bool{4000: false, 16_000: true} {
		p := emptyTable(t)
		p.store.ExpectLookups()
		p.fill(16_000, 16_000)
		noError(t, p.store.Flush())
		p.look(200_000, inUse)
		if _, packed := p.look(1000, inUse); packed > 0 != stay {
			t.Errorf("with %d keys in use, %.2f of the lookups find packed rows", inUse, packed)
		}
	}
}

func TestAStoreWithBothHintsFindsAllItsRows(t *testing.T) {
	for keys := int64(8000); keys <= 16_000; keys += 1000 {
		p := emptyTable(t)
		p.store.ExpectLookups()
		p.store.PackEarly()
		p.fill(keys, keys)
		noError(t, p.store.Flush())
		p.look(2000, keys)
		p.store.PackView(math.MaxInt64)
		p.viewed(keys)
	}
}
