// SPDX-License-Identifier: Apache-2.0

package statestore_test

import (
	"testing"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/serde"
)

// A fetching is a window store whose rows are all in its base. It counts the values that it decodes.
type fetching struct {
	*statestore.WindowStore[string, []byte]
	t       *testing.T
	decoded int
}

func openFetching(t *testing.T, valueBytes int, rows map[string]int64) *fetching {
	return openFetchingWith(t, statestore.WindowOptions{Listed: true}, valueBytes, rows)
}

func openFetchingWith(t *testing.T, o statestore.WindowOptions, valueBytes int, rows map[string]int64) *fetching {
	f, values := &fetching{t: t}, serde.Bytes
	values.Decode = func(b []byte) ([]byte, error) { f.decoded++; return serde.Bytes.Decode(b) }
	f.WindowStore = statestore.OpenWindow("s", serde.String, values, o, bases(t), statestore.Options{})
	for key, n := range rows {
		for at := range n {
			_, err := f.Put(key, at, make([]byte, valueBytes), at)
			noError(t, err)
		}
	}
	commit(t, f, 1)
	noError(t, f.Flush())
	f.Shrink(0)
	return f
}

// newest checks the first row of a backward Fetch, and returns how many values that has decoded.
func (f *fetching) newest(key string, want int64) int {
	f.t.Helper()
	before := f.decoded
	sc := f.Fetch(key, 0, 1<<40, statestore.Backward)
	if !sc.Next() || sc.Key() != key || sc.Start() != want || sc.Timestamp() != want {
		f.t.Fatalf("the newest row of %s is %s@%d, %v; want %d", key, sc.Key(), sc.Start(), sc.Err(), want)
	}
	if noError(f.t, sc.Close()); sc.Next() {
		f.t.Fatal("a closed scan goes on")
	}
	return f.decoded - before
}

func TestAFewRowsOfAKeyAreFetchedFromMemory(t *testing.T) {
	f := openFetching(t, 1, map[string]int64{"few": 256})
	if first, second := f.newest("few", 255), f.newest("few", 255); first != 256 || second != 0 {
		t.Errorf("two scans decode %d and %d values, want 256 and 0", first, second)
	}
}

func TestALongFetchThatEndsEarlySeldomReadsMore(t *testing.T) {
	for valueBytes, rows := range map[int]int64{1: 5000, 1 << 18: 100} {
		f := openFetching(t, valueBytes, map[string]int64{"many": rows, "few": 2})
		for range 200 {
			f.newest("many", rows-1)
		}
		if most := 200 + 4*min(258, 2<<20/valueBytes); f.decoded > most {
			t.Errorf("200 scans for one of %d rows decode %d values, want at most %d", rows, f.decoded, most)
		}
		for range 100 {
			f.newest("few", 1)
		}
		if decoded := f.newest("few", 1); decoded > 0 {
			t.Errorf("another key still decodes %d values", decoded)
		}
	}
}

func TestAFetchFromMemoryHasItsOwnRows(t *testing.T) {
	f := openFetching(t, 1, nil)
	c, err := f.Cell("k", 1)
	noError(t, err)
	f.Set(c, []byte("first"), 1)
	sc := f.Fetch("k", 0, 9, statestore.Forward)
	if c, err = f.Cell("k", 1); err != nil || !c.Lent() {
		t.Errorf("the value that the scan holds may be changed in place: %v", err)
	}
	f.Set(c, []byte("second"), 2)
	if !sc.Next() || string(sc.Value()) != "first" || sc.Next() {
		t.Errorf("the scan has %q", sc.Value())
	}
}
