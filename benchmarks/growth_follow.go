// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// followedBatch is the number of records per batch in the "follow" dimension.
const followedBatch = 10

// follow writes a short batch to each of t.size partitions in one request, and waits until a consumer has read the
// batches before it sends the next request.
func (t *trial) follow(ctx context.Context) error {
	round := t.size * followedBatch
	in := input{records: max(1, t.records(300_000)/round) * round, keys: 10_000, every: 10, step: time.Millisecond, spread: t.size}
	if err := t.createTopic(ctx, in, false); err != nil {
		return err
	}
	client, err := producer(t.broker.listen, in.topic(),
		kgo.ConsumeTopics(in.topic()), kgo.ManualFlushing(), kgo.MaxBufferedRecords(round), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return err
	}
	defer client.Close()
	t.units = in.records
	return t.repeat(func(int) error {
		if err := t.prefault(in.bytes()); err != nil {
			return err
		}
		return t.timed(ctx, func() error { return inRounds(ctx, client, in, round) })
	})
}

// inRounds writes the input and reads it back, round records at a time.
func inRounds(ctx context.Context, client *kgo.Client, in input, round int) error {
	var want digest
	sent := kgo.AbortingFirstErrPromise(client)
	for r := range in.all() {
		partition := int32(want.records / followedBatch)
		client.Produce(ctx, &kgo.Record{Partition: partition, Key: r.Key, Value: r.Value, Timestamp: time.UnixMilli(r.Time)}, sent.Promise())
		if want.add(r.Key, r.Value, r.Time); want.records < round {
			continue
		}
		if err := errors.Join(client.Flush(ctx), sent.Err()); err != nil {
			return fmt.Errorf("write a round: %w", err)
		}
		if err := readRound(ctx, client, want); err != nil {
			return fmt.Errorf("read a round: %w", err)
		}
		want = digest{}
	}
	return nil
}

func readRound(ctx context.Context, client *kgo.Client, want digest) error {
	var got digest
	for got.records < want.records {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		fetches.EachRecord(func(r *kgo.Record) { got.add(r.Key, r.Value, r.Timestamp.UnixMilli()) })
	}
	if got != want {
		return errors.New("the records differ from those that were written")
	}
	return nil
}
