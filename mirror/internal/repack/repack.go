// SPDX-License-Identifier: Apache-2.0

// Package repack turns a fetch response into batches that a producer can send to another partition.
//
// A batch is passed on unchanged where possible. Its records are decoded and encoded again only if compaction has
// changed the batch, if the batch has log append times or is too large for the target, or if the records need an extra
// header. Small batches are merged, because a produce request takes only one batch per partition.
package repack

import (
	"bytes"
	"errors"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/engine/kafkaio/batch"
	"github.com/millrace/millrace/internal/kafka/decompress"
	"github.com/millrace/millrace/internal/plan"
)

// Via is the name of the record header that holds the id of a topic from which the record was copied.
const Via = "millrace.mirror.via"

const (
	// If a fetch returns more than fewBatches batches, the small ones are merged to save produce requests. An
	// uncompressed batch is merged if it is under 128 KiB (small). A compressed batch is merged only if it is under 4
	// KiB (tiny), because recompressing more costs more than a request. With Rules.Hurry, 128 KiB applies to both.
	small, tiny = 128 << 10, 4 << 10
	fewBatches  = 4

	// mergedBytes limits the size, before compression, of a batch that this package encodes.
	mergedBytes = 1 << 20
	// recordFraming is an upper bound on the encoding overhead of a record.
	recordFraming = 40
)

// Rules say how batches are made.
type Rules struct {
	Limit int // maximum bytes of a batch; only a single record may exceed it
	// From and To are the ids of the source topic and the target topic. They keep records from circling forever between
	// topics of the same name that are mirrored to each other. Each copied record gets a [Via] header with the value
	// From. A record that already has a Via header with the value To has been in the target topic before, and is left
	// out. If From is nil, no header is added and no record is left out.
	From, To []byte
	// Hurry merges small batches even if they must be compressed again.
	Hurry bool
}

// A Span is a range of consecutive offsets.
type Span struct{ First, Count int64 }

// A Batch is an encoded record batch for the target. It can be sent once [Adopt] has set its producer.
type Batch struct {
	Bytes  []byte
	Spans  []Span // the offsets of its records in the source
	Latest int64  // the greatest timestamp of its records

	builder *batch.Builder
}

// Release lets a later [Cut] reuse the memory of Bytes.
func (b *Batch) Release() {
	if b.builder != nil && b.builder.Cap() <= 2*mergedBytes {
		b.builder.Reset()
		builders.Put(b.builder)
	}
	b.Bytes, b.builder = nil, nil
}

// A Fetched is the result of Cut.
type Fetched struct {
	Batches []Batch
	Next    int64 // the offset to fetch next
	Epoch   int32 // the leader epoch of the offset before Next, -1 if there was no batch
}

var builders = sync.Pool{New: func() any { return new(batch.Builder) }}

// Cut returns the committed records of a fetch response as batches, starting at the offset from. The batches may point
// into the response. If valid batches precede a corrupt one, Cut returns the valid ones without an error. The next
// fetch then starts at the corrupt batch, and Cut reports the error for it.
func Cut(fetched *kmsg.FetchResponseTopicPartition, from int64, rules Rules) (Fetched, error) {
	c := cutter{Rules: rules, workspace: workspaces.Get().(*workspace), out: Fetched{Next: from, Epoch: -1}}
	defer workspaces.Put(c.workspace)
	if c.From != nil {
		c.via = []plan.Header{{Key: Via, Value: c.From}}
	}
	c.bare = batch.AppendHeaders(nil, c.via...)
	all, err := split(c.stored[:0], fetched)
	for i := range all {
		if failed := c.take(&all[i], len(all) > fewBatches); failed != nil {
			err = failed
			break
		}
	}
	clear(all)
	c.stored = all
	if c.out.Next == from && errors.Is(err, batch.ErrFormat) {
		err = c.takeOld(fetched)
	}
	c.flush()
	if c.out.Next > from {
		return c.out, nil
	}
	return c.out, err
}

type cutter struct {
	Rules
	*workspace
	out     Fetched
	open    Batch // the batch being encoded, if its builder is set
	codec   kgo.CompressionCodecType
	via     []plan.Header // the headers added to each record
	bare    []byte        // the encoded form of via, for records without headers of their own
	headers []plan.Header // scratch
	encoded []byte        // scratch
}

func (c *cutter) take(s *stored, many bool) error {
	merge := many && (len(s.bytes) < tiny || len(s.bytes) < small && (s.codec() == kgo.CodecNone || c.Hurry))
	switch {
	case s.NextOffset() <= c.out.Next:
		return nil
	case s.hidden:
		if err := s.verify(); err != nil {
			return err
		}
	case s.intact() && s.BaseOffset >= c.out.Next && c.From == nil && len(s.bytes) <= c.Limit && !merge:
		if err := s.verify(); err != nil {
			return err
		}
		c.flush()
		c.out.Batches = append(c.out.Batches, Batch{Bytes: s.bytes, Spans: []Span{{s.BaseOffset, s.NextOffset() - s.BaseOffset}}, Latest: s.MaxTimestamp})
	default:
		got, err := batch.DecodeInto(c.records, s.bytes, c.out.Next, c.decompressor)
		if err != nil {
			c.records = nil // do not reuse the slice: it may hold stale records beyond its length
			return err
		}
		if s.codec() != c.codec {
			c.flush()
			c.codec = s.codec()
		}
		for i := range got.Records {
			c.add(&got.Records[i])
		}
		clear(got.Records)
		c.records = got.Records[:0]
	}
	c.out.Next, c.out.Epoch = s.NextOffset(), s.LeaderEpoch
	return nil
}

// takeOld reads a response that begins with messages in the formats before Kafka 0.11.
func (c *cutter) takeOld(fetched *kmsg.FetchResponseTopicPartition) error {
	got, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: c.out.Next, IsolationLevel: kgo.ReadCommitted()}, fetched, decompress.New().Fetch(), nil)
	for _, r := range got.Records {
		raw := plan.Raw{Key: r.Key, Value: r.Value, Timestamp: max(r.Timestamp.UnixMilli(), -1), Offset: r.Offset}
		for _, h := range r.Headers {
			raw.Headers = append(raw.Headers, plan.Header{Key: h.Key, Value: h.Value})
		}
		c.add(&raw)
	}
	c.out.Next = max(c.out.Next, next)
	return got.Err
}

func (c *cutter) add(r *plan.Raw) {
	headers := c.bare
	if len(r.Headers) > 0 {
		if c.From != nil && slices.ContainsFunc(r.Headers, func(h plan.Header) bool { return h.Key == Via && bytes.Equal(h.Value, c.To) }) {
			return
		}
		c.headers = append(append(c.headers[:0], r.Headers...), c.via...)
		c.encoded = batch.AppendHeaders(c.encoded[:0], c.headers...)
		headers = c.encoded
	}
	size := recordFraming + len(r.Key) + len(r.Value) + len(headers)
	b := &c.open
	if b.builder != nil && b.builder.Len()+size > min(c.Limit, mergedBytes) {
		c.flush()
	}
	if b.builder == nil {
		b.builder = builders.Get().(*batch.Builder)
	}
	b.builder.AddEncoded(r.Key, r.Value, r.Timestamp, headers)
	b.Latest = max(b.Latest, r.Timestamp)
	if n := len(b.Spans); n > 0 && b.Spans[n-1].First+b.Spans[n-1].Count == r.Offset {
		b.Spans[n-1].Count++
	} else {
		b.Spans = append(b.Spans, Span{r.Offset, 1})
	}
}

// flush ends the batch that is being written.
func (c *cutter) flush() {
	b := c.open
	if b.builder == nil {
		return
	}
	b.Bytes = b.builder.Finish(batch.Producer{}, 0, c.compressor(c.codec), &c.scratch)
	if c.codec != kgo.CodecNone {
		packed := bytes.Clone(b.Bytes)
		b.Release()
		b.Bytes = packed
	}
	c.out.Batches, c.open = append(c.out.Batches, b), Batch{}
}
