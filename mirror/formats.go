// SPDX-License-Identifier: Apache-2.0

package mirror

import (
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/mirror/internal/ledger"
)

// formatVersion is the version field in the records of MirrorMaker 2. These are their layouts, in the types of Kafka's
// protocol (see Heartbeat.java, OffsetSync.java and Checkpoint.java). Upstream is an offset on the source cluster, and
// downstream is the matching offset on the target.
//
//	heartbeat    key:    source string | target string
//	             value:  version int16 | timestamp int64
//	offset sync  key:    topic string | partition int32
//	             value:  upstream int64 | downstream int64
//	checkpoint   key:    group string | topic string | partition int32
//	             value:  version int16 | upstream int64 | downstream int64 | metadata string
const formatVersion = 0

func heartbeatRecord(source, target string, now time.Time) *kgo.Record {
	return &kgo.Record{
		Topic: heartbeats, Timestamp: now,
		Key:   kbin.AppendString(kbin.AppendString(nil, source), target),
		Value: kbin.AppendInt64(kbin.AppendInt16(nil, formatVersion), now.UnixMilli()),
	}
}

// offsetSyncRecord encodes the offsets of a source record and of its copy.
func offsetSyncRecord(topic string, of ledger.Key, at ledger.Point) *kgo.Record {
	return &kgo.Record{
		Topic: topic,
		Key:   kbin.AppendInt32(kbin.AppendString(nil, of.Topic), of.Partition),
		Value: kbin.AppendInt64(kbin.AppendInt64(nil, at.Up), at.Down),
	}
}

// A groupPartition is the key of a checkpoint: a consumer group, and a partition on the cluster that stores the
// checkpoint.
type groupPartition struct {
	group string
	ledger.Key
}

// A checkpoint is a group's offset on the source (Up), with its translation for the target (Down).
type checkpoint struct {
	ledger.Point
	metadata string
}

type checkpoints map[groupPartition]checkpoint

func checkpointRecord(topic string, of groupPartition, c checkpoint) *kgo.Record {
	return &kgo.Record{
		Topic: topic,
		Key:   kbin.AppendInt32(kbin.AppendString(kbin.AppendString(nil, of.group), of.Topic), of.Partition),
		Value: kbin.AppendString(kbin.AppendInt64(kbin.AppendInt64(kbin.AppendInt16(nil, formatVersion), c.Up), c.Down), c.metadata),
	}
}

// apply updates the checkpoints with one record of the checkpoints topic. Like MirrorMaker 2's client, it skips records
// that it can't decode.
func (all *checkpoints) apply(key, value []byte) error {
	k, v := kbin.Reader{Src: key}, kbin.Reader{Src: value}
	of := groupPartition{k.String(), ledger.Key{Topic: k.String(), Partition: k.Int32()}}
	version, c := v.Int16(), checkpoint{ledger.Point{Up: v.Int64(), Down: v.Int64()}, v.String()}
	switch {
	case !k.Ok():
	case !v.Ok() || version != formatVersion:
		delete(*all, of)
	case *all == nil:
		*all = checkpoints{of: c}
	default:
		(*all)[of] = c
	}
	return nil
}
