// SPDX-License-Identifier: Apache-2.0

package statetest

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/testkit"
)

// Base runs the tests that every backing store must pass.
func Base(t *testing.T, r Rig) {
	t.Run("random operations and crashes", func(t *testing.T) {
		for range r.runs() {
			baseModel(t, r)
		}
	})
	t.Run("a new backing store has no header and no entries", func(t *testing.T) { fresh(t, r) })
	t.Run("an iterator sees the moment it was opened", func(t *testing.T) { iteratorMoment(t, r) })
	t.Run("after close every method returns ErrClosed", func(t *testing.T) { closed(t, r) })
	t.Run("closing a backend closes its backing stores", func(t *testing.T) { closedBackend(t, r) })
	t.Run("the number of keys is known without reading them", func(t *testing.T) { about(t, r) })
	t.Run("a load takes no ranges", func(t *testing.T) { loadRange(t, r) })
	t.Run("a path is opened once at a time", func(t *testing.T) { twice(t, r) })
	t.Run("a load overrides earlier loads", func(t *testing.T) { loadOver(t, r) })
	if r.Durable {
		t.Run("a store that was only loaded is not taken for another", func(t *testing.T) { onlyLoaded(t, r) })
		t.Run("two stores killed between their flushes", func(t *testing.T) { twoStores(t, r) })
		t.Run("checkpoints while the stores are written", func(t *testing.T) { checkpoint(t, r) })
		t.Run("set aside", func(t *testing.T) { setAside(t, r) })
		t.Run("a second backend on the same root is rejected", func(t *testing.T) { secondRoot(t, r) })
		t.Run("a directory of another backend is unusable", func(t *testing.T) { foreign(t, r) })
		t.Run("damaged files are unusable", func(t *testing.T) { damaged(t, r) })
	}
}

// A model records the expected contents of a backing store at each changelog position that it has had.
type model struct {
	base     statestore.BackingStore
	now      map[string]string
	position int64                       // in the store's header; 0 for a new store
	flushed  int64                       // the position at the last Flush; a crash must not lose data before it
	at       map[int64]map[string]string // contents by position
}

func newModel() *model {
	return &model{now: map[string]string{}, at: map[int64]map[string]string{0: {}}}
}

func (m *model) applied(position int64) {
	m.position, m.at[position] = position, maps.Clone(m.now)
}

// baseModel compares two backing stores of one task with maps.
func baseModel(t *testing.T, r Rig) {
	rnd := testkit.Rand(t)
	k := r.open(t, t.TempDir())
	models := map[string]*model{"one": newModel(), "two": newModel()}
	rebind := func() {
		for name, m := range models {
			m.base = k.base(t, name)
		}
	}
	rebind()
	position := int64(0)
	for step := range 150 {
		m := models[[]string{"one", "two"}[rnd.IntN(2)]]
		switch op := rnd.IntN(14); {
		case op < 5:
			position++
			applyRandom(t, rnd, m, position, op == 0)
		case op == 5:
			if err := m.base.Flush(); err != nil {
				t.Fatalf("step %d: flush: %v", step, err)
			}
			if n := m.base.Unflushed(); n != 0 {
				t.Fatalf("step %d: %d bytes unflushed after a flush", step, n)
			}
			m.flushed = m.position
		case op == 6:
			k = r.crash(t, k)
			rebind()
			for name, m := range models {
				m.recover(t, r, name)
			}
		case op == 7 && rnd.IntN(3) == 0:
			k.close(t)
			k = r.open(t, k.dir)
			rebind()
			for name, m := range models {
				if r.Durable {
					m.flushed = m.position
				}
				m.recover(t, r, name)
			}
		default:
			m.compare(t, rnd)
		}
	}
	k.close(t)
}

// applyRandom applies or loads a few random writes. Some loads exceed a megabyte.
func applyRandom(t *testing.T, rnd *rand.Rand, m *model, position int64, load bool) {
	t.Helper()
	writes := map[string]*string{}
	for range rnd.IntN(12) {
		key := randomKey(rnd)
		if rnd.IntN(3) == 0 {
			writes[key] = nil
			continue
		}
		v := fmt.Sprint(position, strings.Repeat(".", rnd.IntN(9)))[rnd.IntN(2):]
		writes[key] = &v
	}
	if load && rnd.IntN(4) == 0 {
		for i := range 300 {
			v := fmt.Sprint(position, strings.Repeat("x", 4000))
			writes[fmt.Sprintf("big%03d", i)] = &v
		}
	}
	var w statestore.Writes
	if !load && rnd.IntN(3) == 0 {
		deleteRandom(rnd, m, &w) // the writes below restore some of these keys
	}
	for _, key := range slices.Sorted(maps.Keys(writes)) {
		if v := writes[key]; v == nil {
			w.Delete([]byte(key))
			delete(m.now, key)
		} else {
			w.Put([]byte(key), []byte(*v))
			m.now[key] = *v
		}
	}
	if !load && rnd.IntN(6) == 0 {
		deleteRandom(rnd, m, &w) // also deletes some of the keys written above
	}
	var err error
	if load {
		err = m.base.Load(&w, header(position))
	} else {
		err = m.base.Apply(&w, header(position))
	}
	if err != nil {
		t.Fatalf("apply (load %v): %v", load, err)
	}
	for _, c := range w.List() { // the store must not have retained these slices
		scribble(c.Key)
		scribble(c.Value)
	}
	m.applied(position)
}

// deleteRandom adds the deletion of a random range, which may be empty.
func deleteRandom(rnd *rand.Rand, m *model, w *statestore.Writes) {
	lower, upper := randomKey(rnd), randomKey(rnd)
	if lower > upper {
		lower, upper = upper, lower
	}
	w.DeleteRange([]byte(lower), []byte(upper))
	maps.DeleteFunc(m.now, func(key, _ string) bool { return key >= lower && key < upper })
}

func scribble(b []byte) {
	for i := range b {
		b[i] = '#'
	}
}

// recover checks that a reopened backing store is at a valid position and has the contents for it. It then resets the
// model to that position.
func (m *model) recover(t *testing.T, r Rig, name string) {
	t.Helper()
	h, ok, err := m.base.Header()
	if err != nil {
		t.Fatalf("%s: header: %v", name, err)
	}
	if !ok {
		h.Position = 0
	}
	if r.Durable && h.Position < m.flushed {
		t.Fatalf("%s came back at %d; flushed up to %d", name, h.Position, m.flushed)
	}
	held, known := m.at[h.Position]
	if !known {
		t.Fatalf("%s came back at %d, where it never was", name, h.Position)
	}
	if diff := cmp.Diff(held, contents(t, m.base)); diff != "" {
		t.Fatalf("%s came back at %d with other data (-want +got):\n%s", name, h.Position, diff)
	}
	maps.DeleteFunc(m.at, func(p int64, _ map[string]string) bool { return p > h.Position })
	m.now, m.position, m.flushed = maps.Clone(held), h.Position, h.Position
}

// compare checks every read method of the backing store against the model.
func (m *model) compare(t *testing.T, rnd *rand.Rand) {
	t.Helper()
	h, ok, err := m.base.Header()
	if err != nil || ok != (m.position > 0) || (ok && h != header(m.position)) {
		t.Fatalf("header = %+v, %v, %v; want position %d", h, ok, err, m.position)
	}
	var keys [][]byte
	for range 8 {
		key := randomKey(rnd)
		keys = append(keys, []byte(key))
		got, ok, err := m.base.AppendGet([]byte("before"), []byte(key))
		want, has := m.now[key]
		if err != nil || ok != has || string(got) != "before"+want {
			t.Fatalf("get %q = %q, %v, %v; want %q, %v", key, got, ok, err, want, has)
		}
	}
	if rnd.IntN(2) == 0 {
		slices.SortFunc(keys, slices.Compare)
	}
	seen := 0
	err = m.base.MultiGet(keys, func(i int, value []byte, ok bool) {
		want, has := m.now[string(keys[i])]
		if i != seen || ok != has || string(value) != want {
			t.Fatalf("multi-get %d (%q) = %q, %v; want call %d, %q, %v", i, keys[i], value, ok, seen, want, has)
		}
		seen++
	})
	if err != nil || seen != len(keys) {
		t.Fatalf("multi-get: %d of %d, %v", seen, len(keys), err)
	}
	var lower, upper []byte
	if rnd.IntN(3) > 0 {
		lower = []byte(randomKey(rnd))
	}
	if rnd.IntN(3) > 0 {
		upper = []byte(randomKey(rnd))
	}
	for _, o := range []statestore.Order{statestore.Forward, statestore.Backward} {
		var want []string
		for _, key := range slices.Sorted(maps.Keys(m.now)) {
			if (lower == nil || key >= string(lower)) && (upper == nil || key < string(upper)) {
				want = append(want, key+"="+m.now[key])
			}
		}
		if o == statestore.Backward {
			slices.Reverse(want)
		}
		if diff := cmp.Diff(want, entries(t, m.base, lower, upper, o)); diff != "" {
			t.Fatalf("iterate [%q, %q) backward %v (-want +got):\n%s", lower, upper, o, diff)
		}
		if diff := cmp.Diff(want, narrowedEntries(t, m.base, lower, upper, o)); diff != "" {
			t.Fatalf("narrow to [%q, %q) backward %v (-want +got):\n%s", lower, upper, o, diff)
		}
	}
}

func entries(t *testing.T, b statestore.BackingStore, lower, upper []byte, o statestore.Order) []string {
	t.Helper()
	it, err := b.Iterate(lower, upper, o)
	if err != nil {
		t.Fatalf("iterate: %v", err)
	}
	return remaining(t, it)
}

// narrowedEntries is like entries, but narrows an iterator over all keys that has already moved.
func narrowedEntries(t *testing.T, b statestore.BackingStore, lower, upper []byte, o statestore.Order) []string {
	t.Helper()
	it, err := b.Iterate(nil, nil, o)
	if err != nil {
		t.Fatalf("iterate: %v", err)
	}
	it.Next()
	it.Narrow(lower, upper)
	return remaining(t, it)
}

// remaining reads an iterator to its end, and closes it.
func remaining(t *testing.T, it statestore.Iterator) []string {
	t.Helper()
	defer it.Close()
	var got []string
	for it.Next() {
		got = append(got, string(it.Key())+"="+string(it.Value()))
	}
	if it.Next() || it.Err() != nil {
		t.Fatalf("iterate goes on after its end, or fails: %v", it.Err())
	}
	return got
}

func contents(t *testing.T, b statestore.BackingStore) map[string]string {
	t.Helper()
	m := map[string]string{}
	it, err := b.Iterate(nil, nil, statestore.Forward)
	if err != nil {
		t.Fatalf("iterate: %v", err)
	}
	defer it.Close()
	for it.Next() {
		m[string(it.Key())] = string(it.Value())
	}
	if it.Err() != nil {
		t.Fatalf("iterate: %v", it.Err())
	}
	return m
}

func fresh(t *testing.T, r Rig) {
	k := r.open(t, t.TempDir())
	defer k.close(t)
	b := k.base(t, "s")
	if h, ok, err := b.Header(); ok || err != nil {
		t.Errorf("header = %+v, %v, %v; want none", h, ok, err)
	}
	if got := contents(t, b); len(got) != 0 {
		t.Errorf("holds %v", got)
	}
	if again := k.base(t, "s"); again != b {
		t.Error("the same name gives another base")
	}
}

// put applies one entry.
func put(t *testing.T, b statestore.BackingStore, key, value string, position int64) {
	t.Helper()
	var w statestore.Writes
	w.Put([]byte(key), []byte(value))
	if err := b.Apply(&w, header(position)); err != nil {
		t.Fatalf("apply: %v", err)
	}
}

func iteratorMoment(t *testing.T, r Rig) {
	k := r.open(t, t.TempDir())
	defer k.close(t)
	b := k.base(t, "s")
	put(t, b, "a", "1", 1)
	it, err := b.Iterate(nil, nil, statestore.Forward)
	if err != nil {
		t.Fatal(err)
	}
	put(t, b, "a", "2", 2)
	put(t, b, "b", "2", 3)
	if !it.Next() || string(it.Key()) != "a" || string(it.Value()) != "1" {
		t.Errorf("first entry = %q %q, want a 1", it.Key(), it.Value())
	}
	if it.Next() {
		t.Errorf("sees %q, which was added later", it.Key())
	}
	if it.Narrow([]byte("b"), nil); it.Next() {
		t.Errorf("sees %q after Narrow, which was added later", it.Key())
	}
	if err := errors.Join(it.Err(), it.Close(), it.Close()); err != nil {
		t.Error(err)
	}
}

func closed(t *testing.T, r Rig) {
	k := r.open(t, t.TempDir())
	b := k.base(t, "s")
	put(t, b, "a", "1", 1)
	k.close(t)
	if err := k.db.Close(); err != nil {
		t.Errorf("second close: %v", err)
	}
	checkClosed(t, k, b)
}

func closedBackend(t *testing.T, r Rig) {
	k := r.open(t, t.TempDir())
	b := k.base(t, "s")
	put(t, b, "a", "1", 1)
	it, err := b.Iterate(nil, nil, statestore.Forward)
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error)
	go func() { done <- k.backend.Close() }()
	for err == nil { // until the gate of the backing store is closed
		_, _, err = b.AppendGet(nil, []byte("a"))
	}
	if !it.Next() || string(it.Value()) != "1" {
		t.Errorf("an iterator that was open before: %v", it.Err())
	}
	if err := it.Close(); err != nil {
		t.Error(err)
	}
	if err := <-done; err != nil {
		t.Error(err)
	}
	checkClosed(t, k, b)
	if _, err := k.backend.Open(path); !errors.Is(err, statestore.ErrClosed) {
		t.Errorf("open: %v, want ErrClosed", err)
	}
	k.close(t)
	if !r.Durable {
		return
	}
	k = r.open(t, k.dir)
	defer k.close(t)
	if v, _, err := k.base(t, "s").AppendGet(nil, []byte("a")); err != nil || string(v) != "1" {
		t.Errorf("opened again: %q, %v", v, err)
	}
}

func checkClosed(t *testing.T, k task, b statestore.BackingStore) {
	t.Helper()
	_, _, get := b.AppendGet(nil, []byte("a"))
	_, iterate := b.Iterate(nil, nil, statestore.Forward)
	_, _, head := b.Header()
	_, base := k.db.Base("t")
	for what, err := range map[string]error{
		"get": get, "iterate": iterate, "header": head, "base": base,
		"multi-get": b.MultiGet([][]byte{{1}}, func(int, []byte, bool) {}),
		"apply":     b.Apply(&statestore.Writes{}, header(2)),
		"load":      b.Load(&statestore.Writes{}, header(2)),
		"flush":     b.Flush(),
	} {
		if !errors.Is(err, statestore.ErrClosed) {
			t.Errorf("%s: %v, want ErrClosed", what, err)
		}
	}
}

func twice(t *testing.T, r Rig) {
	k := r.open(t, t.TempDir())
	defer k.close(t)
	if _, err := k.backend.Open(path); !errors.Is(err, statestore.ErrLocked) {
		t.Errorf("second open: %v, want ErrLocked", err)
	}
	other, err := k.backend.Open("cluster/app/0_1")
	if err != nil {
		t.Fatalf("another path: %v", err)
	}
	if err := other.Close(); err != nil {
		t.Error(err)
	}
}

func twoStores(t *testing.T, r Rig) {
	k := r.open(t, t.TempDir())
	one, two := k.base(t, "one"), k.base(t, "two")
	for i := int64(1); i <= 20; i++ {
		put(t, one, "k", fmt.Sprint(i), i)
		put(t, two, "k", fmt.Sprint(i), i)
		if i == 10 {
			if err := one.Flush(); err != nil {
				t.Fatal(err)
			}
		}
	}
	k = r.crash(t, k)
	defer k.close(t)
	for name, least := range map[string]int64{"one": 10, "two": 0} {
		b := k.base(t, name)
		h, _, err := b.Header()
		if err != nil || h.Position < least {
			t.Errorf("%s came back at %d, %v; flushed at %d", name, h.Position, err, least)
		}
		want := map[string]string{}
		if h.Position > 0 {
			want["k"] = fmt.Sprint(h.Position)
		}
		if diff := cmp.Diff(want, contents(t, b)); diff != "" {
			t.Errorf("%s does not hold what its header says (-want +got):\n%s", name, diff)
		}
	}
}

// bulk returns more than a megabyte of sorted entries whose values begin with mark.
func bulk(mark string) *statestore.Writes {
	var w statestore.Writes
	for i := range 300 {
		w.Put(fmt.Appendf(nil, "big%03d", i), []byte(mark+strings.Repeat("x", 4000)))
	}
	return &w
}

func loadOver(t *testing.T, r Rig) {
	k := r.open(t, t.TempDir())
	defer k.close(t)
	b := k.base(t, "s")
	if err := b.Load(bulk("1"), header(1)); err != nil {
		t.Fatal(err)
	}
	if err := b.Flush(); err != nil {
		t.Fatal(err)
	}
	put(t, b, "big001", "between", 2)
	var w statestore.Writes
	for _, c := range bulk("3").List() {
		if string(c.Key) < "big010" {
			w.Delete(c.Key)
		} else {
			w.Put(c.Key, c.Value)
		}
	}
	if err := b.Load(&w, header(3)); err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"big000", "big001", "big009"} {
		if v, ok, err := b.AppendGet(nil, []byte(key)); ok || err != nil {
			t.Errorf("%s, which was deleted, = %.10q, %v, %v", key, v, ok, err)
		}
	}
	if v, _, err := b.AppendGet(nil, []byte("big010")); err != nil || v[0] != '3' {
		t.Errorf("big010 = %.10q, %v; want that of the second load", v, err)
	}
	if n := len(contents(t, b)); n != 290 {
		t.Errorf("%d entries, want 290", n)
	}
	var keys [][]byte
	for i := range 620 { // each key twice, and some beyond the last
		keys = append(keys, fmt.Appendf(nil, "big%03d", i/2))
	}
	var got []byte
	err := b.MultiGet(keys, func(_ int, v []byte, ok bool) {
		if !ok {
			v = []byte("-")
		}
		got = append(got, v[0])
	})
	if none := strings.Repeat("-", 20); err != nil || string(got) != none+strings.Repeat("3", 580)+none {
		t.Errorf("the values of a multi-get begin with %s, %v", got, err)
	}
}

func about(t *testing.T, r Rig) {
	k := r.open(t, t.TempDir())
	defer k.close(t)
	b := k.base(t, "s")
	const keys = 20_000
	var w statestore.Writes
	for i := range keys {
		w.Put(fmt.Appendf(nil, "key%06d", i), []byte(strings.Repeat("v", 100)))
	}
	if err := errors.Join(b.Load(&w, header(1)), b.Flush()); err != nil {
		t.Fatal(err)
	}
	if n := b.(statestore.Counted).About(); n < keys*9/10 || n > keys*11/10 {
		t.Errorf("%d keys are about %d", keys, n)
	}
}

func loadRange(t *testing.T, r Rig) {
	k := r.open(t, t.TempDir())
	defer k.close(t)
	var w statestore.Writes
	w.DeleteRange([]byte("a"), []byte("b"))
	if err := k.base(t, "s").Load(&w, header(1)); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("Load: %v, want ErrUnsupported", err)
	}
}

// onlyLoaded checks that a store's data is not attributed to another store after a crash. That could happen because a
// bulk load may become durable before the write that registered the store's name.
func onlyLoaded(t *testing.T, r Rig) {
	k := r.open(t, t.TempDir())
	if err := k.base(t, "one").Load(bulk("1"), header(1)); err != nil {
		t.Fatal(err)
	}
	k = r.crash(t, k)
	defer k.close(t)
	two := k.base(t, "two")
	if _, ok, err := two.Header(); ok || err != nil || len(contents(t, two)) > 0 {
		t.Errorf("another store has a header (%v, %v) and %d entries", ok, err, len(contents(t, two)))
	}
	one := k.base(t, "one")
	if h, _, err := one.Header(); err != nil || len(contents(t, one)) != int(h.Position)*300 {
		t.Errorf("the store is at %d, %v, with %d entries", h.Position, err, len(contents(t, one)))
	}
}
