// SPDX-License-Identifier: Apache-2.0

// Package topicadmin deletes, recreates, reads and fills the topics of a stopped application, and sets its offsets.
// Each change returns only once the brokers show it. A rescale and a return to a savepoint are built from these steps.
package topicadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/layout"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// A Cluster holds the clients of the brokers. Create, Drop and Grow replace the clients, so they must not run
// concurrently with other methods.
type Cluster struct {
	cfg      kafkaio.Config
	Kafka    *kafkaio.Kafka
	Admin    *kadm.Client
	raw      *kgo.Client // the client under Admin
	progress func(string)
}

// readMemory is the buffer size for each partition that is read.
const readMemory = 4 << 20

// Connect opens the clients for the application cfg.Group. progress is told of long waits.
func Connect(cfg kafkaio.Config, progress func(string)) (*Cluster, error) {
	cfg.ReadMemory = readMemory
	kafka, err := kafkaio.Open(cfg)
	if err != nil {
		return nil, err
	}
	raw, err := kafka.NewClient()
	if err != nil {
		kafka.Close()
		return nil, err
	}
	admin := kadm.NewClient(raw)
	admin.SetTimeoutMillis(120_000)
	return &Cluster{cfg, kafka, admin, raw, progress}, nil
}

// Close closes the clients.
func (c *Cluster) Close() {
	c.Kafka.Close()
	c.raw.Close()
}

// await polls the metadata of the named topics until the function done returns true. It then reconnects, to drop the
// clients' cached metadata.
func (c *Cluster) await(ctx context.Context, names []string, done func(found map[string]kafkaio.Topic) bool) error {
	for {
		found, err := c.Kafka.Topics(ctx, names...)
		if err != nil {
			return err
		}
		if done(found) {
			break
		}
		if err := backoff.Sleep(ctx, 20*time.Millisecond); err != nil {
			return err
		}
	}
	fresh, err := Connect(c.cfg, c.progress)
	if err == nil {
		c.Close()
		*c = *fresh
	}
	return err
}

// A Log is the current id and offset range of a topic.
type Log struct {
	Name         string
	ID           [16]byte
	Starts, Ends []int64 // by partition; empty if the topic does not exist
}

// Partitions returns the number of partitions.
func (l Log) Partitions() int32 { return int32(len(l.Ends)) }

// Logs describes topics, once their open transactions have ended.
func (c *Cluster) Logs(ctx context.Context, names ...string) (map[string]Log, error) {
	found, err := c.Kafka.Topics(ctx, names...)
	if err != nil {
		return nil, err
	}
	var parts []kafkaio.Partition
	for name, t := range found {
		parts = append(parts, kafkaio.Partitions(name, t.Partitions)...)
	}
	if _, err := c.Kafka.Settled(ctx, parts, func(open []kafkaio.Partition) {
		c.progress(fmt.Sprintf("waiting for an open transaction in %s, which \"millrace txns list\" shows", open[0]))
	}); err != nil {
		return nil, err
	}
	ranges, err := c.Kafka.Ranges(ctx, parts)
	logs := map[string]Log{}
	for _, p := range parts {
		l := logs[p.Topic]
		logs[p.Topic] = Log{p.Topic, found[p.Topic].ID, append(l.Starts, ranges[p].Start), append(l.Ends, ranges[p].End)}
	}
	return logs, err
}

// Log is Logs for one topic.
func (c *Cluster) Log(ctx context.Context, name string) (Log, error) {
	logs, err := c.Logs(ctx, name)
	return logs[name], err
}

// Readers opens a reader for each partition, from one offset to another. It starts no earlier than the start of the
// log.
func (c *Cluster) Readers(l Log, from, to []int64) []kafkaio.Reader {
	all := make([]kafkaio.Reader, len(l.Ends))
	for n, p := range kafkaio.Partitions(l.Name, l.Partitions()) {
		all[n] = c.Kafka.Read(p, l.ID, max(OffsetIn(from, n), l.Starts[n]), OffsetIn(to, n))
	}
	return all
}

// OffsetIn returns the offset of a partition, or 0 if the partition was added after the list was made.
func OffsetIn(offsets []int64, partition int) int64 {
	if partition < len(offsets) {
		return offsets[partition]
	}
	return 0
}

// A Writer appends a record to a partition.
type Writer func(partition int32, r *plan.Raw) error

// Append lets fn append records to a topic, and waits until they are acknowledged.
func (c *Cluster) Append(ctx context.Context, name string, partitions int32, s Settings, fn func(Writer) error) error {
	c.Kafka.Limit(name, s.MaxBytes)
	dests := make([]*kafkaio.Dest, partitions)
	for n := range partitions {
		dests[n] = kafkaio.NewDest(name, n)
	}
	return kafkaio.Send(ctx, c.Kafka, func(producer kafkaio.Producer) error {
		return fn(func(n int32, r *plan.Raw) error {
			return producer.Append(dests[n], r.Key, r.Value, r.Timestamp, r.Headers)
		})
	})
}

// Write lets fn fill an empty topic, and then verifies that the topic contains exactly the numbers of records that fn
// returns.
func (c *Cluster) Write(ctx context.Context, name string, partitions int32, s Settings, fn func(Writer) (counts []int64, _ error)) error {
	var counts []int64
	err := c.Append(ctx, name, partitions, s, func(to Writer) (err error) {
		counts, err = fn(to)
		return err
	})
	if err != nil {
		return err
	}
	l, err := c.Log(ctx, name)
	if err == nil && !slices.Equal(l.Ends, counts) {
		err = fmt.Errorf("the partitions of topic %q have %v records, not %v: another client writes or deletes them", name, l.Ends, counts)
	}
	return err
}

// Document reads a layout or a journal from the named topic into value.
func (c *Cluster) Document(ctx context.Context, name string, value any) error {
	found, err := c.Kafka.Topics(ctx, name)
	if err != nil {
		return err
	}
	return layout.Load(ctx, c.Kafka, name, found, value)
}

// Create creates topics, and waits until the brokers list them.
func (c *Cluster) Create(ctx context.Context, list []kafkaio.NewTopic) error {
	var names []string
	for batch := range slices.Chunk(list, topicsAtOnce(list)) {
		if err := c.Kafka.CreateTopics(ctx, batch); err != nil {
			return err
		}
		for _, t := range batch {
			names = append(names, t.Name)
		}
	}
	var wrong error
	err := c.await(ctx, names, func(found map[string]kafkaio.Topic) bool {
		for _, t := range list {
			if n := found[t.Name].Partitions; n != 0 && n != t.Partitions {
				wrong = fmt.Errorf("another client has created topic %q, with %d partitions: stop the clients that use it", t.Name, n)
			}
		}
		return len(found) == len(names)
	})
	return cmp.Or(err, wrong)
}

// topicsAtOnce returns how many topics to create per request, to stay below Apache Kafka's limit of 10,000 metadata
// records.
func topicsAtOnce(list []kafkaio.NewTopic) int {
	most := 1
	for _, t := range list {
		most = max(most, 1+int(t.Partitions)+len(t.Configs))
	}
	return max(1, 5000/most)
}

// Drop deletes topics, ignoring missing ones.
func (c *Cluster) Drop(ctx context.Context, names ...string) error {
	if len(names) == 0 {
		return nil
	}
	before, err := c.Kafka.Topics(ctx, names...)
	if err != nil {
		return err
	}
	deleted, err := c.Admin.DeleteTopics(ctx, names...)
	if err != nil {
		return fmt.Errorf("delete topics: %w", err)
	}
	for _, d := range deleted.Sorted() {
		if d.Err != nil && !errors.Is(d.Err, kerr.UnknownTopicOrPartition) {
			return fmt.Errorf("delete topic %q: %w", d.Topic, d.Err)
		}
	}
	return c.await(ctx, names, func(found map[string]kafkaio.Topic) bool {
		maps.DeleteFunc(found, func(name string, t kafkaio.Topic) bool { return t.ID != before[name].ID }) // a client has recreated it
		return len(found) == 0
	})
}

// Grow increases topics to n partitions. With validateOnly, it only checks that this is possible.
func (c *Cluster) Grow(ctx context.Context, n int32, names []string, validateOnly bool) error {
	if len(names) == 0 {
		return nil
	}
	request := c.Admin.UpdatePartitions
	if validateOnly {
		request = c.Admin.ValidateUpdatePartitions
	}
	for _, name := range names {
		grown, err := request(ctx, int(n), name)
		if err := cmp.Or(err, grown.Error()); err != nil {
			return fmt.Errorf("add partitions to topic %q: %w %s", name, err, grown[name].ErrMessage)
		}
	}
	return c.await(ctx, names, func(found map[string]kafkaio.Topic) bool {
		return validateOnly || !slices.ContainsFunc(names, func(name string) bool { return found[name].Partitions < n })
	})
}

// Commit commits offsets for a group without members. It retries, because the coordinator may not know the new topics
// yet.
func (c *Cluster) Commit(ctx context.Context, offsets kadm.Offsets) error {
	for try := 0; ; try++ {
		done, err := c.Admin.CommitOffsets(ctx, c.cfg.Group, offsets)
		if err = cmp.Or(err, done.Error()); err == nil {
			return nil
		}
		if !kerr.IsRetriable(err) || try == 300 || backoff.Sleep(ctx, 100*time.Millisecond) != nil {
			return fmt.Errorf("commit the offsets of %v: %w", offsets.TopicsSet().Topics(), err)
		}
	}
}

// App returns the id of the application.
func (c *Cluster) App() string { return c.cfg.Group }

// Steps runs functions in order, until one fails.
func Steps(ctx context.Context, all ...func(context.Context) error) error {
	for _, step := range all {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}
