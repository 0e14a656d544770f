// SPDX-License-Identifier: Apache-2.0

package ktable

import (
	"errors"
	"strings"
	"testing"

	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
)

// globalOf returns a global store, and a function that commits a change of it.
func globalOf[V any](t *testing.T, values serde.Serde[V]) (*globalStore[string, V], func(error)) {
	db, err := state.Memory().Open("global")
	if err != nil {
		t.Fatal(err)
	}
	base, err := db.Base("g")
	if err != nil {
		t.Fatal(err)
	}
	s := openGlobal("g", serde.String, values, base, state.Options{})
	return s, func(changed error) {
		t.Helper()
		l, err := s.Seal()
		if err = errors.Join(changed, err, s.Commit(l, state.Header{}), s.Flush()); err != nil {
			t.Fatal(err)
		}
	}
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
		err := s.Put(key, "first", 1)
		expect("", false, 0)
		commit(err)
		expect("first", true, 1)
		commit(s.Put(key, "", 2))
		expect("", true, 2)
		commit(s.Delete(key, 3))
		expect("", false, 0)
	}
}

func TestAJoinerMayChangeItsRowOfAGlobalTable(t *testing.T) {
	s, commit := globalOf(t, serde.Bytes)
	commit(s.Put("k", []byte("row"), 1))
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
	commit(s.Put("k", "row", 1))
	for range 2 {
		if row, _, err := s.rows()("k"); row.OK || !errors.Is(err, errors.ErrUnsupported) || !strings.Contains(err.Error(), "store g") {
			t.Errorf("the row is %v, %v", row, err)
		}
	}
}
