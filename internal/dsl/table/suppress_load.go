// SPDX-License-Identifier: Apache-2.0

package table

import (
	"hash/maphash"
	"math"

	"github.com/millrace/millrace/internal/dsl/duequeue"
	"github.com/millrace/millrace/internal/statestore"
)

// load rebuilds the buffer's index before the first use. It tries again when a spilled buffer, which orders its rows by
// time rows in the store (suppress_spilled.go), has shrunk to a quarter of its size at the spill.
func (b *buffer[K, V]) load() error {
	if b.loaded && (b.index != nil || 4*b.count >= b.spilled) {
		return nil
	}
	return b.read(false)
}

// read reads the buffer from its store. If keepTimes is true, a buffer that has time rows stays spilled.
func (b *buffer[K, V]) read(keepTimes bool) error {
	b.prefetch = b.core.KeyValueCore.Prefetcher()
	b.loaded, b.count, b.bytes, b.first, b.index, b.reserved, b.prefetched = false, 0, 0, math.MaxInt64, &duequeue.Index{}, 0, 0
	b.later, b.moving = b.index.Later(len(b.coming)), nil
	pairs := &pairing{seed: maphash.MakeSeed()}
	err := b.eachRow(func(p bufferedKey[K], h bufferedChange[V], timestamp int64) error {
		switch {
		case !p.timed:
			pairs.flip(h.at, b.row)
			return b.loadRow(h)
		case b.index != nil && keepTimes:
			b.dropIndex()
		case b.index != nil: // time rows come last, and the index makes them useless
			return b.store.Delete(p, timestamp)
		}
		pairs.flip(p.at, b.row)
		return nil
	})
	if err == nil && b.index == nil && !pairs.complete() {
		err = b.eachRow(func(p bufferedKey[K], h bufferedChange[V], _ int64) error {
			if p.timed || !pairs.mayLack(h.at, b.row) {
				return nil
			}
			return b.putTime(h.at, b.row, h.timestamp)
		})
	}
	b.loaded = err == nil
	return err
}

// eachRow calls fn for the rows and then for the time rows. Before each call, it sets b.row to the row's store key.
func (b *buffer[K, V]) eachRow(fn func(p bufferedKey[K], h bufferedChange[V], timestamp int64) error) error {
	sc := b.store.All(statestore.Forward)
	defer sc.Close() //nolint:errcheck // Err reports any failure of the scan
	for sc.Next() {
		if err := b.setRow(sc.Key().key); err != nil {
			return err
		}
		if err := fn(sc.Key(), sc.Value(), sc.Timestamp()); err != nil {
			return err
		}
	}
	return sc.Err()
}

// loadRow adds the current row to the totals and to the index.
func (b *buffer[K, V]) loadRow(h bufferedChange[V]) error {
	size, err := b.size(h)
	b.count, b.bytes, b.first = b.count+1, b.bytes+size, min(b.first, h.at)
	if b.index != nil && !b.addToIndex(h) {
		b.dropIndex()
	}
	return err
}

// A pairing finds the rows that may lack their time row after a crash, without store lookups. A row and its time row
// have the same hash, which is XORed into one of the sums, so a complete pair cancels out. Only the rows of a nonzero
// sum need a new time row. Rewriting all time rows would keep them in memory until the next commit.
type pairing struct {
	seed maphash.Seed
	sums [1 << 12]uint64
}

func (p *pairing) sumOf(at int64, row []byte) (sum *uint64, hash uint64) {
	hash = maphash.Comparable(p.seed, [2]uint64{uint64(at), maphash.Bytes(p.seed, row)})
	return &p.sums[hash%uint64(len(p.sums))], hash
}

func (p *pairing) flip(at int64, row []byte) {
	sum, hash := p.sumOf(at, row)
	*sum ^= hash
}

func (p *pairing) mayLack(at int64, row []byte) bool {
	sum, _ := p.sumOf(at, row)
	return *sum != 0
}

func (p *pairing) complete() bool { return p.sums == [len(p.sums)]uint64{} }
