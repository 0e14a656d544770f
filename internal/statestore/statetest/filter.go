// SPDX-License-Identifier: Apache-2.0

package statetest

import (
	"testing"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/state"
)

// A countingStore is a backing store that counts its lookups.
type countingStore struct {
	statestore.BackingStore
	statestore.Counted
	reads int
}

func (b *countingStore) AppendGet(dst, key []byte) ([]byte, bool, error) {
	b.reads++
	return b.BackingStore.AppendGet(dst, key)
}

// newKeys checks that a large window store finds all its rows, and soon stops reading the backing store for absent
// keys.
func newKeys(t *testing.T, r Rig) {
	const rows = 20_000
	k := r.open(t, t.TempDir())
	defer k.close(t)
	base := &countingStore{BackingStore: k.base(t, "s")}
	base.Counted = base.BackingStore.(statestore.Counted)
	s, err := Open[*statestore.WindowStore[int64, int64]](state.Window[int64, int64]("s", state.WindowOptions{Size: 10, Retention: 1000}), base, statestore.Options{CacheBytes: 256 << 10})
	must(t, err)
	for key := int64(0); key < 2*rows; key += 2 {
		_, err := s.Put(key, key%3*10, key, 0)
		must(t, err)
	}
	l, err := statestore.CoreOf(s).Seal()
	must(t, err)
	must(t, statestore.CoreOf(s).Commit(l, statestore.Header{Position: rows}))
	must(t, statestore.CoreOf(s).Flush())
	statestore.CoreOf(s).Shrink(0)
	base.reads = 0
	for key := range int64(2 * rows) {
		if v, _, ok, err := s.Get(key, key%3*10); err != nil || ok != (key%2 == 0) || ok && v != key {
			t.Fatalf("key %d has %d, %v, %v", key, v, ok, err)
		}
	}
	if base.reads < rows || base.reads > rows+rows/4 {
		t.Errorf("%d rows and as many new keys cost %d reads of the base", rows, base.reads)
	}
	must(t, statestore.CoreOf(s).Close())
}
