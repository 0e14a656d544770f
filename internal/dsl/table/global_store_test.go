// SPDX-License-Identifier: Apache-2.0

package table

import (
	"errors"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/serde"
)

// A readBase counts its reads.
type readBase struct {
	statestore.BackingStore
	reads int
}

func (b *readBase) About() int64 { return b.BackingStore.(statestore.Counted).About() }

func (b *readBase) AppendGet(dst, key []byte) ([]byte, bool, error) {
	b.reads++
	return b.BackingStore.AppendGet(dst, key)
}

// globalOf returns a global store, and a function that commits a change of it.
func globalOf[V any](t *testing.T, values serde.Serde[V]) (*globalStore[string, V], func(error)) {
	return globalOn(t, values, &readBase{}, statestore.Options{})
}

func globalOn[V any](t *testing.T, values serde.Serde[V], base *readBase, o statestore.Options) (*globalStore[string, V], func(error)) {
	if base.BackingStore == nil {
		db, err := statestore.Memory().Open("global")
		if err != nil {
			t.Fatal(err)
		}
		if base.BackingStore, err = db.Base("g"); err != nil {
			t.Fatal(err)
		}
	}
	s := openGlobal("g", serde.String, values, base, o)
	return s, func(changed error) {
		t.Helper()
		l, err := s.Seal()
		if err = errors.Join(changed, err, s.Commit(l, statestore.Header{}), s.Flush()); err != nil {
			t.Fatal(err)
		}
	}
}

func writerOf[V any](s *globalStore[string, V]) *statestore.KeyValueStore[string, V] {
	return statestore.Typed[*statestore.KeyValueStore[string, V]](s)
}

func TestLookupsOfAGlobalTableFollowItsCommits(t *testing.T) {
	s, commit := globalOf(t, serde.String)
	rows := s.rows()
	for _, key := range []string{"k", ""} {
		expect := func(want string, ok bool, at int64) {
			t.Helper()
			for range 2 {
				if row, timestamp, err := rows(key); row.Value != want || row.OK != ok || timestamp != at || err != nil {
					t.Fatalf("row %q is %v at %d, %v; want %q, %t at %d", key, row, timestamp, err, want, ok, at)
				}
			}
			if n := testing.AllocsPerRun(10, func() { _, _, _ = rows(key) }); n > 0 {
				t.Errorf("%v allocations per lookup", n)
			}
		}
		expect("", false, 0)
		err := writerOf(s).Put(key, "first", 1)
		expect("", false, 0)
		commit(err)
		expect("first", true, 1)
		commit(writerOf(s).Put(key, "", 2))
		expect("", true, 2)
		commit(writerOf(s).Delete(key, 3))
		expect("", false, 0)
	}
}

func TestAJoinerMayChangeItsRowOfAGlobalTable(t *testing.T) {
	s, commit := globalOf(t, serde.Bytes)
	commit(writerOf(s).Put("k", []byte("row"), 1))
	for range 3 {
		row, _, err := s.rows()("k")
		if string(row.Value) != "row" || err != nil {
			t.Fatalf("the row is %q, %v", row.Value, err)
		}
		clear(row.Value)
	}
}

func TestALookupNamesTheGlobalTableWhoseRowCannotBeDecoded(t *testing.T) {
	values := serde.String
	values.Decode = func([]byte) (string, error) { return "", errors.ErrUnsupported }
	s, commit := globalOf(t, values)
	commit(writerOf(s).Put("k", "row", 1))
	for range 2 {
		if row, _, err := s.rows()("k"); row.OK || !errors.Is(err, errors.ErrUnsupported) || !strings.Contains(err.Error(), "store g") {
			t.Errorf("the row is %v, %v", row, err)
		}
	}
}

func TestAGlobalTableThatFitsOnlyPackedIsNotReadAgain(t *testing.T) {
	for name, restart := range map[string]bool{"first start": false, "restart": true} {
		t.Run(name+", cached decoded", func(t *testing.T) { lookUpAll(t, serde.String, restart) })
		t.Run(name+", cached encoded", func(t *testing.T) { lookUpAll(t, serde.Bytes, restart) })
	}
}

func TestANewGlobalTableIsLookedUpWithoutReads(t *testing.T) {
	base := &readBase{}
	s, commit := globalOn(t, serde.String, base, statestore.Options{})
	for n := range 100 {
		commit(writerOf(s).Put(strconv.Itoa(n), "row", 1))
	}
	s.Trim()
	for n := range 200 {
		if row, _, err := s.rows()(strconv.Itoa(n)); row.OK != (n < 100) || err != nil || base.reads > 0 {
			t.Fatalf("row %d is %v, %v, after %d reads of the base", n, row, err, base.reads)
		}
	}
}

func lookUpAll[V string | []byte](t *testing.T, values serde.Serde[V], restart bool) {
	const keys = 30_000
	base, options := &readBase{}, statestore.Options{CacheBytes: 2 << 20}
	s, commit := globalOn(t, values, base, options)
	want := map[string]string{}
	put := func(n int, value string) error {
		want[strconv.Itoa(n)] = value
		return writerOf(s).Put(strconv.Itoa(n), V(value), int64(n))
	}
	for n := range keys {
		if err := put(n, "first"); err != nil {
			t.Fatal(err)
		}
	}
	if restart {
		commit(nil)
		s, commit = globalOn(t, values, base, options)
	}
	rows := s.rows()
	for round := range 6 {
		delete(want, strconv.Itoa(100+round))
		commit(errors.Join(put(round, "second"), put(keys+round, "new"), writerOf(s).Delete(strconv.Itoa(100+round), 0)))
		s.Trim()
		base.reads = 0
		for n := range 2 * keys {
			row, timestamp, err := rows(strconv.Itoa(n))
			if value, has := want[strconv.Itoa(n)]; string(row.Value) != value || row.OK != has || has && timestamp != int64(n) || err != nil {
				t.Fatalf("round %d: row %d is %v at %d, %v; want %q", round, n, row, timestamp, err, value)
			}
		}
	}
	if base.reads > 100 {
		t.Errorf("%d lookups read the base", base.reads)
	}
}
