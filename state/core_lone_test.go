// SPDX-License-Identifier: Apache-2.0

package state_test

import (
	"slices"
	"strconv"
	"testing"

	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
)

// A loneJoin is a join buffer whose row n has the key and the time n. It counts the values that it decodes.
type loneJoin[V any] struct {
	countedBase
	t       *testing.T
	store   *state.WindowStore[int64, V]
	value   func(n int64) V
	next    int64
	decoded int
}

const loneWindow = 20_000

func openLone[V any](t *testing.T, o state.Options, value func(int64) V) *loneJoin[V] {
	j := &loneJoin[V]{countedBase: countedBase{Base: bases(t)}, t: t, value: value}
	values := serde.JSON[V]()
	decode := values.Decode
	values.Decode = func(b []byte) (V, error) { j.decoded++; return decode(b) }
	j.store = state.OpenWindow("s", serde.Int64, values, state.WindowOptions{Retention: 2 * loneWindow, Duplicates: true}, j, o)
	return j
}

func (j *loneJoin[V]) put(key int64) {
	j.t.Helper()
	if _, err := j.store.Put(mixedKey(key), j.next, j.value(j.next), j.next); err != nil {
		j.t.Fatal(err)
	}
	if j.next++; j.next%500 == 0 {
		commit(j.t, j.store, j.next)
	}
}

// meet looks for a key, which must have rows of these times.
func (j *loneJoin[V]) meet(key int64, times ...int64) {
	j.t.Helper()
	rows, err := j.store.AppendRows(nil, mixedKey(key), j.next-loneWindow, j.next)
	if err != nil || !slices.EqualFunc(rows, times, func(r state.Row[V], at int64) bool { return r.Start == at }) {
		j.t.Fatalf("key %d has %v, %v; want the times %v", key, rows, err, times)
	}
}

// run puts n rows of new keys, and meets each so many rows later. It counts anew.
func (j *loneJoin[V]) run(n, ago int64) {
	j.t.Helper()
	j.decoded, j.reads = 0, 0
	for range n {
		if j.put(j.next); j.next > ago {
			j.meet(j.next-1-ago, j.next-1-ago)
		}
	}
}

func (j *loneJoin[V]) cached() int64 {
	_, cached := j.store.Bytes()
	return cached
}

func loneText(n int64) string { return strconv.FormatInt(n, 10) }

func TestKeysWithOneRowTakeLittleOfTheCache(t *testing.T) {
	j := openLone(t, state.Options{}, loneText)
	j.run(3*loneWindow, loneWindow/2)
	if perRow := j.cached() / (2 * loneWindow); perRow > 40 {
		t.Errorf("a row takes %d bytes beside its layer", perRow)
	}
	if j.run(5000, 10); j.reads > few || j.decoded > 5000/500*10+few {
		t.Errorf("rows of a moment ago cost %d reads, and %d were decoded", j.reads, j.decoded)
	}
}

func TestARowThatIsMetAgainOrGetsCompanyComesToTheShelf(t *testing.T) {
	j := openLone(t, state.Options{}, loneText)
	j.run(loneWindow, loneWindow)
	j.decoded, j.reads = 0, 0
	for key := int64(10_000); key < 10_200; key++ {
		j.meet(key, key)
		j.meet(key, key)
		j.meet(key, key)
	}
	if j.decoded != 2*200 {
		t.Errorf("three lookups of 200 rows have decoded %d", j.decoded)
	}
	j.decoded = 0
	for key := int64(11_000); key < 11_200; key++ {
		j.put(key)
		j.meet(key, key, j.next-1)
		j.meet(key, key, j.next-1)
	}
	if j.decoded != 200 || j.reads > few {
		t.Errorf("200 keys with a second row cost %d reads, and %d rows were decoded", j.reads, j.decoded)
	}
}

func TestRowsStayOnTheShelfWhereKeysComeAgain(t *testing.T) {
	j := openLone(t, state.Options{}, loneText)
	for key := range int64(loneWindow / 2) {
		j.put(key)
		j.put(key)
		if was := key - 1000; was >= 0 {
			j.meet(was, 2*was, 2*was+1)
		}
	}
	if j.decoded > 0 {
		t.Errorf("%d rows were decoded", j.decoded)
	}
}

func TestRowsStayOnTheShelfWhereEachIsMetSeveralTimes(t *testing.T) {
	j := openLone(t, state.Options{}, loneText)
	for key := range int64(loneWindow) {
		j.put(key)
		for was := max(key-1000, 0); was <= key; was += 400 {
			j.meet(was, was)
		}
	}
	if j.decoded > 0 {
		t.Errorf("%d rows were decoded", j.decoded)
	}
}

func TestStructsSkipTheShelfOnlyIfItWouldSeldomSpareDecoding(t *testing.T) {
	testkit.Sequential(t)
	type order struct{ ID string }
	j := openLone(t, state.Options{CacheBytes: 7 << 19, ApplyBytes: 1}, func(n int64) order { return order{loneText(n)} })
	j.run(3*loneWindow, loneWindow-10)
	if j.run(loneWindow, loneWindow-10); j.reads > few {
		t.Errorf("late partners cost %d reads", j.reads)
	}
	j.run(10_000, 1000)
	if j.run(10_000, 1000); j.decoded > 0 {
		t.Errorf("with early partners %d rows were decoded", j.decoded)
	}
}

func TestWrittenLayersStayWithinTheCacheWhileTheirRowsAreAskedFor(t *testing.T) {
	testkit.Sequential(t)
	for _, c := range []struct {
		budget int64
		fits   bool
	}{{64 << 20, true}, {8 << 20, true}, {4 << 20, false}} {
		budget := state.NewBudget(c.budget)
		j := openLone(t, state.Options{Budget: budget, ApplyBytes: 1}, loneText)
		j.run(4*loneWindow, loneWindow-10) // until the rows from before the first review have left the shelf
		j.run(loneWindow, loneWindow-10)
		if dirty, cached := budget.Used(); j.reads <= few != c.fits || dirty+cached > min(budget.Layers()*3/4, 170*loneWindow) {
			t.Errorf("in %d bytes the store takes %d, and has read its base %d times", c.budget, dirty+cached, j.reads)
		}
		if j.store.Shrink(0); j.cached() > 64<<10 {
			t.Errorf("%d bytes are left of the cache", j.cached())
		}
	}
}
