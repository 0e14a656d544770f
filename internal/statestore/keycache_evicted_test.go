// SPDX-License-Identifier: Apache-2.0

package statestore_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/serde"
)

// orders is a join buffer whose window spans several times more rows than its shelf holds, and its base. Order n has the time n.
type orders struct {
	countedBase
	t       *testing.T
	store   *statestore.WindowStore[int64, int64]
	window  int64
	cache   int64
	next    int64
	scans   int
	passErr error // of a scan without an end
}

const ordersCache = 512 << 10

func openOrders(t *testing.T, window int64) *orders {
	t.Helper()
	o := &orders{countedBase: countedBase{BackingStore: bases(t)}, t: t, window: window, cache: ordersCache}
	o.reopen()
	return o
}

func (o *orders) reopen() {
	w := statestore.WindowOptions{Retention: 2 * o.window, Duplicates: true}
	o.store = statestore.OpenWindow("s", serde.Int64, serde.Int64, w, o, statestore.Options{CacheBytes: o.cache, ApplyBytes: 1})
}

func (o *orders) Iterate(lower, upper []byte, order statestore.Order) (statestore.Iterator, error) {
	if o.scans++; lower != nil && upper == nil && o.passErr != nil {
		return nil, o.passErr
	}
	return o.BackingStore.Iterate(lower, upper, order)
}

// run puts n orders. With each it looks for one that is not there, and for the one from so long ago. It returns the reads
// of single rows and the scans of the base.
func (o *orders) run(n, ago int64) (reads, scans int) {
	o.t.Helper()
	o.reads, o.scans = 0, 0
	for end := o.next + n; o.next < end; o.next++ {
		now := o.next
		if _, err := o.store.Put(mixedKey(now), now, now, now); err != nil {
			o.t.Fatal(err)
		}
		for _, id := range []int64{-1 - now, now - ago} {
			rows, err := o.store.AppendRows(nil, mixedKey(id), now-o.window, now+o.window)
			if found := len(rows) == 1 && rows[0].Value == id; err != nil || id >= 0 && !found || id < 0 && len(rows) > 0 {
				o.t.Fatalf("at %d order %d has %v, %v", now, id, rows, err)
			}
		}
		if now%100 == 99 {
			commit(o.t, o.store, now)
		}
		if _, cached := o.store.Bytes(); cached > ordersCache*3/2 {
			o.t.Fatalf("at %d the cache takes %d bytes", now, cached)
		}
	}
	return o.reads, o.scans
}

// few is more than the keys that meet another key's hash. The seed differs in each run. Such a key may cost a scan, or stay on
// the shelf and save a read.
const few = 20

func TestAJoinBeyondItsKeyCacheReadsOnlyTheRowsThatItMeets(t *testing.T) {
	testkit.Sequential(t)
	o := openOrders(t, 10_000)
	if reads, scans := o.run(40_000, 50); reads > few || scans > few || o.store.Misses().Filtered < 30_000 {
		t.Errorf("recent partners cost %d reads and %d scans, counted as %+v", reads, scans, o.store.Misses())
	}
	if reads, scans := o.run(5000, 9000); reads < 5000-few || scans > few || o.store.Misses().Single < 5000-few {
		t.Errorf("5000 old partners cost %d reads and %d scans, counted as %+v", reads, scans, o.store.Misses())
	}
}

func TestAJoinWithTooManyKeysForTheirTimesSeldomScansForNewOnes(t *testing.T) {
	o := openOrders(t, 40_000)
	if _, scans := o.run(50_000, 50); scans > 5000 {
		t.Errorf("50,000 new keys cost %d scans", scans)
	}
	o.reopen()
	o.run(3000, 30_000)
	if _, scans := o.run(3000, 50); scans > 600 {
		t.Errorf("after a restart, 3000 new keys cost %d scans", scans)
	}
}

func TestAJoinWithTooManyKeysForItsMemoryFindsThemAll(t *testing.T) {
	testkit.Sequential(t)
	o := openOrders(t, 30_000)
	o.cache = 32 << 10
	o.reopen()
	o.run(35_000, 20_000)
	o.reopen()
	if _, scans := o.run(3000, 20_000); scans < 6000 {
		t.Errorf("%d scans: the keys were not too many", scans)
	}
}

func TestAJoinLearnsItsKeysAfterARestart(t *testing.T) {
	for _, passErr := range []error{nil, errors.New("no pass")} {
		o := openOrders(t, 10_000)
		o.run(15_000, 50)
		o.reopen()
		o.passErr = passErr
		o.run(1100, 9000)
		if _, scans := o.run(3000, 9000); (scans > few) != (passErr != nil) {
			t.Errorf("%d scans after a pass that ended with %v", scans, passErr)
		}
	}
}

func TestEvictedSessionsAreReadWithoutAScan(t *testing.T) {
	const keys = 8000
	base := &orders{countedBase: countedBase{BackingStore: bases(t)}}
	s := statestore.OpenSession("s", serde.String, serde.Int64, statestore.SessionOptions{Gap: sessionGap}, base, statestore.Options{CacheBytes: ordersCache, ApplyBytes: 1})
	for i := range int64(4 * keys) {
		if met := bump(t, s, nil, fmt.Sprint(i%keys), i/10); i >= keys && (len(met) != 1 || met[0].Value != i/keys) {
			t.Fatalf("record %d meets %v", i, met)
		}
		if i%100 == 99 {
			commit(t, s, i)
		}
	}
	if base.reads < 3*keys-few || base.scans > few {
		t.Errorf("%d reads and %d scans", base.reads, base.scans)
	}
}

// At some number of rows the key outgrows its share of the shelf, which then has only those that follow.
func TestAKeyTooLargeForTheKeyCacheKeepsAllItsRows(t *testing.T) {
	for _, others := range []int64{0, 80} { // they evict it
		for n := int64(1); n <= 80; n++ {
			t.Run(fmt.Sprintf("%d rows, %d other keys", n, others), func(t *testing.T) {
				w := statestore.WindowOptions{Retention: 1000, Duplicates: true}
				s := statestore.OpenWindow("s", serde.Int64, serde.Int64, w, bases(t), statestore.Options{CacheBytes: 8000})
				put := func(key, at int64) {
					if _, err := s.Put(key, at, at, at); err != nil {
						t.Fatal(err)
					}
				}
				put(-1, 0)
				commit(t, s, 0)
				for at := range n {
					put(0, 1+at)
				}
				for key := range others {
					put(1+key, n)
				}
				if rows, err := s.AppendRows(nil, 0, 1, n); err != nil || int64(len(rows)) != n {
					t.Errorf("the key has %d rows, %v", len(rows), err)
				}
			})
		}
	}
}

func TestEvictedSessionsAreReadAhead(t *testing.T) {
	const keys = 5000
	s := statestore.OpenSession("s", serde.String, serde.Int64, statestore.SessionOptions{Gap: sessionGap}, bases(t), statestore.Options{CacheBytes: ordersCache, ApplyBytes: 1})
	warm, hints := s.Prefetcher(), make([][]byte, 4*keys)
	for i := range hints {
		hints[i] = fmt.Append(nil, i%keys)
	}
	for i := range int64(len(hints)) {
		if i%50 == 0 {
			commit(t, s, i)
			warm(hints[i:i+50], slices.Values(hints[i+50:]))
		}
		if met := bump(t, s, nil, string(hints[i]), i/10); i >= keys && (len(met) != 1 || met[0].Value != i/keys) {
			t.Fatalf("record %d meets %v", i, met)
		}
	}
	if m := s.Misses(); m.Batched < 2*keys {
		t.Errorf("the lookups were %+v", m)
	}
}
