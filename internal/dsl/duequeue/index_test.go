// SPDX-License-Identifier: Apache-2.0

package duequeue_test

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/dsl/duequeue"
)

type entry struct {
	at  int64
	key string
}

func compare(a, b entry) int { return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.key, b.key)) }

func TestKeysLeaveByTimeAndThenByTheirBytes(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	for name, timeAt := range map[string]func(step int64) int64{
		"windows":   func(step int64) int64 { return step / 700 },
		"shuffled":  func(step int64) int64 { return step - 2000 - rnd.Int64N(300) },
		"backwards": func(step int64) int64 { return -step },
		"extremes":  func(int64) int64 { return []int64{math.MinInt64, -1, 0, math.MaxInt64}[rnd.IntN(4)] },
	} {
		t.Run(name, func(t *testing.T) {
			var x duequeue.Index
			var want []entry
			for step := range int64(6000) {
				e := entry{timeAt(step), fmt.Sprint("a long prefix ", rnd.IntN(900))[:rnd.IntN(4)*5]}
				if rnd.IntN(4) > 0 {
					e.key = fmt.Sprint("a long prefix ", rnd.IntN(900))
				}
				x.Add(e.at, []byte(e.key))
				i, _ := slices.BinarySearchFunc(want, e, compare)
				want = slices.Insert(want, i, e)
				leaving := rnd.IntN(2)
				if rnd.IntN(50) == 0 {
					x.Shrink()
				}
				if step%1000 == 999 {
					checkAll(t, &x, want)
					leaving = len(want) - rnd.IntN(2)*100
				}
				for range leaving {
					first := x.FirstTime()
					if at, key := x.First(); first != at || (entry{at, string(key)}) != want[0] {
						t.Fatalf("step %d: first is %d %q at %d, want %v", step, at, key, first, want[0])
					}
					x.RemoveFirst()
					want = want[1:]
				}
			}
		})
	}
}

func checkAll(t *testing.T, x *duequeue.Index, want []entry) {
	t.Helper()
	var got []entry
	for at, key := range x.All() {
		if got = append(got, entry{at, string(key)}); x.Lacks(key) {
			t.Fatalf("%q is there, and is said to be lacking", key)
		}
	}
	if slices.SortFunc(got, compare); !slices.Equal(got, want) || x.Len() != len(want) {
		t.Fatalf("%d keys, Len %d, want %d", len(got), x.Len(), len(want))
	}
	if coming := x.Coming(make([][]byte, 3)); string(coming[0]) != want[0].key {
		t.Fatalf("%q is coming, want %q", coming[0], want[0].key)
	}
	coming := x.Coming(make([][]byte, len(want)))
	if later := slices.Collect(x.Later(1)); !slices.EqualFunc(later, coming[1:], bytes.Equal) {
		t.Fatalf("%q come later, want %q", later, coming[1:])
	}
}

// passing returns a function that adds a new key, and removes the first one if there are more than most.
func passing(x *duequeue.Index, most int) func() {
	var n uint64
	var key [8]byte
	return func() {
		n++
		binary.BigEndian.PutUint64(key[:], n)
		if x.Add(int64(n), key[:]); x.Len() > most {
			x.RemoveFirst()
		}
	}
}

func TestKeysThatHaveLeftCostNoMemoryAndDoNotCloudTheFilter(t *testing.T) {
	const most = 2000
	var x duequeue.Index
	pass := passing(&x, most)
	for range 100 * most {
		pass()
	}
	if x.Bytes() < 16*most || x.Bytes() > 100*most {
		t.Errorf("%d keys of 8 bytes take %d bytes", most, x.Bytes())
	}
	unsure := 0
	for i := range 10_000 {
		if !x.Lacks(fmt.Append(nil, "absent ", i)) {
			unsure++
		}
	}
	if unsure > 300 {
		t.Errorf("%d of 10,000 absent keys may be there", unsure)
	}
}

func TestAKeyThatLeavesAtOnceAllocatesNothing(t *testing.T) {
	var x duequeue.Index
	if n := testing.AllocsPerRun(2000, passing(&x, 0)); n > 0 {
		t.Errorf("%v allocations per key", n)
	}
}
