// SPDX-License-Identifier: Apache-2.0

package statestore_test

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/encoding/keyorder"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/window"
)

func valuesIn[K any](t *testing.T, sc *statestore.Scan[K, int]) (values []int) {
	t.Helper()
	for _, v := range sc.Seq() {
		values = append(values, v)
	}
	if err := sc.Err(); err != nil {
		t.Fatal(err)
	}
	return values
}

// eachRange calls check with all pairs of bounds, and the indexes of the keys between them.
func eachRange[K any](ascending []K, check func(from, to opt.V[K], want []int)) {
	n := len(ascending)
	for i := -1; i < n; i++ {
		for j := range n + 1 {
			var want []int
			for k := max(i, 0); k <= min(j, n-1); k++ {
				want = append(want, k)
			}
			check(opt.V[K]{Value: ascending[max(i, 0)], OK: i >= 0}, opt.V[K]{Value: ascending[min(j, n-1)], OK: j < n}, want)
		}
	}
}

// scansInOrder checks all ranges of some keys, while they are partly and wholly committed.
func scansInOrder[K any](t *testing.T, keys serde.Serde[K], ascending ...K) {
	t.Helper()
	s, _ := open(t, state.KeyValue[K, int]("s").Keys(keys), statestore.Options{})
	for _, rest := range []int{0, 1} {
		commit(t, s, int64(rest))
		for i := rest; i < len(ascending); i += 2 {
			if err := s.Put(ascending[i], i, 0); err != nil {
				t.Fatal(err)
			}
		}
	}
	check := func(scan func(from, to opt.V[K], o statestore.Order) *statestore.Scan[K, int], most int) {
		eachRange(ascending, func(from, to opt.V[K], want []int) {
			for _, o := range []statestore.Order{statestore.Forward, statestore.Backward} {
				if got := valuesIn(t, scan(from, to, o)); !slices.Equal(got, want[:min(most, len(want))]) {
					t.Errorf("%s from %v to %v, order %v, at most %d: got %v of %v", keys.Name, from, to, o, most, got, want)
				}
				slices.Reverse(want)
			}
		})
	}
	check(s.Range, math.MaxInt)
	check(func(from, to opt.V[K], o statestore.Order) *statestore.Scan[K, int] { return s.First(2, from, to, o) }, 2)
	commit(t, s, 2)
	check(s.Committed().Range, math.MaxInt)
	check(s.Range, math.MaxInt)
}

func TestRangesAreInTheOrderOfKeys(t *testing.T) {
	scansInOrder(t, serde.Int64, math.MinInt64, -7, -2, -1, 0, 3, 9, math.MaxInt64)
	scansInOrder(t, serde.Int8, -128, -1, 0, 127)
	scansInOrder(t, serde.Uint8, 0, 127, 128, 255)
	scansInOrder(t, serde.Float64, math.Inf(-1), -7.5, -2, -1e-9, 0, 0.5, 3, math.Inf(1))
	scansInOrder(t, serde.Time, time.Time{}, time.Unix(-1, 5), time.Unix(0, 0), time.Unix(1e9, 0))
	scansInOrder(t, opt.Serde(serde.Int32), opt.Some[int32](-1), opt.Some[int32](1))
	in := func(key, start int64) window.Key[int64] { return window.Key[int64]{Key: key, Start: start} }
	scansInOrder(t, window.TimeKey(serde.Int64, time.Second), in(-2, 0), in(-2, 1000), in(-1, 0), in(0, 0), in(5, 1000))
	type id struct{ Day, Number uint32 }
	scansInOrder(t, defaultKeys[id](t), id{1, 5}, id{1, 300}, id{200, 0})
	scansInOrder(t, printed("%020d"), 0, 9, 10, 1000)
}

func defaultKeys[K any](t *testing.T) serde.Serde[K] {
	t.Helper()
	keys, err := serde.ForKey[K]()
	if err != nil {
		t.Fatal(err)
	}
	return keys
}

func printed(format string) serde.Serde[int64] {
	return serde.Serde[int64]{
		Name:   format,
		Append: func(dst []byte, n int64) ([]byte, error) { return fmt.Appendf(dst, format, n), nil },
		Decode: func(src []byte) (int64, error) { return strconv.ParseInt(string(src), 10, 64) },
	}
}

func rangeError[K any](t *testing.T, keys serde.Serde[K], from, to K) error {
	t.Helper()
	s, _ := open(t, state.KeyValue[K, int]("s").Keys(keys), statestore.Options{})
	valuesIn(t, s.All(statestore.Forward))
	valuesIn(t, s.Range(opt.Some(from), opt.Some(from), statestore.Forward))
	sc := s.Range(opt.Some(from), opt.Some(to), statestore.Forward)
	sc.Next()
	return sc.Err()
}

func TestBoundsThatTheEncodingCannotKeepAreRejected(t *testing.T) {
	type event struct {
		User   string
		Number int64
	}
	events := defaultKeys[event](t)
	for name, err := range map[string]error{
		"numbers in JSON":     rangeError(t, serde.JSON[int64](), 9, 10),
		"strings in JSON":     rangeError(t, serde.JSON[string](), "a", "b"),
		"structs in JSON":     rangeError(t, serde.JSON[event](), event{"a", 9}, event{"a", 10}),
		"digits":              rangeError(t, printed("%d"), 9, 10),
		"negative digits":     rangeError(t, printed("%020d"), -9, 10),
		"strings in a struct": rangeError(t, events, event{"aa", 0}, event{"b", 0}),
		"a negative field":    rangeError(t, events, event{"a", -1}, event{"a", 1}),
	} {
		if !errors.Is(err, statestore.ErrUnordered) {
			t.Errorf("%s: got %v, want ErrUnordered", name, err)
		}
	}
	if err := rangeError(t, events, event{"a", 0}, event{"a", math.MaxInt64}); err != nil {
		t.Errorf("the events of one user: %v", err)
	}
}

func TestWindowsAndSessionsOfSignedKeysAreFound(t *testing.T) {
	ascending := []int64{-7, -2, 0, 3, 9}
	w := statestore.OpenWindow("w", serde.Int64, serde.Int, statestore.WindowOptions{Size: 10, Retention: 1e6}, bases(t), statestore.Options{})
	s := statestore.OpenSession("s", serde.Int64, serde.Int, statestore.SessionOptions{Retention: 1e6}, bases(t), statestore.Options{})
	for i, key := range ascending {
		_, errWindow := w.Put(key, 10, i, 10)
		_, errSession := s.Put(key, 10, 10, i, 10)
		if err := errors.Join(errWindow, errSession); err != nil {
			t.Fatal(err)
		}
	}
	eachRange(ascending, func(from, to opt.V[int64], want []int) {
		var windows, sessions []int
		for sc := w.FetchRange(from, to, 0, 100, statestore.Forward); sc.Next(); {
			windows = append(windows, sc.Value())
		}
		for sc := s.FindRange(from, to, 0, 100, statestore.Forward); sc.Next(); {
			sessions = append(sessions, sc.Value())
		}
		slices.Sort(windows)
		slices.Sort(sessions)
		if !slices.Equal(windows, want) || !slices.Equal(sessions, want) {
			t.Errorf("from %v to %v: windows %v, sessions %v, want %v", from, to, windows, sessions, want)
		}
	})
}

func TestRangesOfWindowedKeysCompareTheKeyFirst(t *testing.T) {
	type key = window.Key[string]
	keys := window.TimeKey(serde.String, time.Second)
	s, _ := open(t, state.KeyValue[key, int]("s").Keys(keys), statestore.Options{})
	var bounds []key // ascending; those with the times in the middle are rows
	isRow := func(i int) bool { return i%4 == 1 || i%4 == 2 }
	for _, name := range []string{"", "a", "a\x00", "a\x00\x00\x01", "a\x00b", "ab", "b"} {
		for _, start := range []int64{-1, 0, 1 << 41, math.MaxInt64} {
			if bounds = append(bounds, key{Key: name, Start: start}); isRow(len(bounds) - 1) {
				if err := s.Put(bounds[len(bounds)-1], len(bounds)-1, 0); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	check := func(scan func(from, to opt.V[key], o statestore.Order) *statestore.Scan[key, int]) {
		eachRange(bounds, func(from, to opt.V[key], want []int) {
			want = slices.DeleteFunc(want, func(i int) bool { return !isRow(i) })
			for _, o := range []statestore.Order{statestore.Forward, statestore.Backward} {
				if got := valuesIn(t, scan(from, to, o)); !slices.Equal(got, want) {
					t.Fatalf("from %#v to %#v, order %v: got %v, want %v", from, to, o, got, want)
				}
				slices.Reverse(want)
			}
		})
	}
	check(s.Range)
	commit(t, s, 1)
	check(s.Range)
	check(s.Committed().Range)
}

func TestWindowedKeysWithZeroBytesAreInOrder(t *testing.T) {
	var texts []window.Key[string]
	var sessions []window.SessionKey[[]byte]
	for _, name := range []string{"", "\x00", "\x00\x00", "a", "a\x00", "a\x00\x00\x01", "a\x00\x00\x01\x00", "a\x00b", "b"} {
		for _, at := range []int64{5, 1 << 41} {
			texts = append(texts, window.Key[string]{Key: name, Start: at})
			sessions = append(sessions, window.SessionKey[[]byte]{Key: []byte(name), Start: at, End: at})
		}
	}
	scansInOrder(t, window.TimeKey(serde.String, time.Second), texts...)
	scansInOrder(t, window.SessionKeys(serde.Bytes), sessions...)
}

func TestAScanFailsAtAWindowedKeyThatIsTooFarFromItsPlace(t *testing.T) {
	type key = window.Key[string]
	const rows = keyorder.MaxHeld + 10
	s, _ := open(t, state.KeyValue[key, int]("s").Keys(window.TimeKey(serde.String, time.Second)), statestore.Options{})
	for i := range rows {
		if err := s.Put(key{Key: "a\x00\x00", Start: int64(i)}, i, 0); err != nil {
			t.Fatal(err)
		}
	}
	for _, o := range []statestore.Order{statestore.Forward, statestore.Backward} {
		if got := valuesIn(t, s.All(o)); len(got) != rows {
			t.Errorf("order %v: got %d rows of one key, want %d", o, len(got), rows)
		}
	}
	if err := s.Put(key{Key: "a", Start: 1 << 41}, -1, 0); err != nil {
		t.Fatal(err)
	}
	commit(t, s, 1)
	none := opt.None[key]()
	for name, sc := range map[string]*statestore.Scan[key, int]{
		"All": s.All(statestore.Forward), "First": s.First(1, none, none, statestore.Forward), "committed": s.Committed().All(statestore.Forward),
	} {
		if sc.Next() || !errors.Is(sc.Err(), statestore.ErrUnordered) {
			t.Errorf("%s begins with %#v, %v; want ErrUnordered", name, sc.Key(), sc.Err())
		}
		sc.Close()
	}
	if got := valuesIn(t, s.Range(opt.Some(key{Key: "a\x00"}), none, statestore.Forward)); len(got) != rows {
		t.Errorf("got %d rows in a range without the misplaced one, want %d", len(got), rows)
	}
	if got := valuesIn(t, s.Prefix(nil, statestore.Forward)); len(got) != rows+1 {
		t.Errorf("got %d rows in the order of their encodings, want %d", len(got), rows+1)
	}
}

func TestABackwardScanFailsBeforeItSkipsAWindowedKey(t *testing.T) {
	type key = window.Key[string]
	s, _ := open(t, state.KeyValue[key, int]("s").Keys(window.TimeKey(serde.String, time.Second)), statestore.Options{})
	err := errors.Join(s.Put(key{Key: "b"}, 0, 0), s.Put(key{Key: "a\x00\x00"}, 0, 0))
	for i := range keyorder.MaxHeld + 10 {
		err = errors.Join(err, s.Put(key{Key: "a", Start: 1<<41 + int64(i)}, i, 0))
	}
	if err != nil {
		t.Fatal(err)
	}
	sc := s.First(2, opt.None[key](), opt.None[key](), statestore.Backward)
	var got []key
	for k := range sc.Seq() {
		got = append(got, k)
	}
	if !slices.Equal(got, []key{{Key: "b", End: 1000}}) || !errors.Is(sc.Err(), statestore.ErrUnordered) {
		t.Errorf("got %#v, %v; want key b and ErrUnordered", got, sc.Err())
	}
}
