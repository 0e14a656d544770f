// SPDX-License-Identifier: Apache-2.0

package statestore_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/serde"
)

// A packing is a store of short texts beside its model. Its cache has room for about 9,000 decoded rows, or 19,000 packed ones.
type packing struct {
	countedBase
	t       *testing.T
	store   *statestore.KeyValueStore[int64, string]
	rows    map[int64]string
	rnd     *rand.Rand
	scanErr error
}

const packingCache = 1 << 20

func openPacking(t *testing.T, values serde.Serde[string], o statestore.Options, keys int64) *packing {
	p := &packing{countedBase: countedBase{BackingStore: bases(t)}, t: t, rows: map[int64]string{}, rnd: rand.New(rand.NewPCG(1, 2))}
	p.store = statestore.OpenKeyValue("s", serde.Int64, values, p, o)
	for n := range keys {
		p.put(n, fmt.Sprintf("%020d", n))
	}
	commit(t, p.store, 1)
	noError(t, p.store.Flush())
	p.store.Shrink(0)
	return p
}

func packingOf(t *testing.T, keys int64) *packing {
	return openPacking(t, serde.String, statestore.Options{CacheBytes: packingCache, ApplyBytes: 20 << 10}, keys)
}

func (p *packing) About() int64 { return p.BackingStore.(statestore.Counted).About() }

func (p *packing) Iterate(lower, upper []byte, o statestore.Order) (statestore.Iterator, error) {
	if lower != nil && p.scanErr != nil {
		return nil, p.scanErr
	}
	return p.BackingStore.Iterate(lower, upper, o)
}

func (p *packing) put(n int64, value string) {
	p.rows[n] = value
	noError(p.t, p.store.Put(mixedKey(n), value, n))
}

// look checks so many random keys below a number. It returns the shares of them that were read from the base, and from packed rows.
func (p *packing) look(lookups int, below int64) (read, packed float64) {
	p.t.Helper()
	reads, before := p.reads, p.store.Misses().Packed
	for range lookups {
		n := p.rnd.Int64N(below)
		got, timestamp, ok, err := p.store.Get(mixedKey(n))
		if want, has := p.rows[n]; got != want || ok != has || ok && timestamp != n || err != nil {
			p.t.Fatalf("key %d has %q at %d, %v, %v, want %q", n, got, timestamp, ok, err, want)
		}
	}
	return float64(p.reads-reads) / float64(lookups), float64(p.store.Misses().Packed-before) / float64(lookups)
}

func (p *packing) wantPacked(keys int64) {
	p.t.Helper()
	p.look(30_000, keys)
	if read, packed := p.look(1000, keys); read > 0 || packed < 0.5 {
		p.t.Fatalf("%.2f of the lookups read the base, and %.2f packed rows", read, packed)
	}
}

func TestABaseThatFitsOnlyPackedIsNotReadAgain(t *testing.T) {
	p := packingOf(t, 16_000)
	p.wantPacked(16_000)
	if read, _ := p.look(5000, 100_000); read > 0 {
		t.Errorf("%.2f of the lookups read the base for keys that it lacks", read)
	}
	if _, cached := p.store.Bytes(); cached < packingCache*3/4 || cached > packingCache*9/8 {
		t.Errorf("the cache takes %d bytes, want about %d", cached, packingCache)
	}
	p.store.Shrink(0)
	if _, cached := p.store.Bytes(); cached != 0 {
		t.Errorf("Shrink leaves %d bytes", cached)
	}
}

func TestBesidePackedRowsTheCacheTakesOnlyKeysThatAreOftenRead(t *testing.T) {
	p := packingOf(t, 16_000)
	p.wantPacked(16_000)
	readRound := func(from, keys int64) (packed float64) {
		before := p.store.Misses().Packed
		for n := from; n < from+keys; n++ {
			_, _, _, err := p.store.Get(mixedKey(n))
			noError(t, err)
		}
		return float64(p.store.Misses().Packed-before) / float64(keys)
	}
	first := readRound(0, 400)
	for range 15 {
		readRound(0, 400)
	}
	if packed := readRound(0, 400); packed < first-0.15 {
		t.Errorf("after 16 lookups of each key, %.2f of them are read from packed rows, at first %.2f", packed, first)
	}
	for range 1000 {
		readRound(1000, 100)
	}
	if packed := readRound(1000, 100); packed > 0.05 {
		t.Errorf("after 1000 lookups of each key, %.2f of them are read from packed rows", packed)
	}
}

func TestPackedRowsFollowAllChanges(t *testing.T) {
	testkit.Sequential(t)
	for name, keys := range map[string]int64{"all fit": 16_000, "new keys outgrow the room": 40_000} {
		t.Run(name, func(t *testing.T) {
			p := packingOf(t, 16_000)
			for round := range int64(400) { // before, during and after the scan
				for range 100 {
					switch n := p.rnd.Int64N(keys); p.rnd.IntN(20) {
					case 0, 1:
						delete(p.rows, n)
						noError(t, p.store.Delete(mixedKey(n), n))
					default:
						p.put(n, strings.Repeat(string(rune('a'+round%26)), 15+p.rnd.IntN(8)))
					}
				}
				if round == 200 {
					p.put(7, strings.Repeat("too long to pack", 1000))
				}
				commit(t, p.store, 2+round)
				p.look(200, keys)
			}
			if _, packed := p.look(5*int(keys), keys); p.store.Misses().Packed < 10_000 {
				t.Errorf("%d lookups found packed rows, %.2f of the last ones", p.store.Misses().Packed, packed)
			}
		})
	}
}

func TestRestoredRowsAreNotHiddenByPackedOnes(t *testing.T) {
	p := packingOf(t, 16_000)
	p.wantPacked(16_000)
	var log []statestore.Change
	for n := int64(16_000); n < 17_000; n++ {
		p.rows[n], log = "restored", append(log, statestore.Change{Key: encodedKey(n), Value: []byte("restored"), Timestamp: n})
	}
	noError(t, p.store.Restore(log, statestore.Header{Position: 2}), p.store.Restored(), p.store.Flush())
	p.wantPacked(17_000)
}

func TestAScanThatFailsPacksNothing(t *testing.T) {
	p := packingOf(t, 16_000)
	p.scanErr = errors.New("bad block")
	p.look(30_000, 16_000)
	if _, packed := p.look(1000, 16_000); packed > 0 {
		t.Errorf("%.2f of the lookups find packed rows", packed)
	}
	p.scanErr = nil
	p.look(200_000, 16_000)
	p.wantPacked(16_000)
}

func TestRowsArePackedOnlyWhereThatPays(t *testing.T) {
	for name, c := range map[string]struct {
		keys, inUse int64
		minPacked   float64 // share of the lookups; 0: none
		maxRead     float64
	}{
		"all fit decoded":            {keys: 8000, inUse: 8000},
		"those in use fit decoded":   {keys: 16_000, inUse: 5000},
		"most fit packed":            {keys: 24_000, inUse: 24_000, minPacked: 0.6, maxRead: 0.3},
		"less than half fits packed": {keys: 50_000, inUse: 50_000, maxRead: 1},
	} {
		p := packingOf(t, c.keys)
		p.look(150_000, c.inUse)
		if read, packed := p.look(5000, c.inUse); read > c.maxRead || packed < c.minPacked || packed > 0 && c.minPacked == 0 {
			t.Errorf("%s: %.2f of the lookups read the base, and %.2f packed rows", name, read, packed)
		}
	}
}

func TestPackedRowsGoWhenOthersAreInUse(t *testing.T) {
	p := packingOf(t, 16_000)
	p.wantPacked(16_000)
	for n := int64(16_000); n < 100_000; n++ {
		p.put(n, fmt.Sprintf("%020d", n))
	}
	commit(t, p.store, 2)
	p.store.Shrink(packingCache)
	p.look(20_000, 100_000)
	if _, packed := p.look(1000, 100_000); packed > 0 {
		t.Errorf("%.2f of the lookups find packed rows", packed)
	}
}

func TestAStoreThatIsWrittenMuchPacksOnlyIfNearlyAllFits(t *testing.T) {
	testkit.Sequential(t)
	for keys, packs := range map[int64]bool{16_000: true, 24_000: false} {
		p := packingOf(t, keys)
		for round := range int64(200) {
			for range 500 {
				p.look(1, keys)
				p.put(p.rnd.Int64N(keys), fmt.Sprintf("%020d", round))
			}
			commit(t, p.store, 2+round)
		}
		if _, packed := p.look(1000, keys); packed > 0 != packs {
			t.Errorf("%d keys: %.2f of the lookups find packed rows", keys, packed)
		}
	}
}

func TestRowsThatAreCostlyToDecodeStayDecoded(t *testing.T) {
	type row struct{ Text string }
	base := &packing{countedBase: countedBase{BackingStore: bases(t)}}
	s := statestore.OpenKeyValue("s", serde.Int64, serde.JSON[row](), base, statestore.Options{CacheBytes: 4 << 20, ApplyBytes: 1})
	for n := range int64(8000) { // a fifth too many
		noError(t, s.Put(n, row{strings.Repeat("x", 500)}, 0))
	}
	commit(t, s, 1)
	s.Shrink(0)
	r := rand.New(rand.NewPCG(1, 2))
	for range 50_000 {
		_, _, _, err := s.Get(r.Int64N(8000))
		noError(t, err)
	}
	if m := s.Misses(); m.Packed > 0 || m.Single < 10_000 {
		t.Errorf("the lookups beyond the cache are %+v", m)
	}
}

func TestPackedRowsStayWithinTheBudget(t *testing.T) {
	budget := statestore.NewBudget(packingCache * 8 / 3)
	p := openPacking(t, serde.String, statestore.Options{Budget: budget}, 16_000)
	p.wantPacked(16_000)
	for round := range int64(100) {
		for n := range int64(100) {
			p.put(round*100+n, fmt.Sprintf("%020d", round))
		}
		if commit(t, p.store, 2+round); budget.Crowded() {
			t.Fatalf("layers of %d bytes beside packed rows crowd the budget", budget.Lagging())
		}
	}
	p.wantPacked(16_000)
	fill(t, statestore.OpenKeyValue("other", serde.Int64, serde.Int64, bases(t), statestore.Options{Budget: budget}), 50_000)
	if p.store.Trim(); budget.Crowded() {
		t.Error("the packed rows of an idle store leave no room for another")
	}
}

func TestChangesBesidePackedRowsAreCommittedSooner(t *testing.T) {
	budget := statestore.NewBudget(packingCache * 8 / 3)
	p := openPacking(t, serde.String, statestore.Options{Budget: budget}, 16_000)
	p.wantPacked(16_000)
	n := int64(0)
	change := func() (dirty, cached int64) {
		p.put(n, "changed")
		n++
		return p.store.Bytes()
	}
	for !budget.CommitSoon() {
		if dirty, cached := change(); dirty+cached > budget.Layers() {
			t.Fatalf("no commit is asked for with %d bytes of changes beside a cache of %d", dirty, cached)
		}
	}
	for !budget.Full() {
		change()
	}
	if _, cached := change(); cached > packingCache/4 {
		t.Errorf("the cache keeps %d bytes of a full budget", cached)
	}
}
