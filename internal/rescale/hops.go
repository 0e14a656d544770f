// SPDX-License-Identifier: Apache-2.0

package rescale

import (
	"context"
	"slices"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runtime/link"
	"github.com/millrace/millrace/internal/runtime/order"
	"github.com/millrace/millrace/internal/runtime/task"
)

// The memory for sorting the unprocessed records of a repartition topic. The rest goes to temporary files.
const sortMemory, sortChunk = 256 << 20, 8 << 10

// mergeHop routes the unprocessed records of a repartition topic in the order of their keys: see package order. They keep
// these, so that they take their places among the records that the application has yet to write.
func mergeHop(ctx context.Context, readers []link.Reader, was found, route router) error {
	space, buffers := &order.Space{Limit: sortMemory, Chunk: sortChunk}, make([]*order.Buffer, 0, len(readers))
	defer func() {
		for _, b := range buffers {
			b.Close()
		}
	}()
	for n, r := range readers {
		done := order.NewCursor(0)
		if n < len(was.Metadata) {
			done = task.CursorOf(task.Origin{Position: task.Position{Offset: was.Next[n]}, Metadata: was.Metadata[n]})
		}
		buffers = append(buffers, order.NewBuffer(space, &done))
		if err := link.Each(ctx, r, func(r *plan.Raw) error { return buffers[n].Add([]plan.Raw{*r}, 0, &done) }); err != nil {
			return err
		}
	}
	for n := lowest(buffers); n >= 0; n = lowest(buffers) {
		var r plan.Raw
		e, err := buffers[n].Take(buffers[n].First(order.Always), &r)
		if err != nil {
			return err
		}
		if e.Writer = order.NoWriter; e.Key != order.MinKey {
			r.Headers = append(slices.Clip(r.Headers), plan.Header{Key: order.Header, Value: e.Append(nil, r.Timestamp)})
		}
		if err := route(int32(n), &r); err != nil {
			return err
		}
	}
	return nil
}

// lowest returns the index of the buffer whose next record comes first, -1 if all are empty. Between records without a key
// the timestamps decide.
func lowest(buffers []*order.Buffer) int {
	index, first := -1, (*order.Entry)(nil)
	for n, b := range buffers {
		e := b.First(order.Always)
		if e != nil && (first == nil || e.Key.Before(&first.Key) || e.Key == first.Key && e.Timestamp < first.Timestamp) {
			index, first = n, e
		}
	}
	return index
}
