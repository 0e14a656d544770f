// SPDX-License-Identifier: Apache-2.0

package query

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/query/internal/fanout"
)

// A changelog is a client that reads what is committed of a store's changelog.
type changelog struct {
	client       *kgo.Client
	store, topic string
}

func (s *source) openChangelog(from changelogs) (*changelog, error) {
	c := &changelog{store: s.name, topic: s.app.Plan().Changelog(s.name)}
	var err error
	c.client, err = s.client(kgo.ConsumePartitions(c.offsets(from)), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.KeepControlRecords(),      // so that all readers of a log come to the same end
		kgo.FetchMaxWait(time.Second)) // an added partition waits for the running fetch
	return c, err
}

func (c *changelog) add(from changelogs) { c.client.AddConsumePartitions(c.offsets(from)) }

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
	if err := fetches.Err(); err != nil {
		return nil, fmt.Errorf("follow the changes of store %q: %w", c.store, err)
	}
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		if n := len(p.Records); n > 0 {
			b := fanout.Batch{Partition: p.Partition, Next: p.Records[n-1].Offset + 1}
			b.Records = slices.DeleteFunc(p.Records, func(r *kgo.Record) bool { return r.Attrs.IsControl() })
			batches = append(batches, b)
		}
	})
	return batches, nil
}
