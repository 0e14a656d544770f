// SPDX-License-Identifier: Apache-2.0

package table

import (
	"github.com/millrace/millrace/internal/dsl/panes"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
)

// A Merging tells how the panes of a count window become its result, for the DSL packages of this module.
type Merging[A any] struct {
	// Join merges aggregates in their order. It leaves them as they were, and does not keep the slice. nil: there are no panes.
	Join func([]A) A
	// Nests is true if Join may get its own results.
	Nests bool
}

// The numbers of windows of a record from which panes are worth keeping beside the store, and merged ones.
const minOverlapToCache, minOverlapToNest = 4, 16

// enablePaneCache has the aggregation keep single and merged panes, within the memory of its store.
func (c *countAggregation[K, A]) enablePaneCache(store *state.KeyValueCore, rows serde.Serde[countRow[A]]) {
	var encoded []byte
	c.merged = panes.NewCache(c.merge, store.Reserve, func(a A) int {
		encoded, _ = rows.Append(encoded[:0], countRow[A]{value: opt.Some(a)}) // only for its size
		return len(encoded)
	})
}

// span gives the numbers of the pieces of a window, of a key with count records.
func (c *countAggregation[K, A]) span(w, count int64) (first, last int64) {
	if c.unit == 0 {
		return w, w
	}
	return w * c.every / c.unit, (min(w*c.every+c.size, count) - 1) / c.unit
}

// result returns a window as the record in hand leaves it.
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

// piece reads a piece as the record in hand leaves it. It is empty if the commit that wrote it was not finished.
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

// forgetMerged is called when a key is forgotten: its next pane has the number 0 again.
func (c *countAggregation[K, A]) forgetMerged(key K) (err error) {
	if c.merged != nil {
		c.encoded, err = c.keys.Append(c.encoded[:0], key)
		c.merged.Forget(c.encoded)
	}
	return err
}
