// SPDX-License-Identifier: Apache-2.0

package job

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A Log is a topic that other programs have written, with one partition.
type Log struct {
	Name    string
	Configs map[string]string
	Codec   kgo.CompressionCodec
}

// Logs has each codec and cleanup policy. Segments are small, so that there are several.
var Logs = []Log{
	{"log-plain", map[string]string{"cleanup.policy": "delete", "retention.ms": "-1", "segment.ms": "50"}, kgo.NoCompression()},
	{"log-gzip", map[string]string{"cleanup.policy": "delete", "retention.ms": "-1", "max.message.bytes": "123456"}, kgo.GzipCompression()},
	{"log-snappy", map[string]string{"cleanup.policy": "compact", "segment.ms": "50", "min.cleanable.dirty.ratio": "0.1"}, kgo.SnappyCompression()},
	{"log-lz4", map[string]string{"cleanup.policy": "compact,delete", "retention.ms": "-1", "delete.retention.ms": "1000"}, kgo.Lz4Compression()},
	{"log-zstd", map[string]string{"cleanup.policy": "delete", "retention.ms": "-1", "message.timestamp.type": "LogAppendTime"}, kgo.ZstdCompression()},
	{"log-recoded", map[string]string{"cleanup.policy": "delete", "retention.ms": "-1", "compression.type": "zstd"}, kgo.GzipCompression()},
}

// Records are what a log was written with, in batches of ten. Each fourth value is null.
func (l Log) Records() []*kgo.Record {
	var all []*kgo.Record
	for i := range 200 {
		r := &kgo.Record{
			Topic: l.Name, Key: fmt.Appendf(nil, "key%d", i%37), Value: fmt.Appendf(nil, "value %d of %s", i, l.Name),
			Timestamp: time.UnixMilli(Begin + int64(i)), Headers: []kgo.RecordHeader{{Key: "i", Value: fmt.Append(nil, i)}},
		}
		if i%4 == 3 {
			r.Value = nil
		}
		all = append(all, r)
	}
	return all
}

// WriteLogs makes and fills the logs.
func (r *Run) WriteLogs(ctx context.Context) error {
	for _, l := range Logs {
		configs := map[string]*string{}
		for k, v := range l.Configs {
			configs[k] = kadm.StringPtr(v)
		}
		if _, err := r.Admin.CreateTopic(ctx, 1, -1, configs, l.Name); err != nil {
			return err
		}
		client, err := kgo.NewClient(kgo.SeedBrokers(r.Broker.Bootstrap()...), kgo.Dialer(r.Broker.Dial),
			kgo.ProducerBatchCompression(l.Codec), kgo.ProducerLinger(time.Second))
		if err != nil {
			return err
		}
		for batch := range slices.Chunk(l.Records(), 10) {
			if err := client.ProduceSync(ctx, batch...).FirstErr(); err != nil {
				client.Close()
				return fmt.Errorf("write %s: %w", l.Name, err)
			}
		}
		client.Close()
	}
	return nil
}

// The groups that read the first log, of both protocols, and one without members.
const (
	Classic  = "readers-classic"
	Consumer = "readers-consumer"
	Simple   = "readers-simple"

	// Read is how far they have read, and Note what they have committed with it.
	Read = 70
	Note = "seventy"
)

// JoinGroups has members in the groups that read, commit and stay.
func (r *Run) JoinGroups(ctx context.Context) error {
	log := Logs[0].Name
	note := kgo.PreCommitFnContext(ctx, func(req *kmsg.OffsetCommitRequest) error {
		req.Topics[0].Partitions[0].Metadata = kmsg.StringPtr(Note)
		return nil
	})
	for _, group := range []string{Classic, Consumer} {
		client, err := r.Member(ctx, group)
		if err != nil {
			return err
		}
		if err := client.PollRecords(ctx, 1).Err(); err != nil {
			return fmt.Errorf("read in group %s: %w", group, err)
		}
		client.CommitOffsetsSync(note, map[string]map[int32]kgo.EpochOffset{log: {0: {Epoch: -1, Offset: Read}}},
			func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, resp *kmsg.OffsetCommitResponse, failed error) {
				if err = failed; err == nil {
					err = kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
				}
			})
		if err != nil {
			return fmt.Errorf("commit in group %s: %w", group, err)
		}
	}
	offsets := kadm.Offsets{}
	offsets.Add(kadm.Offset{Topic: log, At: Read, LeaderEpoch: -1, Metadata: Note})
	return r.Admin.CommitAllOffsets(ctx, Simple, offsets)
}

// Member joins a group, under a name that lasts.
func (r *Run) Member(ctx context.Context, group string) (*kgo.Client, error) {
	if group == Consumer {
		ctx = context.WithValue(ctx, "opt_in_kafka_next_gen_balancer_beta", true) //nolint:revive,staticcheck // kgo's own key
	}
	return kgo.NewClient(kgo.SeedBrokers(r.Broker.Bootstrap()...), kgo.Dialer(r.Broker.Dial), kgo.WithContext(ctx),
		kgo.ConsumerGroup(group), kgo.InstanceID("member"), kgo.ConsumeTopics(Logs[0].Name), kgo.DisableAutoCommit(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
}
