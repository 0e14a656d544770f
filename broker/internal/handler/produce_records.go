// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"errors"
	"fmt"
	"math"
	"runtime"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/refusal"
	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

var errInvalidTimestamp = errors.New("invalid timestamp")

// unpackers decompress produced batches. A small batch can expand to a lot of memory, so only one batch per CPU is
// checked at a time.
type unpackers struct {
	seglog.Unpackers
	slots chan struct{} // semaphore: holds one value per running check
}

func newUnpackers() *unpackers {
	return &unpackers{slots: make(chan struct{}, max(2, runtime.GOMAXPROCS(0)))}
}

// checkRecords validates a batch and lists its unacceptable records in the response: records without a key in a
// compacted topic, records that are too large, records with a timestamp too far from the current time, and records that
// the application's check rejects.
//
// A compressed batch is always read completely. For an uncompressed batch, [seglog.ValidateBatch] checks the structure,
// and the records are read only if the application's check, the topic's configs or the batch's header require it.
func checkRecords(w *batchAppend, h *recordbatch.Header, cfg *conf.Topic) (seglog.Batch, error) {
	c := recordCheck{needsKey: cfg.Compact, earliest: math.MinInt64, latest: math.MaxInt64, claimsAppendTime: cfg.LogAppendTime && h.LogAppendTime(), maxBytes: math.MaxInt}
	compressed := h.Codec() != recordbatch.CodecNone
	if compressed && cfg.MaxRecordBytes > 0 { // an uncompressed record is already limited by the size of its batch
		c.maxBytes = cfg.MaxRecordBytes
	}
	if !cfg.LogAppendTime {
		c.limitTimes(time.Now().UnixMilli(), cfg)
	}
	valid, invalid := seglog.ValidateBatch(w.batch, len(w.batch))
	if invalid != nil && !c.claimsAppendTime { // with claimsAppendTime, prefer the errors of single records
		return valid, invalid
	}
	if !compressed && w.check == nil && !c.needsKey && !c.claimsAppendTime && c.earliest <= 0 && h.MaxTimestamp <= c.latest {
		return valid, nil
	}
	keyed, read := seglog.Keyed{Earliest: c.earliest, Latest: c.latest, OrNull: !c.needsKey}, int32(0)
	skip := &keyed
	if w.check != nil || c.claimsAppendTime || c.maxBytes < seglog.KeyedBytes {
		skip = nil
	}
	// The application's check may block, so it must not run while holding the semaphore.
	if compressed && w.check == nil {
		w.unpackers.slots <- struct{}{}
		defer func() { <-w.unpackers.slots }()
	}
	err := w.unpackers.EveryRecord(w.batch, skip, func(r seglog.Record) error {
		err := c.check(w, &r)
		if err == nil && w.check != nil && c.bad < maxErrorRecords {
			err = w.check(r)
		}
		if err != nil {
			c.addError(w, keyed.Passed+read, err)
		}
		read++
		return nil
	})
	if err == nil {
		err = c.batchError(w)
	}
	if err == nil {
		err = invalid
	}
	return valid, err
}

// A recordCheck holds the requirements for the records of a batch, and collects the violations.
type recordCheck struct {
	needsKey         bool
	earliest, latest int64 // allowed timestamps, in ms since the Unix epoch
	claimsAppendTime bool  // the producer has set the timestamp type LogAppendTime
	maxBytes         int   // limit for one decompressed record

	first error
	bad   int
}

// limitTimes sets the range of allowed timestamps from the topic's configs, without overflow.
func (c *recordCheck) limitTimes(nowMs int64, cfg *conf.Topic) {
	c.earliest = nowMs - cfg.MaxBeforeMs
	if cfg.MaxAfterMs < math.MaxInt64-nowMs {
		c.latest = nowMs + cfg.MaxAfterMs
	}
}

func (c *recordCheck) check(w *batchAppend, r *seglog.Record) error {
	switch {
	case c.claimsAppendTime:
		return errClaimsAppendTime
	case r.Bytes() > c.maxBytes:
		return fmt.Errorf("%w: %d bytes, but the topic allows %d (max.decompressed.message.bytes)", seglog.ErrInvalidRecord, r.Bytes(), c.maxBytes)
	case c.needsKey && r.Key == nil:
		return refusal.New(seglog.ErrInvalidRecord, "Compacted topic cannot accept message without key in topic partition %s-%d", w.part.Topic.Name, w.part.Index)
	case r.Timestamp == noTimestamp:
		return nil
	case r.Timestamp < c.earliest || r.Timestamp > c.latest:
		return refusal.New(errInvalidTimestamp, "Timestamp %d of message with offset %d is out of range. The timestamp should be within [%d, %d]",
			r.Timestamp, r.Offset, c.earliest, c.latest)
	default:
		return nil
	}
}

// noTimestamp is the timestamp of a record whose producer set none.
const noTimestamp = -1

// maxErrorRecords limits the invalid records that a response lists for one batch.
const maxErrorRecords = 100

// addError counts an invalid record and lists it in the response.
func (c *recordCheck) addError(w *batchAppend, index int32, err error) {
	if c.bad++; c.first == nil {
		c.first = err
	}
	if c.bad > maxErrorRecords {
		return
	}
	bad := kmsg.NewProduceResponseTopicPartitionErrorRecord()
	bad.RelativeOffset, bad.ErrorMessage = index, message(err)
	w.resp.ErrorRecords = append(w.resp.ErrorRecords, bad)
}

func (c *recordCheck) batchError(w *batchAppend) error {
	if c.bad == 0 {
		return nil
	}
	cause := "invalid timestamp"
	if !errors.Is(c.first, errInvalidTimestamp) {
		cause = fmt.Sprintf("%d record errors in total", c.bad)
	}
	return fmt.Errorf("One or more records have been rejected due to %s, the first at index %d: %w", cause, w.resp.ErrorRecords[0].RelativeOffset, c.first)
}

var errClaimsAppendTime = refusal.New(errInvalidTimestamp, "Invalid timestamp type in message. Producer should not set timestamp type to LogAppendTime.")
