// SPDX-License-Identifier: Apache-2.0

package kstream_test

import (
	"cmp"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/processor"
)

// lives is the one task of a topology with one input, which commits and crashes: it goes
// on from the last commit, with a base that is as old as that or must be restored from
// the changelogs. What it wrote since the commit is taken back, as in a transaction.
type lives struct {
	t       *testing.T
	rnd     *rand.Rand
	at      func(dir string) statestore.Backend
	plan    *plan.Plan
	dir     string
	backend statestore.Backend
	db      statestore.DB
	stores  []statestore.Core
	task    *task.Task

	input     []plan.Raw
	next      int // of input
	logs      map[string][]statestore.Change
	committed task.Origin
	outs      []lifeOut
	kept      int // of outs

	cacheBytes   int64 // 0: it differs from life to life
	emitInterval int64
	wall         int64  // the time of day
	last         func() // at the end of the input
}

type lifeOut struct {
	step int // of the input record
	plan.Raw
}

func newLives(t *testing.T, rnd *rand.Rand, at func(dir string) statestore.Backend, top *processor.Topology, input []plan.Raw) *lives {
	t.Helper()
	p, err := plan.GraphOf(top).Build()
	if err != nil {
		t.Fatal(err)
	}
	for i := range input {
		input[i].Offset = int64(i)
	}
	l := &lives{
		t: t, rnd: rnd, at: at, plan: p, dir: t.TempDir(), input: input,
		logs: map[string][]statestore.Change{}, committed: task.Origin{Position: task.Position{Offset: -1, Epoch: -1}},
	}
	l.start()
	return l
}

func (l *lives) must(err error) {
	if err != nil {
		l.t.Helper()
		l.t.Fatal(err)
	}
}

func (l *lives) header(s statestore.Core) statestore.Header {
	return statestore.Header{
		Changelog: s.Name(), Position: int64(len(l.logs[s.Name()])), LeaderEpoch: statestore.NoEpoch,
		Kind: s.Kind(), Serdes: s.Serdes(), Format: statestore.Format,
	}
}

func (l *lives) start() {
	l.t.Helper()
	var err error
	l.backend = l.at(l.dir)
	l.db, err = l.backend.Open("task")
	l.must(err)
	l.stores = nil
	sub := l.plan.Subs[0]
	o := statestore.Options{CacheBytes: []int64{1, 1 << 10, 1 << 20}[l.rnd.IntN(3)], ApplyBytes: []int64{1, 1 << 20}[l.rnd.IntN(2)]}
	o.CacheBytes = cmp.Or(l.cacheBytes, o.CacheBytes)
	for _, def := range sub.Stores {
		base, err := l.db.Base(def.Name)
		l.must(err)
		s := def.Open(base, o)
		h, _, err := base.Header()
		l.must(err)
		l.must(s.Restore(l.logs[def.Name][h.Position:], l.header(s)))
		l.must(s.Restored())
		l.stores = append(l.stores, s)
	}
	cfg := task.Config{
		Sub: sub, Stores: l.stores, Out: l,
		Now: l.wall, EmitInterval: l.emitInterval, SourceIdleness: 1, ConfirmEvery: math.MaxInt64,
	}
	if l.committed.Offset >= 0 {
		cfg.Start = map[string]task.Origin{sub.Name: l.committed}
	}
	l.task, err = task.New(cfg)
	l.must(err)
}

// Output implements task.Outputs.
func (l *lives) Output(string) plan.Output {
	return func(key, value []byte, timestamp int64, headers []plan.Header) error {
		l.outs = append(l.outs, lifeOut{l.next, plan.Raw{Key: key, Value: value, Headers: headers, Timestamp: timestamp}.Clone()})
		return nil
	}
}

// run processes all input, with commits and crashes in between.
func (l *lives) run() []lifeOut {
	l.t.Helper()
	for l.next < len(l.input) {
		switch l.rnd.IntN(12) {
		case 0, 1:
			l.commit()
		case 2:
			l.crash()
		default:
			l.pass(l.rnd.Int64N(l.emitInterval + 1))
			l.must(l.task.Process(l.plan.Subs[0].Name, l.input[l.next:l.next+1]))
			l.next++
		}
	}
	if l.last != nil {
		l.last()
	}
	l.commit()
	l.stop()
	return l.outs
}

// pass lets the time of day pass.
func (l *lives) pass(ms int64) {
	l.t.Helper()
	l.wall += ms
	_, err := l.task.Punctuate(l.wall)
	l.must(err)
}

// idle lets stream time go on without a record, in steps of so many ms.
func (l *lives) idle(steps ...int64) {
	l.t.Helper()
	l.wall++
	for _, by := range append([]int64{0}, steps...) {
		l.wall += by
		_, err := l.task.Confirm(l.wall, l.plan.Subs[0].Name)
		l.must(err)
	}
}

func (l *lives) commit() {
	l.t.Helper()
	sealed, err := l.task.Seal()
	l.must(err)
	for _, layer := range sealed.Layers {
		name := layer.Store.Name()
		l.must(layer.Layer.Each(func(c statestore.Change) error {
			l.logs[name] = append(l.logs[name], statestore.Change{Key: slices.Clone(c.Key), Value: slices.Clone(c.Value), Timestamp: c.Timestamp})
			return nil
		}))
	}
	for topic, pos := range sealed.Next {
		l.committed = task.Origin{Position: pos, Metadata: sealed.Metadata[topic]}
	}
	l.must(l.task.Commit(sealed, l.header))
	l.kept = len(l.outs)
}

// restart begins anew from the last commit.
func (l *lives) restart() {
	l.t.Helper()
	l.task.Discard()
	l.stop()
	l.start()
}

func (l *lives) crash() {
	l.t.Helper()
	l.task.Discard()
	l.stop()
	if l.rnd.IntN(2) == 0 {
		l.dir = l.t.TempDir() // the base is lost
	}
	l.next, l.outs = int(max(l.committed.Offset, 0)), l.outs[:l.kept]
	l.start()
}

func (l *lives) stop() {
	l.t.Helper()
	var errs []error
	for _, s := range l.stores {
		errs = append(errs, s.Close())
	}
	l.must(errors.Join(append(errs, l.db.Close(), l.backend.Close())...))
}
