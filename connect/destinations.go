// SPDX-License-Identifier: Apache-2.0

package connect

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"strconv"
	"time"

	"github.com/millrace/millrace/internal/dsl/topicdef"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// createdRecordBytes is the max.message.bytes of the topics that are created for a connector.
const createdRecordBytes = 8 << 20

// A destination is a topic that a task writes to.
type destination struct {
	name     string
	keyed    *kafkaio.Dest
	keyless  *kafkaio.Dest
	maxBytes int  // maximum record size
	used     bool // written to in the open transaction
}

// errUnwritable marks a record that cannot be written to its topic, even with retries.
var errUnwritable = errors.New("the record can't be written")

// destination returns the destination for a topic, and creates the topic if it is missing. The parameter task is the
// task's index, which chooses the partition for records without a key. If task is negative, they go to any partition.
func (w *Worker) destination(ctx context.Context, t kafkaio.NewTopic, task int) (*destination, error) {
	if err := topicdef.CheckName(t.Name); err != nil {
		return nil, fmt.Errorf("%w: %w", errUnwritable, err)
	}
	partitions, err := ensure(ctx, w.cluster, t, w.log)
	if err != nil {
		return nil, err
	}
	d := &destination{name: t.Name, keyed: kafkaio.NewDest(t.Name, kafkaio.AnyPartition), maxBytes: createdRecordBytes}
	if d.keyless = d.keyed; task >= 0 {
		d.keyless = kafkaio.NewDest(t.Name, int32(task)%partitions)
	}
	text, err := w.cluster.TopicConfig(ctx, t.Name, "max.message.bytes")
	if limit, unknown := strconv.Atoi(text); unknown == nil {
		d.maxBytes = limit
		w.cluster.Limit(t.Name, int32(min(limit, kafkaio.DefaultMaxRecordBytes)))
	}
	return d, err
}

// ensure creates a topic if it is missing, and returns its partition count. It polls, because a new topic takes a
// moment to reach all brokers.
func ensure(ctx context.Context, cluster kafkaio.Cluster, t kafkaio.NewTopic, log *slog.Logger) (int32, error) {
	for created := false; ; created = true {
		found, err := cluster.Topics(ctx, t.Name)
		if n := found[t.Name].Partitions; err != nil || n > 0 {
			return n, err
		}
		if created {
			err = backoff.Sleep(ctx, 50*time.Millisecond)
		} else {
			log.Info("created a topic for a connector", "topic", t.Name)
		}
		if err != nil {
			return 0, err
		}
		if err := cluster.CreateTopics(ctx, []kafkaio.NewTopic{t}); err != nil {
			return 0, err
		}
	}
}

// newTopic describes a topic that a source creates.
func (s sourceSettings) newTopic(name string) kafkaio.NewTopic {
	configs := maps.Clone(s.Configs)
	delete(configs, "partitions")
	delete(configs, "replication.factor")
	defaults := map[string]string{"max.message.bytes": strconv.Itoa(createdRecordBytes)}
	if s.keepsHistory {
		defaults["retention.ms"], defaults["retention.bytes"] = "-1", "-1"
	}
	return kafkaio.NewTopic{Name: name, Partitions: s.Partitions, Replication: s.Replicas, Configs: configs, Optional: defaults}
}

// fits returns an error if the record is too large for the topic.
func (d *destination) fits(r *Record) error {
	if size := kafkaio.RecordBytes(r.Key, r.Value, r.Headers); size > d.maxBytes {
		return fmt.Errorf("%w: it takes %d bytes, and topic %s has max.message.bytes=%d", errUnwritable, size, d.name, d.maxBytes)
	}
	return nil
}

func (d *destination) append(producer kafkaio.Producer, r *Record) error {
	if r.Key == nil {
		return producer.Append(d.keyless, nil, r.Value, r.Timestamp, r.Headers)
	}
	return producer.Append(d.keyed, r.Key, r.Value, r.Timestamp, r.Headers)
}
