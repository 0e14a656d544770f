// SPDX-License-Identifier: Apache-2.0

package table

import (
	"github.com/millrace/millrace/internal/dsl/panes"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
)

// A Merging defines how the panes of a count window are merged into its result. A pane is the aggregate of a run of
// records that overlapping windows share.
type Merging[A any] struct {
	// Join merges aggregates in order. It neither modifies them nor retains the slice. If Join is nil, no panes are
	// used.
	Join func([]A) A
	// Nests is true if Join accepts its own results as input.
	Nests bool
}

// The overlap is the number of windows that a record is in. From minOverlapToCache on it pays to cache panes, and from
// minOverlapToNest on it pays to cache merges of panes too.
const minOverlapToCache, minOverlapToNest = 4, 16

// enablePaneCache caches single and merged panes, within the memory budget of the store.
func (c *countAggregation[K, A]) enablePaneCache(store *statestore.KeyValueCore, rows serde.Serde[countRow[A]]) {
	var encoded []byte
	c.merged = panes.NewCache(c.merge, store.Reserve, func(a A) int {
		encoded, _ = rows.Append(encoded[:0], countRow[A]{value: opt.Some(a)}) // only for its size
		return len(encoded)
	})
}

// span returns the numbers of the first and last piece of window w, for a key that has had count records. A piece is a
// stored aggregate: of a pane, or of a whole window if no panes are used.
func (c *countAggregation[K, A]) span(w, count int64) (first, last int64) {
	if c.unit == 0 {
		return w, w
	}
	return w * c.every / c.unit, (min(w*c.every+c.size, count) - 1) / c.unit
}

// result returns the aggregate of window w, including the current record.
func (c *countAggregation[K, A]) result(key K, w, count int64) (_ panes.Part[A], err error) {
	first, last := c.span(w, count)
	if c.unit == 0 {
		return c.piece(key, first)
	}
	span := panes.Span{First: first, Last: last, Whole: (last+1)*c.unit <= count}
	read := func(number int64) (panes.Part[A], error) { return c.piece(key, number) }
	if c.merged == nil {
		return c.merge.Each(span, read)
	}
	if c.encoded, err = c.keys.Append(c.encoded[:0], key); err != nil {
		return panes.Part[A]{}, err
	}
	if c.nests {
		return c.merged.Window(c.encoded, span, read)
	}
	return c.merged.Each(c.encoded, span, read)
}

// piece returns a piece, including the current record. The result is empty if the piece was lost in a crash.
func (c *countAggregation[K, A]) piece(key K, number int64) (panes.Part[A], error) {
	for i := range c.changes {
		if ch := &c.changes[i]; ch.number == number {
			return panes.Part[A]{Value: ch.value, Start: ch.start, Timestamp: ch.timestamp}, nil
		}
	}
	row, timestamp, ok, err := c.store.Get(countKey[K]{kind: countPiece, at: number, key: key})
	if !ok {
		return panes.Part[A]{}, err
	}
	return panes.Part[A]{Value: row.value, Start: row.start, Timestamp: timestamp}, nil
}

// forgetMerged drops the cached panes of a key whose state is deleted: its pane numbers start again at 0.
func (c *countAggregation[K, A]) forgetMerged(key K) (err error) {
	if c.merged != nil {
		c.encoded, err = c.keys.Append(c.encoded[:0], key)
		c.merged.Forget(c.encoded)
	}
	return err
}
