// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"
)

// idle measures a consumer of t.size partitions, only one of which gets records. Each record is sent when the previous
// one has arrived.
func (t *trial) idle(ctx context.Context) error {
	in := input{records: t.records(4000), spread: t.size}
	if err := t.createTopic(ctx, in, false); err != nil {
		return err
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(t.broker.listen), kgo.DefaultProduceTopic(in.topic()), kgo.ProducerLinger(0), kgo.ConsumeTopics(in.topic()))
	if err != nil {
		return err
	}
	defer client.Close()
	t.units = in.records
	return t.repeat(func(int) error {
		return t.timed(ctx, func() error { return oneByOne(ctx, client, in.records) })
	})
}

func oneByOne(ctx context.Context, client *kgo.Client, records int) error {
	for i := range records {
		value := strconv.Itoa(i)
		if err := client.ProduceSync(ctx, kgo.KeyStringRecord("key", value)).FirstErr(); err != nil {
			return fmt.Errorf("write record %d: %w", i, err)
		}
		var got []*kgo.Record
		for len(got) == 0 {
			fetches := client.PollFetches(ctx)
			if err := fetches.Err(); err != nil {
				return fmt.Errorf("read record %d: %w", i, err)
			}
			got = fetches.Records()
		}
		if len(got) != 1 || string(got[0].Value) != value {
			return fmt.Errorf("read %d records from %q on, want only %q", len(got), got[0].Value, value)
		}
	}
	return nil
}
