// SPDX-License-Identifier: Apache-2.0

package rescale

import (
	"context"
	"errors"
	"io"
	"slices"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
)

// The memory for sorting the unprocessed records of a repartition topic. Any excess spills to temporary files.
const sortMemory, sortChunk = 256 << 20, 8 << 10

// mergeRepartition routes the unprocessed records of a repartition topic, sorted by their [order.Key]. The records keep
// these order keys, so that they are merged correctly with the records that the application has yet to write.
func mergeRepartition(ctx context.Context, readers []kafkaio.Reader, was oldTopic, route router) error {
	space, sorted := &order.Space{Limit: sortMemory, Chunk: sortChunk}, make([]kafkaio.Reader, len(readers))
	for n, r := range readers {
		done := order.NewCursor(0)
		if n < len(was.Metadata) {
			done = task.CursorOf(task.Origin{Position: task.Position{Offset: was.Next[n]}, Metadata: was.Metadata[n]})
		}
		buffer := order.NewBuffer(space, &done)
		defer buffer.Close()
		sorted[n] = &orderedReader{log: r, buffer: buffer, done: done}
	}
	return merge(ctx, sorted, route)
}

// An orderedReader reads the unprocessed records of a partition one by one, sorted by their [order.Key], which is in a
// header. Records without that header sort first, so they are passed on at once. At the first record that has the
// header, the reader buffers the rest of the partition.
type orderedReader struct {
	log    kafkaio.Reader // nil once it is exhausted
	buffer *order.Buffer
	done   order.Cursor
	record [1]plan.Raw
	key    order.Key // of record
}

// Next implements [kafkaio.Reader], without positions.
func (h *orderedReader) Next(ctx context.Context) ([]plan.Raw, kafkaio.Position, error) {
	if err := h.fill(ctx); err != nil {
		return nil, kafkaio.Position{}, err
	}
	first, r := h.buffer.First(order.Always), &h.record[0]
	if first == nil {
		return nil, kafkaio.Position{}, io.EOF
	}
	h.buffer.Recycle(false) // the caller may keep the records
	var e order.Entry
	if err := h.buffer.Take(first, &e, r); err != nil {
		return nil, kafkaio.Position{}, err
	}
	if h.key, e.Writer = e.Key, order.NoWriter; e.Key != order.MinKey {
		r.Headers = append(slices.Clip(r.Headers), plan.Header{Key: order.Header, Value: e.Append(nil, r.Timestamp)})
	}
	return h.record[:], kafkaio.Position{}, nil
}

// fill reads until no unread record can sort before the first record in the buffer.
func (h *orderedReader) fill(ctx context.Context) error {
	for h.log != nil {
		if e := h.buffer.First(order.Always); e != nil && e.Stamp == (order.Stamp{Writer: order.NoWriter, Key: order.MinKey}) {
			return nil
		}
		records, _, err := h.log.Next(ctx)
		if errors.Is(err, io.EOF) {
			h.log = nil
		} else if err != nil {
			return err
		} else if err := h.buffer.Add(records, 0, &h.done); err != nil {
			return err
		}
	}
	return nil
}
