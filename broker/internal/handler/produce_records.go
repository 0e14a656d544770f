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

// unpackers decompress produced batches. A short batch can take much memory, so only as many are checked at a time as
// there are CPUs.
type unpackers struct {
	seglog.Unpackers
	turns chan struct{} // has a value for each check under way
}

func newUnpackers() *unpackers {
	return &unpackers{turns: make(chan struct{}, max(2, runtime.GOMAXPROCS(0)))}
}

// checkRecords validates a batch, refuses records that the topic does not take, and names them in the response:
// those without a key, which compaction could neither keep nor drop, those with a timestamp too far from now, and
// those that the program's check refuses.
//
// A compressed batch is always read to its end. The records of another, whose structure [seglog.ValidateBatch] checks, are
// read only if the program's check, the topic's configs or the batch's header give a reason.
func checkRecords(w *appending, h *recordbatch.Header, cfg *conf.Topic) (seglog.Batch, error) {
	c := recordCheck{keys: cfg.Compact, earliest: math.MinInt64, latest: math.MaxInt64, stamped: cfg.LogAppendTime && h.LogAppendTime(), longest: math.MaxInt}
	compressed := h.Codec() != recordbatch.CodecNone
	if compressed && cfg.MaxRecordBytes > 0 { // others are as long as their batch at most
		c.longest = cfg.MaxRecordBytes
	}
	if !cfg.LogAppendTime {
		c.limitTimes(time.Now().UnixMilli(), cfg)
	}
	valid, invalid := seglog.ValidateBatch(w.batch, len(w.batch))
	if invalid != nil && !c.stamped { // else the error of its records says more
		return valid, invalid
	}
	if !compressed && w.check == nil && !c.keys && !c.stamped && c.earliest <= 0 && h.MaxTimestamp <= c.latest {
		return valid, nil
	}
	keyed, read := seglog.Keyed{Earliest: c.earliest, Latest: c.latest, OrNull: !c.keys}, int32(0)
	skip := &keyed
	if w.check != nil || c.stamped || c.longest < seglog.KeyedBytes {
		skip = nil
	}
	if compressed && w.check == nil { // the program's check may wait for anything
		w.unpackers.turns <- struct{}{}
		defer func() { <-w.unpackers.turns }()
	}
	err := w.unpackers.EveryRecord(w.batch, skip, func(r seglog.Record) error {
		err := c.check(w, &r)
		if err == nil && w.check != nil && c.bad < maxErrorRecords {
			err = w.check(r)
		}
		if err != nil {
			c.note(w, keyed.Passed+read, err)
		}
		read++
		return nil
	})
	if err == nil {
		err = c.refused(w)
	}
	if err == nil {
		err = invalid
	}
	return valid, err
}

// A recordCheck says what records must be like, and remembers what was wrong.
type recordCheck struct {
	keys             bool
	earliest, latest int64 // ms
	stamped          bool  // the client says that the time is that of the append
	longest          int   // bytes of a record, unpacked

	first error
	bad   int
}

// limitTimes sets the limits on timestamps, without overflow.
func (c *recordCheck) limitTimes(nowMs int64, cfg *conf.Topic) {
	c.earliest = nowMs - cfg.MaxBeforeMs
	if cfg.MaxAfterMs < math.MaxInt64-nowMs {
		c.latest = nowMs + cfg.MaxAfterMs
	}
}

func (c *recordCheck) check(w *appending, r *seglog.Record) error {
	switch {
	case c.stamped:
		return errStamped
	case r.Bytes() > c.longest:
		return fmt.Errorf("%w: %d bytes, and the topic takes %d (max.decompressed.message.bytes)", seglog.ErrInvalidRecord, r.Bytes(), c.longest)
	case c.keys && r.Key == nil:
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

// noTimestamp is what a record has whose producer gave it none.
const noTimestamp = -1

// maxErrorRecords bounds how many records an answer complains about.
const maxErrorRecords = 100

// note enters a record into the answer.
func (c *recordCheck) note(w *appending, index int32, err error) {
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

func (c *recordCheck) refused(w *appending) error {
	if c.bad == 0 {
		return nil
	}
	cause := "invalid timestamp"
	if !errors.Is(c.first, errInvalidTimestamp) {
		cause = fmt.Sprintf("%d record errors in total", c.bad)
	}
	return fmt.Errorf("One or more records have been rejected due to %s, the first at index %d: %w", cause, w.resp.ErrorRecords[0].RelativeOffset, c.first)
}

var errStamped = refusal.New(errInvalidTimestamp, "Invalid timestamp type in message. Producer should not set timestamp type to LogAppendTime.")
