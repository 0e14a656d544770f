// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// fill loads the inputs of a workload.
func fill(ctx context.Context, brokers string, w workload) error {
	for _, in := range []input{w.input, w.table} {
		if err := load(ctx, brokers, in); err != nil {
			return err
		}
	}
	return nil
}

// load creates and fills the topic of an input, unless the topic exists. It does nothing for the zero input.
func load(ctx context.Context, brokers string, in input) error {
	if in == (input{}) {
		return nil
	}
	client, err := producer(brokers, in.topic(), in.settings.options()...)
	if err != nil {
		return err
	}
	defer client.Close()
	adm := kadm.NewClient(client)
	if there, err := adm.ListTopics(ctx, in.topic()); err != nil {
		return fmt.Errorf("look for %s: %w", in.topic(), err)
	} else if there.Has(in.topic()) {
		return nil
	}
	if err := createWith(ctx, adm, in.partitions(), in.topic()); err != nil {
		return err
	}
	return produce(ctx, client, in)
}

// producer opens a client that fills a topic.
func producer(brokers, topic string, options ...kgo.Opt) (*kgo.Client, error) {
	client, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(brokers),
		kgo.DefaultProduceTopic(topic),
		kgo.ProducerLinger(5 * time.Millisecond),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
	}, options...)...)
	if err != nil {
		return nil, fmt.Errorf("open a client: %w", err)
	}
	return client, nil
}

var compressions = map[string]kgo.CompressionCodec{
	"lz4": kgo.Lz4Compression(), "snappy": kgo.SnappyCompression(), "zstd": kgo.ZstdCompression(),
}

// options returns the producer options for these settings.
func (w producerSettings) options() (options []kgo.Opt) {
	if w.codec != "" {
		options = append(options, kgo.ProducerBatchCompression(compressions[w.codec]))
	}
	if w.batch > 0 {
		options = append(options, kgo.ProducerBatchMaxBytes(w.batch))
	}
	return options
}

// produce writes the records of an input to the client's default topic, or in turn to the input's topics if there are
// several.
func produce(ctx context.Context, client *kgo.Client, in input) error {
	failed := make(chan error, 1)
	i, names := 0, in.names()
	for r := range in.all() {
		record := &kgo.Record{Key: r.Key, Value: r.Value, Headers: in.headers(i), Timestamp: time.UnixMilli(r.Time)}
		if len(names) > 1 {
			record.Topic = names[i%len(names)]
		}
		i++
		client.Produce(ctx, record, func(_ *kgo.Record, err error) {
			if err != nil {
				select {
				case failed <- err:
				default: // keep only the first error
				}
			}
		})
	}
	if err := client.Flush(ctx); err != nil {
		return fmt.Errorf("fill %s: %w", in.topic(), err)
	}
	select {
	case err := <-failed:
		return fmt.Errorf("fill %s: %w", in.topic(), err)
	default:
		return nil
	}
}

func create(ctx context.Context, adm *kadm.Client, topic string) error {
	return createWith(ctx, adm, partitions, topic)
}

// createWith creates topics with the given number of partitions.
func createWith(ctx context.Context, adm *kadm.Client, partitions int32, topics ...string) error {
	made, err := adm.CreateTopics(ctx, partitions, 1, nil, topics...)
	if err == nil {
		err = made.Error()
	}
	if err != nil {
		return fmt.Errorf("make topic %s: %w", topics[0], err)
	}
	return nil
}
