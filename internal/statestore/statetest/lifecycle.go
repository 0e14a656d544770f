// SPDX-License-Identifier: Apache-2.0

package statetest

import (
	"math/rand/v2"
	"testing"

	"github.com/millrace/millrace/internal/statestore"
)

// A lifecycle drives a store through commits and crashes, and tracks its expected contents in a model of type M. The
// test changes only the current model, lifecycle.now. The other models are immutable clones of it.
type lifecycle[M any] struct {
	rig   Rig
	rnd   *rand.Rand
	opt   statestore.Options
	open  func(base statestore.BackingStore, opt statestore.Options) statestore.Store // also saves the typed store for the test
	clone func(M) M
	// check compares the changes of a write buffer, as Seal has returned it, with the model.
	check func(t *testing.T, got []statestore.Change)
	// resume is called after a restore, with the uncommitted records at the end of the changelog, if any. It must apply
	// them to the current model.
	resume func(t *testing.T, tail []statestore.Change)

	task      task
	base      statestore.BackingStore
	store     statestore.Core
	now       M // includes the changes since the last Seal
	before    M // after the last Seal
	committed M // after the last Commit
	sealed    []sealedState[M]
	changelog []statestore.Change // includes the changes of uncommitted write buffers
	end       int                 // length of the committed part of changelog
}

type sealedState[M any] struct {
	buffer *statestore.WriteBuffer
	held   M
	end    int // length of the changelog after this buffer's changes
}

func (l *lifecycle[M]) begin(t *testing.T, m M) {
	t.Helper()
	l.opt = statestore.Options{
		CacheBytes:   []int64{1, 2 << 10, 8 << 10, 1 << 20}[l.rnd.IntN(4)],
		ApplyBytes:   []int64{1, 2 << 10, 1 << 20}[l.rnd.IntN(3)],
		RestoreBytes: []int64{1, 4 << 10, 1 << 20}[l.rnd.IntN(3)],
	}
	if l.rnd.IntN(3) == 0 {
		l.opt.Budget = statestore.NewBudget(64 << 10)
	}
	l.now, l.before, l.committed = l.clone(m), l.clone(m), l.clone(m)
	l.task = l.rig.open(t, t.TempDir())
	l.reopen(t)
}

func (l *lifecycle[M]) finish(t *testing.T) {
	t.Helper()
	must(t, l.store.Close())
	l.task.close(t)
}

// step performs a random operation that all kinds of stores support.
func (l *lifecycle[M]) step(t *testing.T) {
	t.Helper()
	switch op := l.rnd.IntN(22); {
	case op < 7:
		l.seal(t)
	case op < 14:
		l.commit(t)
	case op < 15:
		l.store.Discard()
		l.rollBack()
	case op < 17:
		must(t, l.store.Flush())
		if n := l.store.Unflushed(); n != 0 {
			t.Fatalf("%d bytes unflushed after a flush", n)
		}
	case op < 19:
		l.store.Shrink(0)
		if dirty, cached := l.store.Bytes(); cached != 0 || dirty < 0 {
			t.Fatalf("after Shrink(0) Bytes = %d, %d", dirty, cached)
		}
	case op < 21:
		l.restart(t)
	default:
	}
}

func (l *lifecycle[M]) seal(t *testing.T) {
	t.Helper()
	buffer, err := l.store.Seal()
	must(t, err)
	var got []statestore.Change
	if buffer != nil {
		must(t, buffer.Each(func(c statestore.Change) error {
			got = append(got, c)
			return nil
		}))
		if buffer.Len() != len(got) {
			t.Fatalf("Len = %d, and %d changes", buffer.Len(), len(got))
		}
	}
	l.check(t, got)
	l.before = l.clone(l.now)
	if buffer == nil {
		return
	}
	l.changelog = append(l.changelog, got...)
	l.sealed = append(l.sealed, sealedState[M]{buffer, l.before, len(l.changelog)})
}

func (l *lifecycle[M]) commit(t *testing.T) {
	t.Helper()
	if len(l.sealed) == 0 {
		must(t, l.store.Commit(nil, header(int64(l.end))))
		return
	}
	oldest := l.sealed[0]
	must(t, l.store.Commit(oldest.buffer, header(int64(oldest.end))))
	l.sealed, l.committed, l.end = l.sealed[1:], oldest.held, oldest.end
}

// rollBack resets the model to the last commit.
func (l *lifecycle[M]) rollBack() {
	l.sealed = nil
	l.now, l.before = l.clone(l.committed), l.clone(l.committed)
	l.changelog = l.changelog[:l.end]
}

// restart simulates a crash or a graceful stop, and restores the store from the changelog. The crash may come at any
// point of a commit:
//   - after some changelog records were written (a transaction would abort them; without one they remain)
//   - before the store's Commit
//   - before the write to the backing store
//   - before the flush
func (l *lifecycle[M]) restart(t *testing.T) {
	t.Helper()
	switch l.rnd.IntN(5) {
	case 0:
		must(t, l.store.Close())
		l.task.close(t)
		l.task = l.rig.open(t, l.task.dir)
	case 1:
		l.seal(t)
		fallthrough
	default:
		l.task = l.rig.crash(t, l.task)
	}
	var tail []statestore.Change
	if n := len(l.changelog) - l.end; n > 0 && l.rnd.IntN(2) == 0 {
		tail = l.changelog[l.end : l.end+l.rnd.IntN(n+1)]
	}
	l.end += len(tail)
	l.rollBack()
	l.reopen(t)
	l.resume(t, tail)
	l.before, l.committed = l.clone(l.now), l.clone(l.now)
}

func (l *lifecycle[M]) reopen(t *testing.T) {
	t.Helper()
	l.base = l.task.base(t, "s")
	l.store = statestore.CoreOf(l.open(l.base, l.opt))
	h, _, err := l.base.Header()
	must(t, err)
	at := int(h.Position)
	if at > l.end {
		t.Fatalf("backing store came back at %d; committed up to %d", at, l.end)
	}
	restore(t, l.rnd, l.store, l.changelog[:l.end], at, l.settled())
	if l.rnd.IntN(2) == 0 {
		return // continue with a backing store that may lag behind
	}
	must(t, l.store.Flush())
	if h, _, err := l.base.Header(); err != nil || h.Position != int64(l.end) {
		t.Fatalf("restored up to %d, %v; want %d", h.Position, err, l.end)
	}
}

// settled returns the observed time of the last commit.
func (l *lifecycle[M]) settled() int64 {
	if m, ok := any(l.committed).(*timed); ok {
		return m.observed
	}
	return statestore.NoTime
}

// restore replays a changelog into a store, starting at the given position. Half of the time it does so as a standby.
func restore(t *testing.T, rnd *rand.Rand, s statestore.Core, changelog []statestore.Change, at int, settled int64) {
	t.Helper()
	follows := rnd.IntN(2) == 0
	if follows {
		s.Follow(settled)
	}
	for at < len(changelog) {
		n := min(len(changelog)-at, 1+rnd.IntN(40))
		must(t, s.Restore(changelog[at:at+n], header(int64(at+n))))
		if at += n; follows && rnd.IntN(3) == 0 {
			must(t, s.Flush())
		}
	}
	must(t, s.Restored())
}
