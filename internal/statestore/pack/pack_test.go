// SPDX-License-Identifier: Apache-2.0

package pack_test

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/millrace/millrace/internal/statestore/keyhash"
	"github.com/millrace/millrace/internal/statestore/pack"
	"github.com/millrace/millrace/internal/testkit"
)

// A modelled is a table beside a map with the same rows.
type modelled struct {
	*pack.Table
	t     *testing.T
	seed  *keyhash.Seed
	limit int64
	rows  map[string][]byte
}

func newModelled(t *testing.T, limit int64) *modelled {
	seed := keyhash.NewSeed()
	return &modelled{pack.New(seed), t, seed, limit, map[string][]byte{}}
}

func keyOf(n int) []byte {
	if n == 0 {
		return nil
	}
	return fmt.Appendf(nil, "%0*d", n%20, n)
}

func (m *modelled) put(n, length int) bool {
	key, value := keyOf(n), bytes.Repeat([]byte{byte(len(m.rows) + length)}, length)
	kept := m.Put(m.seed.Sum(key), key, value, m.limit)
	if m.rows[string(key)] = value; !kept {
		delete(m.rows, string(key))
	}
	if m.Bytes() > m.limit {
		m.t.Fatalf("the table takes %d bytes of %d", m.Bytes(), m.limit)
	}
	return kept
}

func (m *modelled) check(keys int) {
	m.t.Helper()
	for n := range keys {
		key := keyOf(n)
		got, ok := m.Get(m.seed.Sum(key), key)
		if want, has := m.rows[string(key)]; ok != has || !bytes.Equal(got, want) {
			m.t.Fatalf("key %q has %x, %v, want %x, %v", key, got, ok, want, has)
		}
		if ok && m.Prefetch([]uint64{m.seed.Sum(key)}) != 1 {
			m.t.Fatalf("Prefetch does not count key %q", key)
		}
	}
	if m.Len() != len(m.rows) {
		m.t.Fatalf("%d rows, want %d", m.Len(), len(m.rows))
	}
}

func TestATableHasWhatWasPutAndKept(t *testing.T) {
	testkit.Sequential(t)
	for _, limit := range []int64{40 << 10, 300 << 10, math.MaxInt64} {
		m, r := newModelled(t, limit), rand.New(rand.NewPCG(1, 2))
		for range 20 {
			for range 3000 {
				if n := r.IntN(3000); r.IntN(4) > 0 {
					m.put(n, r.IntN(1<<r.IntN(14)))
				} else {
					m.Delete(m.seed.Sum(keyOf(n)), keyOf(n))
					delete(m.rows, string(keyOf(n)))
				}
			}
			m.check(3000)
		}
	}
}

func TestOnlyRowsUpToTheLongestAreKept(t *testing.T) {
	m := newModelled(t, math.MaxInt64)
	if !m.put(0, pack.LongestRow) || m.put(0, pack.LongestRow+1) {
		t.Error("the limit is not at LongestRow")
	}
	m.check(1)
}

func TestRowsThatChangeTheirLengthUseTheirHolesAgain(t *testing.T) {
	testkit.Sequential(t)
	const keys, usual = 10_000, 10 + 100 + pack.RowBytes
	for limit, most := range map[int64]int64{math.MaxInt64: keys * usual * 3 / 2, keys * usual * 5 / 4: math.MaxInt64} {
		m, r := newModelled(t, limit), rand.New(rand.NewPCG(1, 2))
		for i := range 20 * keys {
			if !m.put(i%keys, 50+r.IntN(101)) || m.Bytes() > most {
				t.Fatalf("limit %d: after %d changes there are %d rows in %d bytes", limit, i, m.Len(), m.Bytes())
			}
		}
		m.check(keys)
	}
}
