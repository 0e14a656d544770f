// SPDX-License-Identifier: Apache-2.0

package statetest

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/statestore/indexkey"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/serde"
)

// A textIndex is an index of strings, with its function for the model.
type textIndex struct {
	*statestore.Index
	of func(string) string
}

func newTextIndex(name string, version int, of func(string) string) textIndex {
	return textIndex{&statestore.Index{
		Name: name, Version: version, Type: indexkey.TypeOf(reflect.TypeFor[string]()),
		Append: func(dst []byte, value any) []byte { return indexkey.Append(dst, of(*value.(*string))) },
	}, of}
}

// An indexedStore is a store with indexes, its changelog, and a model of its rows.
type indexedStore struct {
	t       *testing.T
	task    task
	indexes []textIndex
	store   *statestore.KeyValueStore[string, string]
	core    statestore.Core

	log             []statestore.Change
	committed, open map[string]string
}

// start opens the store and restores it, as a task or as a standby that becomes the task.
func (s *indexedStore) start(opt statestore.Options, standby bool) {
	for _, x := range s.indexes {
		opt.Indexes = append(opt.Indexes, x.Index)
	}
	base := s.task.base(s.t, "s")
	s.store = statestore.OpenKeyValue("s", serde.String, serde.String, base, opt)
	s.core, s.open = statestore.CoreOf(s.store), maps.Clone(s.committed)
	h, _, err := base.Header()
	must(s.t, err)
	if standby {
		s.core.Follow(statestore.NoTime)
	}
	for some := range slices.Chunk(s.log[h.Position:], 7) {
		h.Position += int64(len(some))
		must(s.t, s.core.Restore(some, header(h.Position)))
	}
	must(s.t, s.core.Restored())
}

func (s *indexedStore) put(key, value string) {
	must(s.t, s.store.Put(key, value, 1))
	s.open[key] = value
}

func (s *indexedStore) remove(key string) {
	must(s.t, s.store.Delete(key, 1))
	delete(s.open, key)
}

func (s *indexedStore) commit() {
	l, err := s.core.Seal()
	must(s.t, err)
	if l != nil {
		must(s.t, l.Each(func(c statestore.Change) error {
			s.log = append(s.log, c)
			return nil
		}))
	}
	must(s.t, s.core.Commit(l, header(int64(len(s.log)))))
	s.committed = maps.Clone(s.open)
}

// scan opens a scan of an index, once that is whole.
func (s *indexedStore) scan(span statestore.Span) statestore.RawRows {
	deadline := time.Now().Add(testkit.Patience)
	for again := time.Tick(time.Millisecond); ; <-again {
		rows, err := statestore.KeyValueCoreOf(s.core).Raw().Scan(span)
		if !errors.Is(err, statestore.ErrIndexBuilding) || time.Now().After(deadline) {
			must(s.t, err)
			return rows
		}
	}
}

// check compares a range of an index with the model. It calls meanwhile after it has opened the scan.
func (s *indexedStore) check(x textIndex, first, last string, order statestore.Order, meanwhile func()) {
	var want, got []string
	for key, value := range s.committed {
		if at := x.of(value); first <= at && at <= last {
			want = append(want, key)
		}
	}
	model := s.committed
	slices.SortFunc(want, func(a, b string) int { return cmp.Or(cmp.Compare(x.of(model[a]), x.of(model[b])), cmp.Compare(a, b)) })
	if order == statestore.Backward {
		slices.Reverse(want)
	}
	rows := s.scan(statestore.Span{Index: x.ID(), First: indexkey.Append(nil, first), Last: indexkey.Append(nil, last), Order: order})
	for meanwhile(); rows.Next(); {
		_, key, _ := x.Type.Cut(rows.Place())
		if got = append(got, string(key)); string(rows.Value()) != model[string(key)] {
			s.t.Errorf("%s: row %q is %q, want %q", x.ID(), key, rows.Value(), model[string(key)])
		}
	}
	must(s.t, rows.Err())
	if !slices.Equal(got, want) {
		s.t.Fatalf("%s from %q to %q has %d rows, want %d:\n%.20q\n%.20q", x.ID(), first, last, len(got), len(want), got[:min(len(got), 50)], want[:min(len(want), 50)])
	}
}

// indexModel runs random writes, rollbacks, restarts and crashes. Each start is that of a program with other indexes.
func indexModel(t *testing.T, r Rig) {
	rnd := testkit.Rand(t)
	head := func(n int) func(string) string { return func(v string) string { return v[:min(n, len(v))] } }
	short, long, whole := newTextIndex("a", 1, head(1)), newTextIndex("a", 2, head(2)), newTextIndex("a-whole", 1, head(9))
	programs := [][]textIndex{{short}, {short}, {whole, short}, {whole, short}, {long, whole}, {whole}, nil}
	s := &indexedStore{t: t, task: r.open(t, t.TempDir()), indexes: programs[2], committed: map[string]string{}}
	s.start(statestore.Options{}, false)
	for range r.steps(6000) {
		switch n := rnd.IntN(200); {
		case n < 150:
			s.change(rnd)
		case n < 170:
			s.commit()
		case n < 172:
			s.core.Discard()
			s.open = maps.Clone(s.committed)
		case n < 174:
			must(t, s.core.Flush())
		case n < 198:
			for _, x := range s.indexes {
				s.check(x, randomKey(rnd), randomKey(rnd), rnd.IntN(2) == 0, func() {
					if n == 197 { // the scan must not see this
						s.change(rnd)
						s.commit()
						must(t, s.core.Apply())
					}
				})
			}
		default:
			s.restart(r, rnd.IntN(2) == 0)
			s.indexes = programs[rnd.IntN(len(programs))]
			s.start(statestore.Options{ApplyBytes: 1 << rnd.IntN(20), RestoreBytes: 1 << rnd.IntN(20)}, rnd.IntN(2) == 0)
		}
	}
	must(t, s.core.Close())
	s.task.close(t)
}

func (s *indexedStore) change(rnd *rand.Rand) {
	key := randomKey(rnd)
	if rnd.IntN(2) == 0 { // a row that was read before its change is known to be new or old
		_, _, _, err := s.store.Get(key)
		must(s.t, err)
	}
	if rnd.IntN(4) == 0 {
		s.remove(key)
	} else {
		s.put(key, randomKey(rnd))
	}
}

// restart ends the store, and opens its DB again.
func (s *indexedStore) restart(r Rig, crash bool) {
	if !crash {
		must(s.t, s.core.Close())
		s.task.close(s.t)
		s.task = r.open(s.t, s.task.dir)
		return
	}
	s.task = r.crash(s.t, s.task)
	_ = s.core.Close() // it stops the builder, and fails to write to the closed DB
}

// indexBuild adds an index to rows that take the builder several steps. It holds the builder in its second step, and
// changes rows on both sides of its position.
func indexBuild(t *testing.T, r Rig) {
	const rows = 2500
	key := func(n int) string { return fmt.Sprintf("%05d", n) }
	value := func(n, round int) string {
		return fmt.Sprintf("%02d%s", (n+round)%50, key(n)) + strings.Repeat(" ", 8<<10)
	}
	s := &indexedStore{t: t, task: r.open(t, t.TempDir()), committed: map[string]string{}}
	s.start(statestore.Options{}, false)
	for n := range rows {
		s.put(key(n), value(n, 0))
	}
	s.commit()
	must(t, s.core.Close())
	reached, resume, held := make(chan struct{}), make(chan struct{}), value(rows/2, 0)
	x := newTextIndex("a", 1, func(v string) string { return v[:2] })
	plain := x.Append
	x.Append = func(dst []byte, v any) []byte {
		if *v.(*string) == held {
			close(reached)
			<-resume
		}
		return plain(dst, v)
	}
	s.indexes = []textIndex{x}
	s.start(statestore.Options{}, false)
	<-reached
	if _, err := statestore.KeyValueCoreOf(s.core).Raw().Scan(statestore.Span{Index: x.ID()}); !errors.Is(err, statestore.ErrIndexBuilding) {
		t.Errorf("half an index responds with %v", err)
	}
	for n := 1; n < rows; n += 10 {
		s.put(key(n), value(n, 1))
		s.remove(key(n + 1))
	}
	s.commit()
	close(resume)
	must(t, s.core.Flush())
	s.check(x, "", "99", statestore.Forward, func() {})
	if n, err := statestore.KeyValueCoreOf(s.core).Raw().About(); n != int64(len(s.committed)) || err != nil {
		t.Errorf("the store counts %d rows, %v; want %d", n, err, len(s.committed))
	}
	// A program without the index changes a row that no sample has.
	must(t, s.core.Close())
	s.indexes = nil
	s.start(statestore.Options{}, false)
	s.put(key(rows-1), value(rows-1, 2))
	s.commit()
	must(t, s.core.Close())
	x.Append, s.indexes = plain, []textIndex{x}
	s.start(statestore.Options{}, false)
	s.check(x, "", "99", statestore.Backward, func() {})
	must(t, s.core.Close())
	s.task.close(t)
}
