// SPDX-License-Identifier: Apache-2.0

package query

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/kafka/decompress"
	"github.com/millrace/millrace/query/internal/fanout"
)

// A changelog reads the committed records of a store's changelog topic.
type changelog struct {
	client       *decompress.Consumer
	store, topic string
	prompt       bool          // the caller polls without delay, so each poll counts as catching up
	retention    time.Duration // of tombstones; 0 until it is needed

	mu      sync.Mutex
	horizon horizon
}

// openChangelog starts reading at the given offsets. All records from there on were written after the given time.
func (s *source) openChangelog(from changelogs, complete time.Time) (*changelog, error) {
	return newChangelog(s.client, s.name, s.app.Plan().Changelog(s.name), from, complete)
}

func newChangelog(open func(...kgo.Opt) (*kgo.Client, error), store, topic string, from changelogs, complete time.Time) (*changelog, error) {
	c := &changelog{store: store, topic: topic, horizon: horizon{changelogs{}, complete}}
	maps.Copy(c.horizon.next, from)
	var err error
	c.client, err = decompress.Open(open, kgo.ConsumePartitions(c.offsets(from)), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.KeepControlRecords(),      // so that all readers of a partition reach the same end offset
		kgo.FetchMaxWait(time.Second)) // bounds the delay of an added partition, which must wait for the fetch in flight
	return c, err
}

func (c *changelog) add(from changelogs) {
	c.mu.Lock()
	maps.Copy(c.horizon.next, from)
	c.mu.Unlock()
	c.client.AddConsumePartitions(c.offsets(from))
}

func (c *changelog) offsets(from changelogs) map[string]map[int32]kgo.Offset {
	at := map[int32]kgo.Offset{}
	for partition, offset := range from {
		at[partition] = kgo.NewOffset().At(offset)
	}
	return map[string]map[int32]kgo.Offset{c.topic: at}
}

// poll waits for the next records.
func (c *changelog) poll(ctx context.Context) (batches []fanout.Batch, err error) {
	fetches := c.client.PollFetches(ctx)
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if errs := fetches.Errors(); len(errs) > 0 {
		return nil, fmt.Errorf("follow the changes of store %q in %s:%d: %w", c.store, c.topic, errs[0].Partition, errs[0].Err)
	}
	gap := false
	c.mu.Lock()
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		if n := len(p.Records); n > 0 {
			gap = c.horizon.advance(p.Partition, p.Records) || gap
			b := fanout.Batch{Partition: p.Partition, Next: p.Records[n-1].Offset + 1}
			b.Records = slices.DeleteFunc(p.Records, func(r *kgo.Record) bool { return r.Attrs.IsControl() })
			batches = append(batches, b)
		}
	})
	c.mu.Unlock()
	now := time.Now().Round(0) // wall-clock time, which keeps running while the machine sleeps
	if gap && c.horizon.passed(now, c.tombstoneRetention(ctx)) {
		return nil, fmt.Errorf("store %q: %w", c.store, ErrBehind)
	}
	if c.prompt {
		c.horizon.complete = now
	}
	return batches, nil
}

// tombstoneRetention returns the topic's delete.retention.ms, or Kafka's default if the cluster does not report it.
func (c *changelog) tombstoneRetention(ctx context.Context) time.Duration {
	if c.retention > 0 {
		return c.retention
	}
	c.retention = 24 * time.Hour
	topics, _ := kadm.NewClient(c.client.Client).DescribeTopicConfigs(ctx, c.topic)
	for _, topic := range topics {
		for _, config := range topic.Configs {
			if ms, err := strconv.ParseInt(config.MaybeValue(), 10, 64); err == nil && config.Key == "delete.retention.ms" {
				c.retention = time.Duration(min(max(ms, 1), math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
			}
		}
	}
	return c.retention
}
