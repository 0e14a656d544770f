// SPDX-License-Identifier: Apache-2.0

package agg

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit"
)

// A modelled is a bag beside the counts that it must have.
type modelled struct {
	bag    *bag
	counts map[string]int64
}

func (m *modelled) add(key string, n int64) {
	m.bag = m.bag.add([]byte(key), n)
	if m.counts[key] += n; m.counts[key] <= 0 {
		delete(m.counts, key)
	}
}

func (m *modelled) check(t *testing.T) {
	t.Helper()
	var want []byte
	var total int64
	for _, key := range slices.Sorted(maps.Keys(m.counts)) {
		n := m.counts[key]
		want = append(binary.AppendUvarint(binary.AppendUvarint(want, uint64(n)), uint64(len(key))), key...)
		if total += n; total > m.bag.size() || string(m.bag.nth(total-n)) != key || string(m.bag.nth(total-1)) != key {
			t.Fatalf("%q is not at the indexes before %d of %d", key, total, m.bag.size())
		}
	}
	if got := m.bag.appendTo(nil); !bytes.Equal(got, want) || m.bag.size() != total || m.bag.distinct() != len(m.counts) {
		t.Fatalf("%d keys count %d, want %d and %d:\n%q\n%q", m.bag.distinct(), m.bag.size(), len(m.counts), total, got, want)
	}
}

func TestBagsAndTheirClonesChangeApart(t *testing.T) {
	for _, seed := range testkit.Seeds(t, 40) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		keys := make([]string, 2+rnd.IntN(1500))
		for i := range keys[1:] { // the last one is empty
			keys[i] = strings.Repeat("k", rnd.IntN(3)*int(seed%3)) + fmt.Sprint(rnd.IntN(3000)) + strings.Repeat("\x00", rnd.IntN(1+int(seed%4*seed%4*50)))
		}
		all := []*modelled{{counts: map[string]int64{}}}
		for step := range 6000 {
			m, other := all[rnd.IntN(len(all))], all[rnd.IntN(len(all))]
			switch op := rnd.IntN(1000); {
			case op < 10:
				if len(all) < 3 {
					other = new(modelled)
					all = append(all, other)
				}
				*other = modelled{m.bag.clone(), maps.Clone(m.counts)}
			case op < 12 && m != other && step < 3000:
				m.bag = m.bag.merge(other.bag)
				for key, n := range other.counts {
					m.counts[key] += n
				}
			case op < 14 && step > 4000: // as Top trims, down to a few keys or none
				for left := rnd.IntN(4); m.bag.distinct() > left; {
					last := m.bag.last()
					delete(m.counts, string(last))
					m.bag = m.bag.add(last, -m.bag.size())
				}
			case op < 16:
				var err error
				if m.bag, err = readBag(m.bag.appendTo(nil), func(key []byte) ([]byte, error) { return key, nil }); err != nil {
					t.Fatal(err)
				}
			case op < 22:
				m.check(t)
			default:
				m.add(keys[rnd.IntN(len(keys))], []int64{1, 1, 1, 127, -1, -200}[rnd.IntN(6)])
			}
		}
		for _, m := range all {
			m.check(t)
		}
	}
}

func TestKeysThatChangeWhenTheyAreReadFindTheirPlace(t *testing.T) {
	for _, kept := range []int{0, 1, 500, 999, 1000} {
		var stored *bag
		m, read := modelled{counts: map[string]int64{}}, 0
		for i := range 1000 {
			stored = stored.add(fmt.Appendf(nil, "%04d", i), 2)
		}
		var err error
		m.bag, err = readBag(stored.appendTo(nil), func(key []byte) ([]byte, error) {
			if read++; read > kept { // the first is the one before it again
				key = fmt.Appendf(nil, "%04d", (2*kept-read+1000)%1000)
			}
			m.counts[string(key)] += 2
			return key, nil
		})
		if err != nil {
			t.Fatal(err)
		}
		m.check(t)
	}
}

func TestCountsBeyondAnInt64AreDamage(t *testing.T) {
	stored := appendItem(appendItem(nil, item{[]byte("a"), math.MaxInt64}), item{[]byte("b"), 1})
	if _, err := readBag(stored, func(key []byte) ([]byte, error) { return key, nil }); !errors.Is(err, errDamaged) {
		t.Errorf("got %v", err)
	}
}

func TestABagWhoseKeysMoveOnStaysShallowAndSmall(t *testing.T) {
	var b *bag
	key := func(n int) []byte { return binary.BigEndian.AppendUint64(nil, uint64(n)) }
	for n := range 200_000 {
		if b = b.add(key(n), 1); n >= 1000 {
			b = b.add(key(n-1000), -1)
		}
	}
	depth, nodes := 0, 0
	for level := []node{b.root}; len(level) > 0; depth++ {
		var below []node
		for _, n := range level {
			if nodes, below = nodes+1, append(below, n.below...); len(n.items) > leafBytes || len(n.below) > fanOut {
				t.Fatalf("a node has %d bytes and %d nodes", len(n.items), len(n.below))
			}
		}
		level = below
	}
	if depth > 5 || nodes > 100 {
		t.Errorf("1000 keys take %d nodes in %d levels", nodes, depth)
	}
}

func TestChangingACountOfOnesOwnBagAllocatesNothing(t *testing.T) {
	var b *bag
	keys := make([][]byte, 500)
	for i := range keys {
		keys[i] = fmt.Appendf(nil, "a key of more than thirty-two bytes, number %d", i)
		b = b.clone().add(keys[i], 1)
	}
	if n := testing.AllocsPerRun(20, func() {
		for _, key := range keys {
			b = b.add(key, 1)
		}
	}); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
