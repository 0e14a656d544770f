// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"cmp"
	"context"
	"errors"
	"io"

	"github.com/millrace/millrace/internal/plan"
)

// Partitions lists the first n partitions of a topic.
func Partitions(topic string, n int32) []Partition {
	parts := make([]Partition, n)
	for num := range n {
		parts[num] = Partition{Topic: topic, Num: num}
	}
	return parts
}

// Each calls fn for each record of a reader, stopping at the first error.
func Each(ctx context.Context, r Reader, fn func(*plan.Raw) error) error {
	for {
		recs, _, err := r.Next(ctx)
		if errors.Is(err, io.EOF) {
			return nil
		}
		for i := 0; err == nil && i < len(recs); i++ {
			err = fn(&recs[i])
		}
		if err != nil {
			return err
		}
	}
}

// Last returns the last record in a range of a log, or nil if the range has none.
func Last(ctx context.Context, c Cluster, p Partition, id [16]byte, have Range) (last *plan.Raw, err error) {
	for back := int64(1); ; back *= 8 { // look ever further back, since transaction markers and compaction leave gaps
		from := max(have.Start, have.End-back)
		err = Each(ctx, c.Read(p, id, from, have.End), func(r *plan.Raw) error { last = r; return nil })
		if err != nil || last != nil || from == have.Start {
			return last, err
		}
	}
}

// Send calls fn with a new producer, and waits until the records that fn has appended are acknowledged.
func Send(ctx context.Context, c Cluster, fn func(Producer) error) error {
	producer := c.Producer()
	defer producer.Close()
	defer context.AfterFunc(ctx, producer.Close)()
	if err := fn(producer); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	err := Acknowledged(ctx, producer)
	return cmp.Or(context.Cause(ctx), err)
}

// Acknowledged waits until all records that were appended to a producer are acknowledged.
func Acknowledged(ctx context.Context, producer Producer) error {
	acked := make(chan error, 1)
	producer.Barrier(func(err error) { acked <- err })
	select {
	case err := <-acked:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
