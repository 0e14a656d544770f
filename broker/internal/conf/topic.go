// SPDX-License-Identifier: Apache-2.0

package conf

import (
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/refusal"
	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/broker/mirrors"
	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

// A Topic holds the effective configs of a topic as typed fields. It is immutable: a config change creates a new Topic.
type Topic struct {
	Set map[string]string // the topic's own overrides

	Compact, Delete  bool          // what cleanup.policy lists
	MaxCompactionLag time.Duration // 0: no limit
	MinDirtyRatio    float64       // 0 to 1

	MaxMessageBytes         int
	MaxRecordBytes          int   // limit for one decompressed record; 0: no limit
	FlushMessages           int64 // math.MaxInt64: no limit
	LogAppendTime           bool
	MaxBeforeMs, MaxAfterMs int64 // message.timestamp.before.max.ms and after.max.ms
	Packing                 seglog.Packing
	TakesDeadLetters        bool // share groups may write dead letters to it

	LeaderThrottled, FollowerThrottled Throttled

	Mirror mirrors.State // "": an ordinary topic

	retentionMs       int64 // -1: no limit
	retentionBytes    int64 // below 0: no limit
	minCompactionLag  time.Duration
	tombstoneLifetime time.Duration // delete.retention.ms
	fileDeleteDelay   time.Duration
	producerExpiry    time.Duration // a broker config

	segmentBytes  int64
	segmentAge    time.Duration // segment.ms
	segmentJitter time.Duration // the most by which segmentAge is shortened
	indexBytes    int           // segment.index.bytes
	indexInterval int           // bytes
	flushAfter    time.Duration // flush.ms
}

// noRecordLimit is the longest array that Kafka can allocate.
const noRecordLimit = "2147483639"

// forever is the longest Duration in whole ms, and means no limit.
const forever = time.Duration(math.MaxInt64/int64(time.Millisecond)) * time.Millisecond

func (d *Defaults) valuesOfTopic(set map[string]string) *values {
	return &values{Layers{Topic: set, Defaults: d}, kmsg.ConfigResourceTypeTopic}
}

// ForTopic returns the effective configs of a topic. The argument set holds the topic's own overrides.
func (d *Defaults) ForTopic(set map[string]string) *Topic {
	v := d.valuesOfTopic(set)
	policy := Elements(v.string("cleanup.policy"))
	t := &Topic{
		Set:               set,
		Mirror:            mirrors.State(set[mirrors.StateConfig]),
		Compact:           slices.Contains(policy, "compact"),
		Delete:            slices.Contains(policy, "delete"),
		MaxCompactionLag:  v.duration("max.compaction.lag.ms"),
		MinDirtyRatio:     v.float("min.cleanable.dirty.ratio"),
		MaxMessageBytes:   int(v.number("max.message.bytes")),
		FlushMessages:     v.number("flush.messages"),
		LogAppendTime:     v.string("message.timestamp.type") == "LogAppendTime",
		MaxBeforeMs:       v.number("message.timestamp.before.max.ms"),
		MaxAfterMs:        v.number("message.timestamp.after.max.ms"),
		Packing:           v.packing(),
		TakesDeadLetters:  strings.EqualFold(v.string("errors.deadletterqueue.group.enable"), "true"),
		LeaderThrottled:   parseThrottled(v.string("leader.replication.throttled.replicas")),
		FollowerThrottled: parseThrottled(v.string("follower.replication.throttled.replicas")),
		retentionMs:       v.number("retention.ms"),
		retentionBytes:    v.number("retention.bytes"),
		minCompactionLag:  v.duration("min.compaction.lag.ms"),
		tombstoneLifetime: v.duration("delete.retention.ms"),
		fileDeleteDelay:   v.duration("file.delete.delay.ms"),
		producerExpiry:    d.Duration("producer.id.expiration.ms"),
		segmentBytes:      v.number("segment.bytes"),
		segmentAge:        v.duration("segment.ms"),
		segmentJitter:     v.duration("segment.jitter.ms"),
		indexBytes:        int(v.number("segment.index.bytes")),
		indexInterval:     int(v.number("index.interval.bytes")),
		flushAfter:        v.duration("flush.ms"),
	}
	if v.string("max.decompressed.message.bytes") != noRecordLimit {
		t.MaxRecordBytes = int(v.number("max.decompressed.message.bytes"))
	}
	if t.MaxCompactionLag >= forever {
		t.MaxCompactionLag = 0
	}
	return t
}

// CheckTopic returns an [ErrInvalid] if a topic's effective configs would contradict each other, with the given
// overrides.
func (d *Defaults) CheckTopic(set map[string]string) error {
	v := d.valuesOfTopic(set)
	if least, most := v.number("min.compaction.lag.ms"), v.number("max.compaction.lag.ms"); least > most {
		return refusal.New(ErrInvalid, "conflict topic config setting min.compaction.lag.ms (%d) > max.compaction.lag.ms (%d)", least, most)
	}
	return nil
}

// packing returns how stored batches are compressed.
func (v *values) packing() seglog.Packing {
	switch v.string("compression.type") {
	case "uncompressed":
		return seglog.Packing{Repack: true, Codec: recordbatch.CodecNone}
	case "gzip":
		return seglog.Packing{Repack: true, Codec: recordbatch.CodecGzip, Level: int(v.number("compression.gzip.level"))}
	case "snappy":
		return seglog.Packing{Repack: true, Codec: recordbatch.CodecSnappy}
	case "lz4":
		return seglog.Packing{Repack: true, Codec: recordbatch.CodecLZ4, Level: int(v.number("compression.lz4.level"))}
	case "zstd":
		return seglog.Packing{Repack: true, Codec: recordbatch.CodecZstd, Level: int(v.number("compression.zstd.level"))}
	default:
		return seglog.Packing{}
	}
}

// Tuning returns the part of a log's configuration that can change while the log is open. flush is the broker's policy,
// which applies in addition to the topic's.
func (t *Topic) Tuning(flush seglog.FlushPolicy) seglog.Tuning {
	if flush.Mode != seglog.FlushBatch && t.flushAfter < forever {
		if flush.Mode != seglog.FlushInterval || t.flushAfter < flush.Interval {
			flush = seglog.FlushPolicy{Mode: seglog.FlushInterval, Interval: max(t.flushAfter, time.Millisecond)}
		}
	}
	age := t.segmentAge
	if t.Compact && t.MaxCompactionLag > 0 {
		age = min(age, t.MaxCompactionLag)
	}
	if jitter := min(t.segmentJitter, age-1); jitter > 0 {
		age -= rand.N(jitter)
	}
	return seglog.Tuning{
		SegmentBytes:       t.segmentBytes,
		SegmentAge:         age,
		IndexIntervalBytes: max(t.indexInterval, 1),
		MaxIndexBytes:      t.indexBytes,
		Flush:              flush,
		LogAppendTime:      t.LogAppendTime,
		FileDeleteDelay:    t.fileDeleteDelay,
		ProducerExpiry:     t.producerExpiry,
	}
}

// Retention returns how much the topic's logs may keep.
func (t *Topic) Retention() seglog.Retention {
	r := seglog.Retention{Age: -1, Bytes: t.retentionBytes}
	if t.retentionMs >= 0 && t.retentionMs < math.MaxInt64/int64(time.Millisecond) {
		r.Age = time.Duration(t.retentionMs) * time.Millisecond
	}
	return r
}

// Compaction returns how the topic's logs are compacted below the high watermark hw.
func (t *Topic) Compaction(hw int64) seglog.Compaction {
	return seglog.Compaction{MinLag: t.minCompactionLag, MaxLag: t.MaxCompactionLag, TombstoneLifetime: t.tombstoneLifetime, Limit: hw}
}
