// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
)

// A buffered is a store whose keys come and go, beside its model.
type buffered struct {
	*KeyValueStore[string, string]
	t               testing.TB
	rows, committed map[string]string
	logged          map[string]string // by the changelog
	records         int               // of the changelog
	rounds          int               // of churn
}

func newBuffered(t testing.TB, cache int64) *buffered {
	db, err := Memory().Open("task")
	if err != nil {
		t.Fatal(err)
	}
	base, err := db.Base("s")
	b := &buffered{t: t, rows: map[string]string{}, committed: map[string]string{}, logged: map[string]string{}}
	b.must(err)
	b.KeyValueStore = OpenKeyValue("s", serde.String, serde.String, base, Options{CacheBytes: cache, ApplyBytes: 64 << 10})
	b.ExpectScans()
	t.Cleanup(func() { b.must(errors.Join(b.Close(), db.Close())) })
	return b
}

func (b *buffered) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b *buffered) put(key, v string) {
	b.must(b.Put(key, v, int64(len(v))))
	b.rows[key] = v
}

func (b *buffered) remove(key string) {
	b.must(b.Delete(key, 0))
	delete(b.rows, key)
}

func (b *buffered) commit() {
	l, err := b.Seal()
	b.must(err)
	if l != nil {
		b.must(l.Each(func(c Change) error {
			if b.records++; c.Value == nil {
				delete(b.logged, string(c.Key))
			} else {
				b.logged[string(c.Key)] = string(c.Value)
			}
			return nil
		}))
	}
	b.must(b.Commit(l, Header{}))
	if b.committed = maps.Clone(b.rows); !maps.Equal(b.logged, b.rows) {
		b.t.Fatalf("the changelog has %v, want %v", b.logged, b.rows)
	}
}

// open opens a scan, and returns a function that reads and checks it.
func (b *buffered) open(most int, from, to opt.V[string], o Order) (check func()) {
	var want []string
	for _, k := range slices.Sorted(maps.Keys(b.rows)) {
		if k >= from.Value && (!to.OK || k <= to.Value) {
			want = append(want, fmt.Sprint(k, "=", b.rows[k], "@", len(b.rows[k])))
		}
	}
	if o == Backward {
		slices.Reverse(want)
	}
	sc := b.First(most, from, to, o)
	return func() {
		var got []string
		for sc.Next() {
			got = append(got, fmt.Sprint(sc.Key(), "=", sc.Value(), "@", sc.Timestamp()))
		}
		if b.must(sc.Err()); !slices.Equal(got, want[:min(most, len(want))]) {
			b.t.Fatalf("%d rows from %v to %v, order %v: %v, want %v", most, from, to, o, got, want)
		}
	}
}

// churn fills the buffer and empties it by a scan, so many times. It returns how many of the scans read the layers.
func (b *buffered) churn(rounds, rows int) (slow int) {
	for round := range rounds {
		b.rounds++
		for i := range rows {
			b.put(fmt.Sprint("churn/", b.rounds, "/", i), "v")
		}
		sc, n := b.Prefix([]byte("churn/"), Forward), 0
		if sc.rows.live == nil {
			slow++
		}
		for key := range sc.Seq() {
			b.remove(key)
			n++
		}
		if n != rows {
			b.t.Fatalf("round %d has found %d of %d rows", round, n, rows)
		}
	}
	return slow
}

func TestScansOfABufferStopPassingTheRowsThatHaveLeft(t *testing.T) {
	b := newBuffered(t, 16<<20)
	if slow := b.churn(1000, 20); slow > 50 {
		t.Errorf("%d of 1000 scans have read the layers", slow)
	}
	if b.commit(); b.records > 50*20 {
		t.Errorf("the changelog has %d tombstones", b.records)
	}
	if n := len(b.c.live.rows); n > 20+fewStale {
		t.Errorf("%d rows are kept for an empty store", n)
	}
}

func TestScansOfAQueueStopCopyingTheRowsBehindItsHead(t *testing.T) {
	b := newBuffered(t, 16<<20)
	for i := range 500 {
		b.put(fmt.Sprint(i), "v")
	}
	for range 300 {
		sc := b.All(Forward)
		sc.Next()
		b.must(sc.Close())
	}
	if b.c.live == nil {
		t.Error("scans still read the layers")
	}
}

func TestScansThatWasteNothingStayWithTheBuffers(t *testing.T) {
	b := newBuffered(t, 16<<20)
	for i := range 500 {
		b.put(fmt.Sprint(i), "v")
		b.open(1000, opt.None[string](), opt.None[string](), Forward)()
	}
	if b.c.live != nil {
		t.Error("the store has gathered its rows")
	}
}

func TestAStoreWithoutAHandleStaysWithTheBuffers(t *testing.T) {
	b := newBuffered(t, 16<<20)
	b.KeyValueStore = OpenKeyValue("s", serde.String, serde.String, b.c.base, Options{})
	if slow := b.churn(100, 20); slow != 100 {
		t.Errorf("%d of 100 scans have read the layers", slow)
	}
}

func TestLiveRowsAreGivenUp(t *testing.T) {
	const cache = 1 << 20
	for name, then := range map[string]func(b *buffered){
		"without scans": func(b *buffered) {
			for range 10_000 {
				b.put("hot", "v")
			}
		},
		"beyond their memory": func(b *buffered) {
			for i := range 5 {
				b.put(fmt.Sprint(i), strings.Repeat("v", cache/16))
			}
		},
		"when memory is short": func(b *buffered) { b.Shrink(0) },
	} {
		b := newBuffered(t, cache)
		b.churn(100, 20)
		if b.put("stays", "v"); b.c.live == nil {
			t.Fatal("the store has not gathered its rows")
		}
		if then(b); b.c.live != nil {
			t.Errorf("live rows stay %s", name)
		}
		b.open(100, opt.None[string](), opt.None[string](), Forward)()
	}
}

func TestLiveRowsCountAsCacheAndOnlyIfTheyFit(t *testing.T) {
	for cache, want := range map[int64]bool{16 << 20: true, 512 << 10: false} {
		b := newBuffered(t, cache)
		b.put("large", strings.Repeat("v", 100<<10))
		b.commit()
		b.Shrink(0)
		b.churn(100, 20)
		if _, cached := b.Bytes(); b.c.live != nil != want || cached > 100<<10 != want {
			t.Errorf("a cache of %d has %d bytes, with live rows: %v", cache, cached, b.c.live != nil)
		}
	}
}

func TestAValueAmongTheLiveRowsIsLent(t *testing.T) {
	b := newBuffered(t, 16<<20)
	b.churn(100, 20)
	b.put("k", "v")
	if c, err := b.Cell("k"); err != nil || !c.Lent() {
		t.Errorf("a scan may hold the value of %+v, %v", c, err)
	}
}

func TestScansOfLiveRowsSeeTheStoreAsItWas(t *testing.T) {
	testkit.Sequential(t)
	live := 0
	for _, seed := range testkit.Seeds(t, 20) {
		b, rnd := newBuffered(t, []int64{16 << 20, 256 << 10}[seed%2]), rand.New(rand.NewPCG(seed, 1))
		keys := []int{30, 900}[seed/2%2]
		key := func() string { return strings.TrimPrefix(fmt.Sprint(rnd.IntN(keys)), "0") } // also the empty one
		bound := func() opt.V[string] { return []opt.V[string]{{}, opt.Some(key())}[rnd.IntN(2)] }
		var open []func()
		for step := range 4000 {
			switch dice := rnd.IntN(500); {
			case dice == 0:
				b.Discard()
				b.rows = maps.Clone(b.committed)
			case dice < 5:
				b.commit()
			case dice < 50:
				if step%8 == 0 { // as if many scans had gone before
					b.c.waste.keys.Add(4 * minWasteLimit)
					b.c.waste.limit = 0
				}
				if b.c.live != nil {
					live++
				}
				open = append(open, b.open(1+rnd.IntN(keys), bound(), bound(), []Order{Forward, Backward}[rnd.IntN(2)]))
			case dice < 100 && len(open) > 0:
				open[0]()
				open = open[1:]
			case dice < 300 && step%2000 < 1000 || dice < 150:
				b.remove(key())
			default:
				b.put(key(), fmt.Sprint(step))
			}
		}
		for _, check := range open {
			check()
		}
		b.commit()
	}
	if live < 1000 {
		t.Errorf("only %d scans have read live rows", live)
	}
}

func BenchmarkBuffer(b *testing.B) {
	for _, rows := range []int{10, 1000} {
		b.Run(fmt.Sprint("rows=", rows), func(b *testing.B) {
			s := newBuffered(b, 16<<20)
			for i := 0; i < b.N; i += 100_000 {
				s.churn(min(b.N-i, 100_000)/rows, rows)
				s.commit()
			}
		})
	}
}
