// SPDX-License-Identifier: Apache-2.0

package filetopic

import (
	"errors"
	"fmt"
	"reflect"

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

// timeOf returns the event time of a record whose value is decoded, or noTime. It may set the record's timestamp.
func (c *clock) timeOf(in *input, r *record) (at int64, err error) {
	switch at = r.timestamp; {
	case r.value == nil && at != noTime:
		at = max(0, at-c.skew)
		r.timestamp = at
	case r.value == nil || in.values.serde != nil && in.values.serde.IsNull(in.values.decoded):
		return c.sameTime(in, r), nil
	case in.source.Extracts:
		if at, err = extract(in, r); err != nil {
			return 0, err
		}
		if at < 0 { // the source will drop it
			return c.sameTime(in, r), nil
		}
		if r.timestamp != noTime {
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

// extract calls the program's function for the event time.
func extract(in *input, r *record) (_ int64, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("the function for its event time has panicked: %v", cause)
		}
	}()
	key := in.keys.decoded
	if key == nil {
		key = reflect.New(in.source.KeyType).Interface()
	} else if in.source.TimeField == 0 && r.key != nil { // only an extractor sees the key
		err = in.keys.decode(r.key)
	}
	if err != nil {
		return 0, err
	}
	return in.source.TimeOf(key, in.values.decoded, max(r.timestamp, 0))
}
