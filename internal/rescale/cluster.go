// SPDX-License-Identifier: Apache-2.0

package rescale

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

// A cluster holds the clients through which a rescale accesses the brokers.
type cluster struct {
	cfg      kafkaio.Config
	kafka    *kafkaio.Kafka
	admin    *kadm.Client
	raw      *kgo.Client // the client under admin
	progress func(string)
}

// readMemory is the buffer size for each partition that is read.
const readMemory = 4 << 20

func connect(cfg kafkaio.Config, progress func(string)) (*cluster, error) {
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
	return &cluster{cfg, kafka, admin, raw, progress}, nil
}

func (c *cluster) close() {
	c.kafka.Close()
	c.raw.Close()
}

// await polls the metadata of the named topics until the function done returns true. It then reconnects, to drop the
// clients' cached metadata.
func (c *cluster) await(ctx context.Context, names []string, done func(found map[string]kafkaio.Topic) bool) error {
	for {
		found, err := c.kafka.Topics(ctx, names...)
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
	fresh, err := connect(c.cfg, c.progress)
	if err == nil {
		c.close()
		*c = *fresh
	}
	return err
}

// A log is the current id and offset range of a topic.
type log struct {
	name         string
	id           [16]byte
	starts, ends []int64 // by partition; empty if the topic does not exist
}

func (l log) partitions() int32 { return int32(len(l.ends)) }

// logs describes topics, once their open transactions have ended.
func (c *cluster) logs(ctx context.Context, names ...string) (map[string]log, error) {
	found, err := c.kafka.Topics(ctx, names...)
	if err != nil {
		return nil, err
	}
	var parts []kafkaio.Partition
	for name, t := range found {
		parts = append(parts, kafkaio.Partitions(name, t.Partitions)...)
	}
	if _, err := c.kafka.Settled(ctx, parts, func(open []kafkaio.Partition) {
		c.progress(fmt.Sprintf("waiting for an open transaction in %s, which \"millrace txns list\" shows", open[0]))
	}); err != nil {
		return nil, err
	}
	ranges, err := c.kafka.Ranges(ctx, parts)
	logs := map[string]log{}
	for _, p := range parts {
		l := logs[p.Topic]
		logs[p.Topic] = log{p.Topic, found[p.Topic].ID, append(l.starts, ranges[p].Start), append(l.ends, ranges[p].End)}
	}
	return logs, err
}

func (c *cluster) log(ctx context.Context, name string) (log, error) {
	logs, err := c.logs(ctx, name)
	return logs[name], err
}

// readers opens a reader for each partition, from one offset to another. It starts no earlier than the start of the
// log.
func (c *cluster) readers(l log, from, to []int64) []kafkaio.Reader {
	all := make([]kafkaio.Reader, len(l.ends))
	for n, p := range kafkaio.Partitions(l.name, l.partitions()) {
		all[n] = c.kafka.Read(p, l.id, max(offsetIn(from, n), l.starts[n]), offsetIn(to, n))
	}
	return all
}

// offsetIn returns the offset of a partition, or 0 if the partition was added after the list was made.
func offsetIn(offsets []int64, partition int) int64 {
	if partition < len(offsets) {
		return offsets[partition]
	}
	return 0
}

// A writer appends a record to a partition.
type writer func(partition int32, r *plan.Raw) error

// write lets fn fill an empty topic, and then verifies that the topic contains exactly the numbers of records that fn
// returns.
func (c *cluster) write(ctx context.Context, name string, m *move, fn func(writer) (counts []int64, _ error)) error {
	c.kafka.Limit(name, m.Settings.MaxBytes)
	dests := make([]*kafkaio.Dest, m.Partitions)
	for n := range m.Partitions {
		dests[n] = kafkaio.NewDest(name, n)
	}
	var counts []int64
	err := kafkaio.Send(ctx, c.kafka, func(producer kafkaio.Producer) (err error) {
		counts, err = fn(func(n int32, r *plan.Raw) error {
			return producer.Append(dests[n], r.Key, r.Value, r.Timestamp, r.Headers)
		})
		return err
	})
	if err != nil {
		return err
	}
	l, err := c.log(ctx, name)
	if err == nil && !slices.Equal(l.ends, counts) {
		err = fmt.Errorf("the partitions of topic %q have %v records, not %v: another client writes or deletes them", name, l.ends, counts)
	}
	return err
}

// document reads the layout or the journal from the named topic into value.
func (c *cluster) document(ctx context.Context, name string, value any) error {
	found, err := c.kafka.Topics(ctx, name)
	if err != nil {
		return err
	}
	return layout.Load(ctx, c.kafka, name, found, value)
}

// create creates topics, and waits until the brokers list them.
func (c *cluster) create(ctx context.Context, list []kafkaio.NewTopic) error {
	var names []string
	for batch := range slices.Chunk(list, topicsAtOnce(list)) {
		if err := c.kafka.CreateTopics(ctx, batch); err != nil {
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

// drop deletes topics, ignoring missing ones.
func (c *cluster) drop(ctx context.Context, names ...string) error {
	if len(names) == 0 {
		return nil
	}
	before, err := c.kafka.Topics(ctx, names...)
	if err != nil {
		return err
	}
	deleted, err := c.admin.DeleteTopics(ctx, names...)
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

// grow increases topics to n partitions. With validateOnly, it only checks that this is possible.
func (c *cluster) grow(ctx context.Context, n int32, names []string, validateOnly bool) error {
	if len(names) == 0 {
		return nil
	}
	request := c.admin.UpdatePartitions
	if validateOnly {
		request = c.admin.ValidateUpdatePartitions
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

// commit commits offsets for a group without members. It retries, because the coordinator may not know the new topics
// yet.
func (c *cluster) commit(ctx context.Context, offsets kadm.Offsets) error {
	for try := 0; ; try++ {
		done, err := c.admin.CommitOffsets(ctx, c.cfg.Group, offsets)
		if err = cmp.Or(err, done.Error()); err == nil {
			return nil
		}
		if !kerr.IsRetriable(err) || try == 300 || backoff.Sleep(ctx, 100*time.Millisecond) != nil {
			return fmt.Errorf("commit the offsets of %v: %w", offsets.TopicsSet().Topics(), err)
		}
	}
}
