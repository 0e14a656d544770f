// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"strconv"
	"testing"

	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/serde"
)

// newLong returns a store beside its model, in which the key "hot" has a row at each even time below 2*rows. It counts the
// values that are decoded.
func newLong(t *testing.T, seed uint64, o WindowOptions, cache, rows int64) (s *shelved, decoded *int) {
	s, base := newShelved(t, seed)
	values, decoded := serde.Int64, new(int)
	values.Decode = func(b []byte) (int64, error) { *decoded++; return serde.Int64.Decode(b) }
	s.buffer = OpenWindow("s", serde.String, values, o, base, Options{CacheBytes: cache})
	s.timedCore = &s.buffer.c.timedCore
	for i := range rows {
		s.must(s.buffer.Put("hot", 2*i, i, 2*i))
		s.rows["hot"] = append(s.rows["hot"], Row[int64]{Start: 2 * i, Value: i, Timestamp: 2 * i})
	}
	s.commit()
	return s, decoded
}

func TestNarrowLookupsOfALongKeyReadLittleMoreThanTheirRows(t *testing.T) {
	const rows, lookups = 20_000, 2000
	s, decoded := newLong(t, 1, WindowOptions{Duplicates: true}, 256<<10, rows)
	for range lookups {
		i := s.rnd.Int64N(rows - 1)
		if got, err := s.buffer.AppendRows(nil, "hot", 2*i, 2*i+2); err != nil || len(got) != 2 || got[0].Value != i || got[1].Value != i+1 {
			t.Fatalf("from %d on there are %v, %v", 2*i, got, err)
		}
	}
	if *decoded > 20*lookups {
		t.Errorf("%d lookups of two rows have decoded %d", lookups, *decoded)
	}
	if m := s.buffer.Misses(); m.Long < lookups/2 || m.Long+m.Single > lookups {
		t.Errorf("%d lookups count as %+v", lookups, m)
	}
}

func TestAllRowsOfALongKeyComeByPages(t *testing.T) {
	testkit.Sequential(t)
	const rows, to = 100_000, 1 << 30
	s, _ := newLong(t, 1, WindowOptions{Duplicates: true}, 256<<10, rows)
	next := int64(0)
	for end := int64(-1); end != to; {
		page, upTo, err := s.buffer.AppendFirstRows(nil, "hot", end+1, to)
		if end = upTo; err != nil || len(page) == 0 || len(page) > rows/3 {
			t.Fatalf("the page from row %d has %d rows, %v", next, len(page), err)
		}
		for _, r := range page {
			if next++; r.Value != next-1 {
				t.Fatalf("row %d is %+v", next-1, r)
			}
		}
	}
	if next != rows {
		t.Errorf("%d of %d rows came", next, rows)
	}
}

func TestALateRowMovesFewOthersUnlessLookupsNeedThemAll(t *testing.T) {
	const rows = 3 * maxMoved
	for from, want := range map[int64]int{2*rows - 10: maxMoved, 0: rows + 1} {
		s, _ := newLong(t, 1, WindowOptions{Duplicates: true}, 16<<20, rows)
		s.check("hot", from)
		s.put("hot", 1)
		if held := s.keyCache.find(s.hash([]byte("hot")), []byte("hot")); held.rows.Len() != want {
			t.Errorf("after a lookup from %d and a late row the shelf has %d rows, want %d", from, held.rows.Len(), want)
		}
		s.check("hot", 0)
	}
}

func TestLookupsOfALongKeyAreRightWhileItIsShortenedAndFilledAgain(t *testing.T) {
	testkit.Sequential(t)
	const rows = maxMoved + 500
	for seed := range uint64(6) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			o := WindowOptions{Duplicates: seed%2 == 0, Listed: seed%2 == 1, ByTime: seed > 3}
			s, _ := newLong(t, seed, o, []int64{16 << 20, 1 << 20, 256 << 10}[seed%3], rows)
			for now := int64(2 * rows); now < 2*rows+300; now++ {
				switch s.keyCache.long.listed = 0; s.rnd.IntN(10) {
				case 0:
					s.commit()
				case 1, 2, 3:
					s.put("hot", s.rnd.Int64N(2000))
				case 4:
					s.put("hot", now)
				case 5:
					s.check("hot", s.rnd.Int64N(2000))
				default:
					s.step("hot", now, 100)
				}
			}
			s.check("hot", 0)
		})
	}
}
