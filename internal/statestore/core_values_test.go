// SPDX-License-Identifier: Apache-2.0

package statestore_test

import (
	"errors"
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/debug/invariant"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
)

func TestTheCellOfAnExpiredRowIsEmptyEachTime(t *testing.T) {
	s := openWindow(t, statestore.WindowOptions{Retention: 100})
	s.Observe(1000)
	_, _, _, err := s.Get("a", 1)
	noError(t, err)
	for range 2 {
		c, err := s.Cell("a", 1)
		if err != nil || c.OK || c.Value != "" || c.Lent() {
			t.Fatalf("the cell is %+v, %v", c, err)
		}
		if c.Value += "changed in place"; s.Set(c, c.Value, 1) {
			t.Fatal("an expired row was set")
		}
	}
}

func TestALookupThatFindsNothingReturnsNoEarlierValue(t *testing.T) {
	values, errBad := serde.String, errors.New("bad value")
	values.Decode = func(b []byte) (string, error) {
		if string(b) == "bad" {
			return "half", errBad
		}
		return string(b), nil
	}
	s := statestore.OpenWindow("s", serde.String, values, statestore.WindowOptions{}, bases(t), statestore.Options{})
	for _, key := range []string{"good", "bad"} {
		_, err := s.Put(key, 0, key, 0)
		noError(t, err)
	}
	commit(t, s, 1)
	s.Shrink(0)
	for _, key := range []string{"good", "bad", "bad", "none"} { // a failure is not cached
		if v, _, ok, err := s.Get(key, 0); ok != (key == "good") || !ok && v != "" || errors.Is(err, errBad) != (key == "bad") {
			t.Errorf("%s has %q, %t, %v", key, v, ok, err)
		}
	}
	for _, key := range []string{"good", "bad", "none"} {
		_, err := s.Put(key, 0, "new", 0)
		noError(t, err)
	}
	noError(t, s.EachDirty(func(key string, _ int64, c *statestore.Cell[string]) error {
		if v, _, ok, err := s.OldOf(c); ok != (key == "good") || !ok && v != "" || c.Value != "new" {
			t.Errorf("%s had %q, %t, %v, and has %q", key, v, ok, err, c.Value)
		}
		return nil
	}))
}

// Small caches move the values between generations, shelf and journal.
func TestValuesOfEachLayoutSurviveTheGarbageCollector(t *testing.T) {
	t.Run("no size", func(t *testing.T) {
		keepValues(t, serde.Serde[struct{}]{
			Name:   "nothing",
			Append: func(dst []byte, _ struct{}) ([]byte, error) { return dst, nil },
			Decode: func([]byte) (struct{}, error) { return struct{}{}, nil },
		}, func(int) struct{} { return struct{}{} })
	})
	t.Run("pointers", func(t *testing.T) { keepValues(t, serde.String, strconv.Itoa) })
}

func keepValues[V comparable](t *testing.T, values serde.Serde[V], value func(n int) V) {
	const rows, keys = 3000, 300
	o := statestore.Options{CacheBytes: 32 << 10}
	table := statestore.OpenKeyValue("s", serde.String, values, bases(t), o)
	buffer := statestore.OpenWindow("s", serde.String, values, statestore.WindowOptions{Duplicates: true}, bases(t), o)
	for n := range rows {
		_, err := buffer.Put(strconv.Itoa(n%keys), int64(n), value(n), 0)
		if noError(t, err, table.Put(strconv.Itoa(n), value(n), 0)); n%700 == 0 {
			commit(t, table, 1)
			commit(t, buffer, 1)
			runtime.GC()
		}
	}
	runtime.GC()
	for key := range keys {
		list, err := buffer.AppendRows(nil, strconv.Itoa(key), 0, rows)
		if noError(t, err); len(list) != rows/keys {
			t.Fatalf("key %d has %d rows", key, len(list))
		}
		for i, r := range list {
			n := key + i*keys
			if v, _, ok, err := table.Get(strconv.Itoa(n)); r.Value != value(n) || v != value(n) || !ok {
				t.Fatalf("value %d is %v in the buffer, and %v, %t, %v in the table", n, r.Value, v, ok, err)
			}
		}
	}
}

func TestCallsForRowsInMemoryAllocateNothing(t *testing.T) {
	type sum struct{ N, Total int64 }
	values, err := serde.For[sum]()
	noError(t, err)
	o := statestore.Options{}
	table := statestore.OpenKeyValue("s", serde.Int64, values, bases(t), o)
	windows := statestore.OpenWindow("s", serde.Int64, values, statestore.WindowOptions{Listed: true, UntilReleased: true}, bases(t), o)
	sessions := statestore.OpenSession("s", serde.Int64, values, statestore.SessionOptions{UntilReleased: true}, bases(t), o)
	lists := statestore.OpenList("s", serde.Int64, values, bases(t), o)
	latest, past := statestore.OpenKeyValue("s", serde.Int64, values, bases(t), o), statestore.DefinitionOf(state.Versions[int64, sum]("s", time.Hour)).Past(nil).Open(bases(t), o)
	versions := statestore.VersionsIn[int64, sum](statestore.CoreOf(latest), past, nil)
	windows.Released(statestore.NoTime)
	sessions.Released(statestore.NoTime)
	_, err1 := windows.Put(1, 10, sum{}, 0)
	_, err2 := sessions.Put(1, 10, 10, sum{}, 0)
	_, _, err3 := versions.Put(1, sum{}, 10)
	noError(t, err1, err2, err3, table.Put(1, sum{}, 0), lists.Append(1, sum{}, 0))
	rows, n := make([]statestore.Row[sum], 1), 0
	calls := map[string]func(){
		"Get":            func() { _, _, _, err = table.Get(1) },
		"window Get":     func() { _, _, _, err = windows.Get(1, 10) },
		"AppendRows":     func() { rows, err = windows.AppendRows(rows[:0], 1, 0, 20) },
		"window Release": func() { err = windows.Release(5, func(int64, int64, sum, int64) error { n++; return nil }) },
		"session Get":    func() { _, _, _, err = sessions.Get(1, 10, 10) },
		"AppendSessions": func() { rows, err = sessions.AppendSessions(rows[:0], 1, 0, 20) },
		"session Release": func() {
			err = sessions.Release(5, func(int64, int64, int64, sum, int64) error { n++; return nil })
		},
		"list At":     func() { _, _, _, err = lists.At(1, 0) },
		"version Get": func() { _, _, err = versions.Get(1) },
	}
	if !invariant.Enabled { // they encode each value that is set
		calls["Put"] = func() { err = table.Put(1, sum{}, 0) }
		calls["window Put"] = func() { _, err = windows.Put(1, 10, sum{}, 0) }
		calls["session Put"] = func() { _, err = sessions.Put(1, 10, 10, sum{}, 0) }
		calls["version Put"] = func() { _, _, err = versions.Put(1, sum{}, 10) }
	}
	for name, call := range calls {
		if got := testing.AllocsPerRun(20, call); got > 0 || err != nil {
			t.Errorf("%s: %v allocations, %v", name, got, err)
		}
	}
}

func TestACoreLeadsBackToItsStore(t *testing.T) {
	own := statestore.OpenKeyValue("s", serde.String, serde.Int64, bases(t), statestore.Options{})
	core := statestore.Bind(own, (*state.KeyValueStore[string, int64])(own))
	if got := statestore.Bound[*state.KeyValueStore[string, int64]](core); got != (*state.KeyValueStore[string, int64])(own) {
		t.Errorf("the store is %p, want %p", got, own)
	}
	noError(t, own.Put("a", 7, 0))
	if n, _, _, err := statestore.Typed[*statestore.KeyValueStore[string, int64]](core).Get("a"); n != 7 {
		t.Errorf("a second typed store has %d, %v", n, err)
	}
	_, values := statestore.As[*statestore.KeyValueStore[string, string]](core)
	_, kind := statestore.As[*statestore.WindowStore[string, int64]](core)
	if values || kind {
		t.Errorf("it passes for a store of other values: %t; of another kind: %t", values, kind)
	}
}
