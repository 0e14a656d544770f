// SPDX-License-Identifier: Apache-2.0

package table

import (
	"hash/maphash"
	"math"

	"github.com/millrace/millrace/internal/dsl/duequeue"
	"github.com/millrace/millrace/internal/statestore"
)

// load reads the buffer before its first use, and again when a spilled buffer has shrunk to a quarter.
func (b *buffer[K, V]) load() error {
	if b.loaded && (b.index != nil || 4*b.count >= b.spilled) {
		return nil
	}
	return b.read(false)
}

// read reads the buffer from its store. With keepTimes, a buffer that has time rows gets no index.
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

// eachRow calls fn for the rows and then for the time rows. During each call, the row of that key is the current row.
func (b *buffer[K, V]) eachRow(fn func(p bufferedKey[K], h bufferedChange[V], timestamp int64) error) error {
	sc := b.store.All(statestore.Forward)
	defer sc.Close() //nolint:errcheck // Err has told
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

// A pairing finds the rows that may lack their time row, without store lookups. Rewriting all time rows instead would
// keep them in memory until the next commit. A row and its time row have the same hash, so they cancel out in one of
// the XOR sums.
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
