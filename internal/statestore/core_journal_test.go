// SPDX-License-Identifier: Apache-2.0

package statestore_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/millrace/millrace/internal/debug/invariant"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
)

// A buffer is a store with duplicates. Its rows are written as key@start, which is their value too.
type buffer struct {
	t *testing.T
	*statestore.WindowStore[string, string]
}

func openBuffer(t *testing.T, values serde.Serde[string]) buffer {
	return buffer{t, statestore.OpenWindow("s", serde.String, values, statestore.WindowOptions{Retention: 100, Duplicates: true}, bases(t), statestore.Options{})}
}

func (b buffer) put(rows ...string) {
	b.t.Helper()
	for _, row := range rows {
		var key string
		var start int64
		_, err := fmt.Sscan(strings.Replace(row, "@", " ", 1), &key, &start)
		ok, putErr := b.Put(key, start, row, start)
		if noError(b.t, err, putErr); !ok {
			b.t.Fatalf("%s is refused", row)
		}
	}
}

// wantChangelog commits, and compares the values of the changelog's rows. A tombstone is "-".
func (b buffer) wantChangelog(want ...string) {
	b.t.Helper()
	l, err := b.Seal()
	noError(b.t, err)
	var got []string
	noError(b.t, b.Commit(l, statestore.Header{}), l.Each(func(c statestore.Change) error {
		if c.Value == nil {
			got = append(got, "-")
		} else if string(c.Key) != "clock" {
			got = append(got, string(c.Value))
		}
		return nil
	}))
	if !slices.Equal(got, want) {
		b.t.Errorf("the changelog gets %q, want %q", got, want)
	}
}

func (b buffer) wantRows(sc *statestore.WindowScan[string, string], want ...string) {
	b.t.Helper()
	var got []string
	for sc.Next() {
		got = append(got, sc.Value())
	}
	if sc.Err() != nil || !slices.Equal(got, want) {
		b.t.Errorf("the scan has %q, %v; want %q", got, sc.Err(), want)
	}
}

func TestDuplicatesAreLoggedInTheirOrderAndScannedByKey(t *testing.T) {
	b := openBuffer(t, serde.String)
	b.put("c@5", "a@7", "b@1", "a@2")
	open := b.All(statestore.Backward)
	b.wantChangelog("c@5", "a@7", "b@1", "a@2")
	b.put("z@9", "b@9", "y@9", "x@9") // in the same memory
	b.wantRows(open, "c@5", "b@1", "a@7", "a@2")
	b.wantRows(b.FetchRange(opt.Some("b"), opt.Some("b"), 0, 9, statestore.Forward), "b@1", "b@9")
	b.wantRows(b.Committed().Fetch("a", 0, 9, statestore.Forward), "a@2", "a@7")
	b.wantChangelog("z@9", "b@9", "y@9", "x@9")
	noError(t, b.Flush())
	b.wantRows(b.All(statestore.Forward), "a@2", "a@7", "b@1", "b@9", "c@5", "x@9", "y@9", "z@9")
}

func TestDuplicatesThatExpireBeforeTheSealAreNotLogged(t *testing.T) {
	b := openBuffer(t, serde.String)
	b.put("c@51", "b@50", "a@150")
	b.wantChangelog("c@51", "a@150")
	b.wantRows(b.All(statestore.Forward), "a@150", "c@51")
}

func TestDuplicatesThatAreDeletedBeforeTheSealAreNotLogged(t *testing.T) {
	b := openBuffer(t, serde.String)
	b.put("old@1")
	b.wantChangelog("old@1")
	b.put("b@2", "a@2", "b@2")
	for key, start := range map[string]int64{"old": 1, "b": 2} {
		_, err := b.Delete(key, start, 3)
		noError(t, err)
	}
	b.put("c@4")
	b.wantChangelog("a@2", "c@4", "-")
	b.put("e@5", "d@5")
	b.wantChangelog("e@5", "d@5")
}

func TestADuplicateThatCannotBeEncodedFailsTheSealAndLosesNoOther(t *testing.T) {
	values, bad := serde.String, errors.New("bad")
	values.Append = func(dst []byte, v string) ([]byte, error) {
		if v == "bad@2" {
			return append(dst, "half"...), bad
		}
		return append(dst, v...), nil
	}
	b := openBuffer(t, values)
	b.put("a@1", "bad@2", "c@3")
	if _, err := b.Seal(); !errors.Is(err, bad) {
		t.Errorf("Seal: %v, want the serde's error", err)
	}
	_, err := b.Delete("bad", 2, 3)
	noError(t, err)
	b.wantChangelog("a@1", "c@3")
}

func TestADuplicateWhoseSerdePanicsLeavesNoRow(t *testing.T) {
	values := serde.String
	values.Append = func(dst []byte, v string) ([]byte, error) {
		if dst = append(dst, v...); v == "a@2" {
			panic("bad")
		}
		return dst, nil
	}
	b := openBuffer(t, values)
	b.put("a@1")
	func() {
		defer func() { _ = recover() }()
		b.put("a@2")
	}()
	b.put("a@3")
	if rows, err := b.AppendRows(nil, "a", 0, 9); err != nil || len(rows) != 2 {
		t.Errorf("the key has %v, %v", rows, err)
	}
	b.wantChangelog("a@1", "a@3")
}

func TestADuplicateThatIsChangedAfterItsPutFailsTheSeal(t *testing.T) {
	if !invariant.Enabled {
		t.Skip("found under -tags invariants only")
	}
	s := statestore.OpenWindow("s", serde.String, serde.Bytes, statestore.WindowOptions{Duplicates: true}, bases(t), statestore.Options{})
	v := []byte("value")
	_, err := s.Put("k", 1, v, 1)
	noError(t, err)
	v[0] = 'V'
	if _, err := s.Seal(); !errors.Is(err, statestore.ErrModified) {
		t.Errorf("Seal: %v, want ErrModified", err)
	}
}

func TestTheMemoryOfDuplicatesIsCountedAndFreed(t *testing.T) {
	const rows, size, listBytes = 1000, 1000, 32
	b := openBuffer(t, serde.String)
	fill := func() {
		for range rows {
			_, err := b.Put("k", 1, strings.Repeat("v", size), 1)
			noError(t, err)
		}
	}
	fill()
	if dirty, _ := b.Bytes(); dirty < rows*size || dirty > 3*rows*size || b.Dirty() != rows {
		t.Errorf("%d open rows take %d bytes", b.Dirty(), dirty)
	}
	commit(t, b, 1)
	if _, cached := b.Bytes(); cached > rows*size*5/4 {
		t.Errorf("the commit leaves %d bytes: more than the shelf's rows", cached)
	}
	b.put("a@2")
	b.Shrink(0)
	if _, cached := b.Bytes(); cached > 10*size {
		t.Errorf("%d bytes are left after Shrink", cached)
	}
	b.wantChangelog("a@2")
	fill()
	commit(t, b, 2)
	_, busy := b.Bytes()
	b.put("a@3")
	commit(t, b, 3)
	if _, calm := b.Bytes(); calm > busy-rows*listBytes {
		t.Errorf("a commit of one row leaves %d of %d bytes", calm, busy)
	}
}

// The buffers take turns, so each gets memory that the other has used.
func TestDuplicatesOfAnyLengthStayWhole(t *testing.T) {
	moving := serde.String
	moving.Append = func(dst []byte, v string) ([]byte, error) { return append(slices.Clone(dst), v...), nil }
	rng := rand.New(rand.NewPCG(1, 2))
	buffers := []buffer{openBuffer(t, serde.String), openBuffer(t, moving)}
	var open [2][]string
	for n := range 3000 {
		i := rng.IntN(len(buffers))
		b, value := buffers[i], strings.Repeat(string(rune('a'+n%26)), 1+rng.IntN(200))
		if rng.IntN(30) == 0 {
			value = strings.Repeat(value[:1], 1+rng.IntN(1<<rng.IntN(22)))
		}
		key := fmt.Sprint("k", n)
		_, err := b.Put(key, 1, value, 1)
		if noError(t, err); n%7 == 0 {
			b.wantRows(b.FetchRange(opt.Some(key), opt.Some(key), 0, 9, statestore.Forward), value)
		}
		if open[i] = append(open[i], value); rng.IntN(300) == 0 {
			b.wantChangelog(open[i]...)
			open[i] = nil
		}
	}
	for i, b := range buffers {
		b.wantChangelog(open[i]...)
	}
}

func TestReadersAndTheWorkerSortABufferAtOnce(t *testing.T) {
	b := openBuffer(t, serde.String)
	var readers sync.WaitGroup
	defer readers.Wait()
	for round := range 50 {
		key := fmt.Sprint("k", round)
		b.put(key+"@2", "z@1", key+"@1", "a@1")
		commit(t, b, int64(round))
		for range 3 {
			readers.Go(func() { b.wantRows(b.Committed().Fetch(key, 0, 9, statestore.Forward), key+"@1", key+"@2") })
		}
		if round%10 == 9 {
			noError(t, b.Flush())
		}
	}
}

func TestADuplicateThatIsDeletedInALaterBufferNeverReachesTheBase(t *testing.T) {
	base := &deletesBase{BackingStore: bases(t)}
	b := buffer{t, statestore.OpenWindow("s", serde.String, serde.String, statestore.WindowOptions{Duplicates: true}, base, statestore.Options{})}
	b.put("b@1", "a@1")
	b.wantChangelog("b@1", "a@1")
	_, err := b.Delete("b", 1, 2)
	b.wantChangelog("-")
	if noError(t, err, b.Flush()); base.deletes > 0 {
		t.Errorf("the base has got %d deletions", base.deletes)
	}
	b.wantRows(b.All(statestore.Forward), "a@1")
}
