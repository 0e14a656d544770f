// SPDX-License-Identifier: Apache-2.0

package statestore_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/serde"
)

// A loadCounter counts the loads of a base, and their changes.
type loadCounter struct {
	statestore.BackingStore
	loads, changes int
}

func (b *loadCounter) Load(w *statestore.Writes, h statestore.Header) error {
	b.loads, b.changes = b.loads+1, b.changes+w.Len()
	return b.BackingStore.Load(w, h)
}

func newLoadCounter(t *testing.T) *loadCounter {
	t.Helper()
	db, _ := statestore.Memory().Open("task")
	base, err := db.Base("s")
	if err != nil {
		t.Fatal(err)
	}
	return &loadCounter{BackingStore: base}
}

func TestFollowersShareTheMemoryOfCommittedBuffers(t *testing.T) {
	testkit.Sequential(t)
	for _, c := range []struct {
		name                 string
		stores, keys, writes int
		most                 int64
	}{
		{"few keys", 1, 1000, 0, 2 << 20},
		{"many keys", 1, 1 << 30, 2, 16 << 20},
		{"many stores", 20, 1 << 30, 30, 24 << 20},
	} {
		t.Run(c.name, func(t *testing.T) {
			budget := statestore.NewBudget(128 << 20)
			base := newLoadCounter(t)
			stores := make([]*statestore.KeyValueStore[string, int64], c.stores)
			for i := range stores {
				stores[i] = statestore.OpenKeyValue("s", serde.String, serde.Int64, base, statestore.Options{Budget: budget})
				stores[i].Follow(statestore.NoTime)
				defer stores[i].Close()
			}
			some := make([]statestore.Change, 1000)
			for n := 0; n < 250_000; {
				for i := range some {
					some[i], n = statestore.Change{Key: fmt.Appendf(nil, "k%08d", n%c.keys), Value: make([]byte, 8)}, n+1
				}
				for _, s := range stores {
					if err := s.Restore(some, statestore.Header{Position: int64(n)}); err != nil {
						t.Fatal(err)
					}
				}
				if dirty, _ := budget.Used(); dirty > c.most || dirty != budget.Lagging() {
					t.Fatalf("after %d records %d B are used and %d B lag, want the same, at most %d", n, dirty, budget.Lagging(), c.most)
				}
			}
			if base.loads > c.writes*c.stores {
				t.Errorf("%d loads, want at most %d for each store", base.loads, c.writes)
			}
			for _, s := range stores {
				if err := errors.Join(s.Restored(), s.Flush()); err != nil {
					t.Fatal(err)
				}
			}
			if dirty, _ := budget.Used(); dirty != 0 || budget.Lagging() != 0 {
				t.Errorf("at the end %d B are used and %d B lag", dirty, budget.Lagging())
			}
		})
	}
}

func TestAFollowerWritesOnlyTombstonesOfRowsThatTheBaseMayHave(t *testing.T) {
	base := newLoadCounter(t)
	s := statestore.OpenSession("s", serde.String, serde.Int64, statestore.SessionOptions{}, base, statestore.Options{})
	s.Follow(statestore.NoTime)
	key := func(end uint64) []byte {
		return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte("k"), end), 0)
	}
	for end := uint64(1); end <= 200; end++ { // a session that grows with each record
		err := s.Restore([]statestore.Change{{Key: key(end), Value: make([]byte, 8)}, {Key: key(end - 1)}}, statestore.Header{Position: int64(2 * end)})
		if end%100 == 0 {
			err = errors.Join(err, s.Apply())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if base.changes != 5 {
		t.Errorf("%d changes were written, want twice the marks and the session, and one tombstone", base.changes)
	}
	rows, err := base.Iterate([]byte{0, 0}, nil, statestore.Forward)
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	for rows.Next() {
		n++
	}
	if err := errors.Join(rows.Close(), s.Close()); err != nil || n != 1 {
		t.Errorf("the base has %d sessions (%v), want 1", n, err)
	}
}

func TestAFollowerDoesNotWriteRowsThatExpireWhileTheyWait(t *testing.T) {
	base := newLoadCounter(t)
	s := statestore.OpenWindow("s", serde.String, serde.Int64, statestore.WindowOptions{Size: 1, Retention: 10}, base, statestore.Options{})
	s.Follow(statestore.NoTime)
	for start := range uint64(100) {
		key := append(binary.BigEndian.AppendUint64([]byte("k"), start), 0, 0, 0, 0)
		if err := s.Restore([]statestore.Change{{Key: key, Value: make([]byte, 8)}}, statestore.Header{Position: int64(start + 1)}); err != nil {
			t.Fatal(err)
		}
	}
	s.Follow(99)
	s.Follow(statestore.NoTime) // the group has not answered
	if err := s.Close(); err != nil || base.changes != 11 {
		t.Errorf("%d changes were written (%v), want the marks and 10 windows", base.changes, err)
	}
}

// The last part of a restore goes to its base once no other store is being restored.
func TestNoRestoreWaitsForAFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opt := statestore.Options{Budget: statestore.NewBudget(128 << 20)}
		follower := statestore.OpenKeyValue("s", serde.String, serde.Bytes, newLoadCounter(t), opt)
		follower.Follow(statestore.NoTime)
		base := newLoadCounter(t)
		s := statestore.OpenKeyValue("s", serde.String, serde.Bytes, base, opt)
		large, h := []statestore.Change{{Key: []byte("k"), Value: make([]byte, 2<<20)}}, statestore.Header{Position: 1}
		if err := errors.Join(follower.Restore(large, h), s.Restore(large, h), s.Restored(), s.Commit(nil, h)); err != nil {
			t.Fatal(err)
		}
		if synctest.Wait(); base.loads != 1 {
			t.Errorf("%d loads, want 1", base.loads)
		}
		if err := errors.Join(s.Close(), follower.Close()); err != nil {
			t.Error(err)
		}
	})
}
