// SPDX-License-Identifier: Apache-2.0

package rescale

import (
	"bytes"
	"cmp"
	"container/heap"
	"context"
	"encoding/binary"
	"errors"
	"io"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/engine/topicadmin"
	"github.com/millrace/millrace/internal/plan"
)

// A router writes a record from an old partition to its new partition.
type router func(from int32, r *plan.Raw) error

// router returns a router that partitions the records of a source by key. Keyless records of one partition stay
// together.
func (j *journal) router(source string, to topicadmin.Writer) router {
	hash, n := j.Layout.Hash(j.Layout.Sources[source].Place), j.After[source]
	var home func(key []byte) int32
	if responses := j.responseTopic(source); responses != "" {
		home = j.partitionerFor(responses)
	}
	return func(from int32, r *plan.Raw) error {
		if home != nil { // a foreign-key join's subscription: instruction, 1 byte | partition of the left row | its key
			if len(r.Value) < 5 {
				return permanentf("record %s-%d@%d is not a subscription of a join", source, from, r.Offset)
			}
			binary.BigEndian.PutUint32(r.Value[1:], uint32(home(r.Value[5:])))
		}
		if r.Key == nil {
			return to(from%n, r)
		}
		return to(hash.Of(r.Key, n), r)
	}
}

// partitionerFor returns a function that maps the keys of a source to their new partitions.
func (j *journal) partitionerFor(source string) func(key []byte) int32 {
	hash, n := j.Layout.Hash(j.Layout.Sources[source].Place), j.After[source]
	return func(key []byte) int32 { return hash.Of(key, n) }
}

// A cursor is a reader that can peek at its next record.
type cursor struct {
	kafkaio.Reader
	partition int32
	rest      []plan.Raw
	key       order.Key // of rest[0], in a repartition topic
}

// more reports whether there is another record, and makes it available as rest[0].
func (c *cursor) more(ctx context.Context) (_ bool, err error) {
	for len(c.rest) == 0 && err == nil {
		c.rest, _, err = c.Next(ctx)
	}
	if ordered, ok := c.Reader.(*orderedReader); ok {
		c.key = ordered.key
	}
	if errors.Is(err, io.EOF) {
		return false, nil
	}
	return err == nil, err
}

// merge routes the records of all partitions, always taking the oldest next record, and keeping the order within each
// partition. If it copied one partition after the other, time would jump back, and windows would drop records as late.
func merge(ctx context.Context, readers []kafkaio.Reader, route router) error {
	var open byTime
	for n, r := range readers {
		c := &cursor{Reader: r, partition: int32(n)}
		more, err := c.more(ctx)
		if err != nil {
			return err
		}
		if more {
			heap.Push(&open, c)
		}
	}
	for len(open) > 0 {
		c := open[0]
		if err := route(c.partition, &c.rest[0]); err != nil {
			return err
		}
		c.rest = c.rest[1:]
		switch more, err := c.more(ctx); {
		case err != nil:
			return err
		case more:
			heap.Fix(&open, 0)
		default:
			heap.Pop(&open)
		}
	}
	return nil
}

// byTime is a heap of cursors that have a next record, ordered by that record's order key and then by its timestamp.
type byTime []*cursor

func (h byTime) Len() int      { return len(h) }
func (h byTime) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *byTime) Push(c any)   { *h = append(*h, c.(*cursor)) }

func (h byTime) Less(i, j int) bool {
	if h[i].key != h[j].key {
		return h[i].key.Before(&h[j].key)
	}
	return cmp.Or(cmp.Compare(h[i].rest[0].Timestamp, h[j].rest[0].Timestamp), cmp.Compare(h[i].partition, h[j].partition)) < 0
}

func (h *byTime) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

// isPrefix reports whether the records of the reader part are the first records of the reader whole.
func isPrefix(ctx context.Context, part, whole kafkaio.Reader) (bool, error) {
	for a, b := (&cursor{Reader: part}), (&cursor{Reader: whole}); ; a.rest, b.rest = a.rest[1:], b.rest[1:] {
		if more, err := a.more(ctx); !more {
			return err == nil, err
		}
		if more, err := b.more(ctx); !more {
			return false, err
		}
		if x, y := &a.rest[0], &b.rest[0]; x.Timestamp != y.Timestamp || !bytes.Equal(x.Key, y.Key) || !bytes.Equal(x.Value, y.Value) {
			return false, nil
		}
	}
}
