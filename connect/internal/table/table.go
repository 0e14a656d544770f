// SPDX-License-Identifier: Apache-2.0

// Package table keeps a map in a compacted topic with one partition. Connect workers store their configs, offsets and
// statuses in such tables.
package table

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
	"github.com/millrace/millrace/internal/kafka/newtopic"
	"github.com/millrace/millrace/internal/kafka/topicreader"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// A Table holds the latest committed value of each key in a topic. It is safe for concurrent use.
type Table struct {
	Topic string

	lock   chan struct{} // capacity 1; guards the fields below
	reader topicreader.Reader
	values map[string][]byte
}

// New returns the table of a topic. It reads nothing yet.
func New(client *kgo.Client, topic string) *Table {
	return &Table{Topic: topic, lock: make(chan struct{}, 1), reader: topicreader.Reader{Client: client, Topic: topic}, values: map[string][]byte{}}
}

// Create creates the tables' topics if they are missing. It fails if an existing topic would let records expire.
func Create(ctx context.Context, cluster *kafkaio.Kafka, replicas int16, tables ...*Table) error {
	for _, t := range tables {
		found, err := cluster.Topics(ctx, t.Topic)
		if err != nil {
			return err
		}
		if _, ok := found[t.Topic]; ok {
			if policy, err := cluster.TopicConfig(ctx, t.Topic, "cleanup.policy"); err == nil && policy != "" && policy != "compact" {
				return fmt.Errorf("topic %s has cleanup.policy=%s, so its records would expire: set cleanup.policy=compact", t.Topic, policy)
			}
			continue
		}
		// Use small segments, which are compacted sooner, because a worker reads the whole topic when it starts.
		if err := cluster.CreateTopics(ctx, []kafkaio.NewTopic{{
			Name: t.Topic, Partitions: 1, Replication: replicas, Configs: map[string]string{"cleanup.policy": "compact"},
			Optional: map[string]string{"segment.bytes": "52428800", newtopic.MinInSync: "2"},
		}}); err != nil {
			return err
		}
	}
	return nil
}

// Read returns the entries whose keys have one of the prefixes, including everything committed before the call. If the
// partition has no leader or has open transactions, Read waits until that changes or ctx ends. The values must not be
// modified.
func (t *Table) Read(ctx context.Context, prefixes ...string) (map[string][]byte, error) {
	select {
	case t.lock <- struct{}{}:
		defer func() { <-t.lock }()
	case <-ctx.Done():
		return nil, fmt.Errorf("read topic %s: %w", t.Topic, context.Cause(ctx))
	}
	if err := t.catchUp(ctx); err != nil {
		return nil, err
	}
	found := map[string][]byte{}
	for key, value := range t.values {
		if slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) }) {
			found[key] = value
		}
	}
	return found, nil
}

func (t *Table) catchUp(ctx context.Context) error {
	var end int64
	if err := retry(ctx, func() (err error) {
		end, err = topicreader.End(ctx, t.reader.Client, t.Topic, topicreader.HighWatermark)
		return err
	}); err != nil {
		return err
	}
	return retry(ctx, func() error {
		news, err := t.reader.Read(ctx)
		if t.apply(news); err == nil && news.End < end {
			return fmt.Errorf("wait for the transactions in topic %s: %w", t.Topic, kerr.OffsetNotAvailable)
		}
		return err
	})
}

// retry calls the function read until it succeeds or fails with a non-retriable error.
func retry(ctx context.Context, read func() error) error {
	delays := backoff.Exponential{First: 2 * time.Millisecond, Max: 100 * time.Millisecond}
	for try := 1; ; try++ {
		err := read()
		_, rejected := errors.AsType[*kerr.Error](err)
		_, broken := errors.AsType[*net.OpError](err)
		if !kerr.IsRetriable(err) && (rejected || !broken && !kafkaio.Unreached(err)) {
			return clientconfig.Needs("READ", err)
		}
		if cause := delays.Wait(ctx, try); cause != nil {
			return fmt.Errorf("%w: %w", cause, err)
		}
	}
}

func (t *Table) apply(news topicreader.News) {
	if news.Whole {
		clear(t.values)
	}
	for _, r := range news.Records {
		if r.Value == nil {
			delete(t.values, string(r.Key))
		} else {
			t.values[string(r.Key)] = append([]byte{}, r.Value...) // copy, to avoid retaining the whole fetch
		}
	}
}

// An Entry is a key and its value. A nil value deletes the key.
type Entry struct {
	Key   string
	Value []byte
}

func (t *Table) record(e Entry) *kgo.Record {
	return &kgo.Record{Topic: t.Topic, Key: []byte(e.Key), Value: e.Value}
}

// Write appends entries in order, and waits until they are acknowledged.
func (t *Table) Write(ctx context.Context, entries ...Entry) error {
	results := make(chan error, len(entries))
	for _, e := range entries {
		t.reader.Client.Produce(ctx, t.record(e), func(_ *kgo.Record, err error) { results <- err })
	}
	for range entries {
		var err error
		select {
		case err = <-results:
		case <-ctx.Done(): // needed because Produce ignores ctx once the record has been sent
			err = context.Cause(ctx)
		}
		if err != nil {
			return fmt.Errorf("write to topic %s: %w", t.Topic, clientconfig.Needs("WRITE", err))
		}
	}
	return nil
}

// Post appends an entry without waiting. If the write fails, it passes the error to the function failed.
func (t *Table) Post(e Entry, failed func(error)) {
	t.reader.Client.TryProduce(context.Background(), t.record(e), func(_ *kgo.Record, err error) {
		if err != nil && !errors.Is(err, kgo.ErrClientClosed) {
			failed(fmt.Errorf("write to topic %s: %w", t.Topic, clientconfig.Needs("WRITE", err)))
		}
	})
}
