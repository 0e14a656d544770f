// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"cmp"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/millrace/millrace/internal/statestore/keyhash"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/serde"
)

// twins returns keys in pairs that the table of times can't tell apart.
func twins(seed *keyhash.Seed, n int) (keys []string) {
	seen := map[uint64]int{}
	for i := 0; len(keys) < n; i++ {
		tag := seed.Sum([]byte(strconv.Itoa(i))) >> 32
		if other, ok := seen[tag]; ok {
			keys = append(keys, strconv.Itoa(other), strconv.Itoa(i))
		}
		seen[tag] = i
	}
	return keys
}

// A shelved is a join buffer, a listed window store or a session store beside its model.
type shelved struct {
	*timedCore
	t        *testing.T
	rnd      *rand.Rand
	buffer   *WindowStore[string, int64]
	sessions *SessionStore[string, int64]

	rows, committed map[string][]Row[int64]
}

func newShelved(t *testing.T, seed uint64) (*shelved, BackingStore) {
	s := &shelved{t: t, rnd: rand.New(rand.NewPCG(seed, 1)), rows: map[string][]Row[int64]{}, committed: map[string][]Row[int64]{}}
	db, err := Memory().Open("task")
	s.must(true, err)
	t.Cleanup(func() { db.Close() })
	base, err := db.Base("s")
	s.must(true, err)
	return s, base
}

func (s *shelved) must(_ bool, err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func timeOfRow(r Row[int64]) int64 { return max(r.Start, r.End) }

func (s *shelved) put(key string, at int64) {
	r := Row[int64]{Start: at, Value: s.rnd.Int64(), Timestamp: at}
	if s.buffer != nil {
		s.putWindow(key, r)
	} else {
		r.Start, r.End = at-[]int64{0, 0, 7, 1 << 32}[s.rnd.IntN(4)], at
		if s.drop(key, r); s.rnd.IntN(5) > 0 {
			s.must(s.sessions.Put(key, r.Start, at, r.Value, at))
		} else {
			c, err := s.sessions.Cell(key, r.Start, at)
			s.must(err == nil && s.sessions.Set(c, r.Value, at), err)
		}
	}
	s.rows[key] = append(slices.Clone(s.rows[key]), r)
	slices.SortStableFunc(s.rows[key], func(a, b Row[int64]) int {
		return cmp.Or(cmp.Compare(a.End, b.End), cmp.Compare(a.Start, b.Start))
	})
}

func (s *shelved) putWindow(key string, r Row[int64]) {
	if s.buffer.Options().Listed {
		s.drop(key, r)
		if s.rnd.IntN(5) == 0 {
			c, err := s.buffer.Cell(key, r.Start)
			s.must(err == nil && s.buffer.Set(c, r.Value, r.Start), err)
			return
		}
	}
	s.must(s.buffer.Put(key, r.Start, r.Value, r.Start))
}

func (s *shelved) drop(key string, r Row[int64]) {
	s.rows[key] = slices.DeleteFunc(slices.Clone(s.rows[key]), func(o Row[int64]) bool { return o.Start == r.Start && o.End == r.End })
}

func (s *shelved) removeNewest(key string) {
	if len(s.rows[key]) == 0 {
		return
	}
	r := s.rows[key][len(s.rows[key])-1]
	if s.drop(key, r); s.buffer != nil {
		s.must(s.buffer.Delete(key, r.Start, 0))
	} else {
		s.must(s.sessions.Remove(key, r.Start, r.End, 0))
	}
}

func (s *shelved) check(key string, from int64) {
	list := s.sessions.AppendSessions
	if s.buffer != nil {
		list = s.buffer.AppendRows
	}
	want := slices.DeleteFunc(slices.Clone(s.rows[key]), func(r Row[int64]) bool { return timeOfRow(r) < from || timeOfRow(r) <= s.clock.floor })
	got, err := list(nil, key, from, math.MaxInt64)
	if err != nil || !slices.Equal(got, want) {
		s.t.Fatalf("key %s from %d has %v, %v; want %v", key, from, got, err, want)
	}
	if len(want) > 0 && s.buffer != nil && s.buffer.Options().Listed && s.rnd.IntN(5) == 0 {
		if v, _, _, err := s.buffer.Get(key, want[0].Start); v != want[0].Value {
			s.t.Fatalf("key %s has %d, %v; want %v", key, v, err, want[0])
		}
	}
}

func (s *shelved) commit() {
	l, err := s.Seal()
	s.must(true, cmp.Or(err, s.Commit(l, Header{})))
	s.committed = maps.Clone(s.rows)
}

func (s *shelved) step(key string, now, window int64) {
	switch n := s.rnd.IntN(1000); {
	case n < 300:
		s.put(key, now)
	case n < 350:
		s.put(key, now-s.rnd.Int64N(2*window))
	case n < 352: // too many for the shelf
		for i := range int64(60) {
			s.put(key, now-i)
		}
	case n < 450:
		s.removeNewest(key)
	case n < 470:
		s.commit()
	case n < 471:
		s.Discard()
		s.rows = maps.Clone(s.committed)
	case n < 473:
		s.Shrink(s.rnd.Int64N(4000))
	case n < 490:
		s.keyCache.futile = surveyEvery - 1
	case n < 495:
		s.check(key, now-s.rnd.Int64N(4*window))
	default:
		s.check(key, now-window)
	}
}

func TestLookupsAreRightWhileKeysLeaveTheKeyCacheAndComeBack(t *testing.T) {
	testkit.Sequential(t)
	hashes := keyhash.NewSeed()
	keys := twins(hashes, 40)
	for i := range 60 {
		keys = append(keys, "key\x00"+strconv.Itoa(i))
	}
	for _, seed := range testkit.Seeds(t, 48) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			s, base := newShelved(t, seed)
			o, window := Options{CacheBytes: 3000 + s.rnd.Int64N(9000), ApplyBytes: 1 << s.rnd.IntN(17)}, 4+s.rnd.Int64N(20)
			if kept, needed := s.rnd.Int64N(4)*window, s.rnd.Int64N(3)*window/2; seed%2 == 0 {
				w := WindowOptions{Retention: kept, Needed: needed, Duplicates: seed%3 > 0, Listed: seed%3 == 0, ByTime: seed%8 == 0}
				s.buffer = OpenWindow("s", serde.String, serde.Int64, w, base, o)
				s.timedCore = &s.buffer.c.timedCore
			} else {
				s.sessions = OpenSession("s", serde.String, serde.Int64, SessionOptions{Retention: kept, Needed: needed, Brief: seed%4 == 1}, base, o)
				s.timedCore = &s.sessions.c.timedCore
			}
			s.seed = hashes
			for i := range int64(10_000) {
				s.step(keys[s.rnd.IntN(len(keys))], 59_900+i/40, window) // across the end of a segment
			}
			if m := s.Misses(); m.Filtered == 0 || m.Single == 0 {
				t.Errorf("the run has not reached the evicted keys: %+v", m)
			}
		})
	}
}

// The shelf has room, so that no eviction hides a row that was lost when it was dropped as unneeded.
func TestLookupsAreRightWhileUnneededRowsLeaveTheKeyCache(t *testing.T) {
	testkit.Sequential(t)
	for _, seed := range testkit.Seeds(t, 12) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			s, base := newShelved(t, seed)
			const window = 8
			if seed%3 == 0 {
				s.sessions = OpenSession("s", serde.String, serde.Int64, SessionOptions{Needed: window / 2, Brief: seed%2 == 0}, base, Options{})
				s.timedCore = &s.sessions.c.timedCore
			} else {
				s.buffer = OpenWindow("s", serde.String, serde.Int64, WindowOptions{Needed: window / 2, Listed: true}, base, Options{})
				s.timedCore = &s.buffer.c.timedCore
			}
			for i := range int64(10_000) {
				s.step(strconv.Itoa(s.rnd.IntN(5)), 59_900+i/10, window)
			}
		})
	}
}

// At some number of rows the key outgrows its share of the shelf. Its first row is then no longer the only one elsewhere.
func TestAKeyThatOutgrowsTheKeyCacheKeepsAllItsRows(t *testing.T) {
	for n := range int64(120) {
		s, base := newShelved(t, 0)
		s.buffer = OpenWindow("s", serde.String, serde.Int64, WindowOptions{Duplicates: true}, base, Options{CacheBytes: 16_000})
		s.timedCore = &s.buffer.c.timedCore
		for i := range 100 {
			s.put(strconv.Itoa(i), 5)
			s.check("none", 5)
		}
		s.put("later", 10)
		s.put("at once", 10)
		s.check("at once", 0) // a scan brings it to the shelf
		for i := range n {
			s.put("later", 11+i)
			s.put("at once", 10)
		}
		s.check("later", 5)
		s.check("at once", 5)
	}
}

// The note that the eviction leaves would say that the key has one row, also after it has got another.
func TestAnEvictedKeyThatAScanBringsBackKeepsAllItsRows(t *testing.T) {
	s, base := newShelved(t, 1)
	s.buffer = OpenWindow("s", serde.String, serde.Int64, WindowOptions{Duplicates: true}, base, Options{CacheBytes: 64 << 10})
	s.timedCore = &s.buffer.c.timedCore
	s.put("first", 10)
	s.commit()
	s.Discard() // the shelf begins after this row
	s.put("k", 100)
	h := s.keyCache
	for i := range 100 {
		s.put(strconv.Itoa(i), 200)
	}
	s.commit()
	h.rotate()
	h.rotate()
	s.check("k", 0)
	if h.times.Newest() < 100 {
		t.Fatal("no key was evicted")
	}
	s.put("k", 50)
	g := h.find(s.hash([]byte("k")), []byte("k"))
	h.youngBytes -= g.shed(100)
	s.check("k", 20)
}
