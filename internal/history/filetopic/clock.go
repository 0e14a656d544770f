// SPDX-License-Identifier: Apache-2.0

package filetopic

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/plan"
)

// A clock gives the records of one topic their event times.
type clock struct {
	// needs is an operator that would give wrong results without real times; nil: there is none.
	needs *plan.Node

	started, timed bool  // a record has been seen, and it had a time
	latest         int64 // of the topic
	inFile         int64 // the latest time in the current file, or noTime
	skew           int64 // how far the timestamp of the file's last value was ahead of its event time
}

func (c *clock) nextFile() { c.inFile, c.skew = noTime, 0 }

// timeOf checks that the program can decode a record, and returns its event time, or noTime. It may set the record's
// timestamp.
func (c *clock) timeOf(in *input, r *record) (at int64, err error) {
	extracted, err := in.decode(r)
	if err != nil {
		return 0, err
	}
	switch at = r.timestamp; {
	case r.value == nil && at != noTime:
		at = max(0, at-c.skew)
		r.timestamp = at
	case r.value == nil || extracted < 0: // with a negative time, the source drops the record
		return c.sameTime(in, r), nil
	case in.source.Extracts:
		if at = extracted; r.timestamp != noTime {
			c.skew = r.timestamp - at
		}
		// The engine dates a tombstone by the timestamps around it. An extractor may read the timestamp, though.
		if r.timestamp == noTime || in.source.TimeField != 0 {
			r.timestamp = at
		}
	case at == noTime && c.needs != nil:
		return 0, fmt.Errorf("it has no time, which %s at %s needs: name the column with time=COLUMN", c.needs.Op, c.needs.Place())
	}
	if c.started && c.timed != (at != noTime) {
		return 0, errors.New("some rows of the topic have a time, and others have none: name the column with time=COLUMN, or set time=none")
	}
	c.started, c.timed, c.latest, c.inFile = true, at != noTime, max(c.latest, at), max(c.inFile, at)
	return at, nil
}

// sameTime dates a record that has no time of its own, so that it follows the rows above it.
func (c *clock) sameTime(in *input, r *record) int64 {
	switch {
	case c.inFile != noTime:
		r.timestamp = c.inFile
	case c.timed || in.source.Extracts:
		r.timestamp = c.latest
	}
	return r.timestamp
}

// decode decodes a record as the source will, and returns its event time.
func (in *input) decode(r *record) (_ int64, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("the program has panicked on it: %v", cause)
		}
	}()
	in.raw = plan.Raw{Key: r.key, Value: r.value, Timestamp: max(r.timestamp, 0)}
	return in.eventTime(&in.raw, plan.PartitionTime{Event: noTime, Stamp: noTime})
}
