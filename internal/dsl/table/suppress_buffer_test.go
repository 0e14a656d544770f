// SPDX-License-Identifier: Apache-2.0

package table

import (
	"fmt"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
)

// A bufferScene is a buffer in which key number n has the time n/10.
type bufferScene struct {
	*testing.T
	*buffer[string, int]
}

func newBufferScene(t *testing.T, memory int64) *bufferScene {
	s := &bufferScene{T: t}
	db, err := statestore.Memory().Open("task")
	s.check(err)
	base, err := db.Base("held")
	s.check(err)
	places, rows := bufferedKeySerde(serde.String), bufferedChangeSerde(serde.Int)
	store := &bufferStore{KeyValueCore: statestore.NewKeyValueCore("held", statestore.CodecOf(places), statestore.CodecOf(rows), base, statestore.Options{CacheBytes: memory})}
	s.buffer = &buffer[string, int]{keys: places, rows: rows, core: store, store: statestore.Typed[*statestore.KeyValueStore[bufferedKey[string], bufferedChange[int]]](store)}
	store.of = &s.bufferState
	return s
}

func (s *bufferScene) check(err error) {
	if err != nil {
		s.Helper()
		s.Fatal(err)
	}
}

func bufferKey(n int) string { return fmt.Sprintf("%05d", n) }

// add adds the keys [from, to), the last one first.
func (s *bufferScene) add(from, to int) {
	for n := to - 1; n >= from; n-- {
		s.check(s.load())
		s.core.Prefetcher()([][]byte{[]byte(bufferKey(n)), nil, []byte(bufferKey(n + 1))}, nil)
		c, err := s.cell(bufferKey(n))
		s.check(err)
		s.check(s.set(c, bufferedChange[int]{at: int64(n / 10), now: opt.Some(n)}))
	}
}

// leave expects the keys [from, to) to be those up to the time of the last.
func (s *bufferScene) leave(from, to int) {
	s.Helper()
	s.check(s.load())
	s.check(s.takeUpTo(int64((to-1)/10), 0, nil, func(key string, h bufferedChange[int]) error {
		if key != bufferKey(from) || h.now.Value != from {
			return fmt.Errorf("%s left with %d, want %d", key, h.now.Value, from)
		}
		from++
		return nil
	}))
	if from != to {
		s.Fatalf("keys left up to %d, want up to %d", from, to)
	}
}

// has expects the store to have so many rows and time rows.
func (s *bufferScene) has(rows, times int) {
	s.Helper()
	s.check(s.load())
	got, sc := []int{0, 0}, s.store.All(statestore.Forward)
	for p := range sc.Seq() {
		if p.timed {
			got[1]++
		} else {
			got[0]++
		}
	}
	if s.check(sc.Err()); !slices.Equal(got, []int{rows, times}) || s.count != rows {
		s.Fatalf("the store has %d rows and time rows, the buffer counts %d; want %d and %d", got, s.count, rows, times)
	}
}

func TestABufferHasTimeRowsOnlyWhileItsIndexIsTooLarge(t *testing.T) {
	s := newBufferScene(t, 64<<10)
	s.add(0, 1500)
	s.has(1500, 0)
	s.add(1000, 6000)
	s.has(6000, 6000)
	s.loaded = false // a restart
	s.leave(0, 4000)
	s.has(2000, 2000)
	s.leave(4000, 5900)
	s.has(100, 0)
	s.add(5950, 7500)
	s.leave(5900, 7500)
	s.has(0, 0)
}

func TestTimeRowsOfAnEarlierReleaseAreDeleted(t *testing.T) {
	s := newBufferScene(t, 1<<20)
	for n := range 30 {
		if n < 20 {
			s.check(s.store.Put(bufferedKey[string]{key: bufferKey(n)}, bufferedChange[int]{at: int64(n / 10), now: opt.Some(n)}, 0))
		}
		if n >= 5 { // some are missing, and some lack their rows
			s.check(s.store.Put(bufferedKey[string]{timed: true, at: int64(n / 10), key: bufferKey(n)}, bufferedChange[int]{mark: true}, 0))
		}
	}
	s.has(20, 0)
	s.leave(0, 20)
}

func TestABufferThatIsRestoredIntoLessMemoryGetsTimeRows(t *testing.T) {
	s := newBufferScene(t, 4<<10)
	for n := range 500 {
		s.check(s.store.Put(bufferedKey[string]{key: bufferKey(n)}, bufferedChange[int]{at: int64(n / 10), now: opt.Some(n)}, 0))
	}
	s.has(500, 500)
	s.leave(0, 500)
}

// Each time, most rows leave together, and the others stay for the next window.
func TestRowsThatHaveLeftDoNotMakeAnIndexTooLarge(t *testing.T) {
	s := newBufferScene(t, 64<<10)
	s.add(0, 200)
	for from := 0; from < 10_000; from += 2000 {
		s.add(from+200, from+2200)
		s.has(2200, 0)
		s.leave(from, from+2000)
	}
}

// changes commits, and returns the number of rows that have changed since the last time.
func (s *bufferScene) changes() int {
	l, err := s.core.Seal()
	if s.check(err); l == nil {
		return 0
	}
	defer func() { s.check(s.core.Commit(l, statestore.Header{})) }()
	return l.Len()
}

func TestARestartWritesLittleMoreThanTheTimeRowsThatAreMissing(t *testing.T) {
	s := newBufferScene(t, 64<<10)
	s.add(0, 6000)
	for missing, most := range []int{0, 30} {
		if missing > 0 {
			s.check(s.store.Delete(bufferedKey[string]{timed: true, at: 7, key: bufferKey(77)}, 0))
		}
		s.changes()
		s.loaded = false
		if s.has(6000, 6000); s.changes() > most {
			t.Errorf("with %d missing, more than %d rows were written", missing, most)
		}
	}
}

func TestARestartBetweenPortionsKeepsTheTimeRows(t *testing.T) {
	s := newBufferScene(t, 64<<10)
	s.add(0, 6000)
	s.leave(0, 5000)
	s.changes()
	if s.check(s.read(true)); s.changes() > 0 {
		t.Error("rows were written")
	}
	s.leave(5000, 6000)
}

func TestASpilledBufferFindsARowThatIsAddedWhereAPortionHasPassed(t *testing.T) {
	s := newBufferScene(t, 64<<10)
	s.add(0, 6000)
	for _, rows := range []int{303, 2} {
		s.check(s.takeUpTo(1000, 0, &plan.Portions{Left: rows, Stop: func() bool { return true }}, func(string, bufferedChange[int]) error { return nil }))
	}
	s.has(5695, 5695)
	s.add(301, 305)
	s.leave(301, 6000)
}

// beginSpill adds rows from key number n on, until the buffer begins to spill. It returns the next number.
func (s *bufferScene) beginSpill(n int) int {
	for ; s.moving == nil; n++ {
		s.add(n, n+1)
	}
	return n
}

func TestABufferWritesItsTimeRowsAFewWithEachNewRow(t *testing.T) {
	s := newBufferScene(t, 64<<10)
	for n := range 6000 {
		if s.add(n, n+1); s.changes() > 2+movedPerRow {
			t.Fatalf("row %d has changed more than %d rows of the store", n, 2+movedPerRow)
		}
	}
	s.has(6000, 6000)
	s.leave(0, 6000)
}

func TestRowsLeaveInOrderWhileABufferSpills(t *testing.T) {
	for _, restart := range []bool{false, true} {
		s := newBufferScene(t, 64<<10)
		n := s.beginSpill(0)
		if !(&bufferStore{of: &s.bufferState}).Spilled() {
			t.Error("the move is not reported before its end")
		}
		s.add(n, n+50)
		s.leave(0, 1000)
		s.loaded = !restart
		s.add(n+50, 6000)
		s.has(5000, 5000)
		s.leave(1000, 6000)
		s.has(0, 0)
	}
}

func TestABufferThatEmptiesWhileItSpillsGetsItsIndexBack(t *testing.T) {
	s := newBufferScene(t, 64<<10)
	n := s.beginSpill(0) / 10 * 10
	s.leave(0, n)
	rows := s.count + n/movedPerRow + 2
	s.add(n, n+rows)
	s.has(rows, 0)
}
