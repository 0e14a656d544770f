// SPDX-License-Identifier: Apache-2.0

// Package timeflag parses the points in time that users pass to flags.
package timeflag

import (
	"fmt"
	"strconv"
	"time"
)

// Parse parses a point in time: ms since the Unix epoch, RFC 3339, RFC 3339 without a zone (local time), a date
// alone, or a negative duration relative to now ("-90m").
func Parse(s string, now time.Time) (time.Time, error) {
	if ms, err := strconv.ParseInt(s, 10, 64); err == nil && ms >= 0 {
		return time.UnixMilli(ms), nil
	}
	if d, err := time.ParseDuration(s); err == nil && d <= 0 {
		return now.Add(d), nil
	}
	if t, err := time.Parse(time.RFC3339Nano, s); err == nil {
		return t, nil
	}
	for _, layout := range []string{"2006-01-02T15:04:05.999", "2006-01-02T15:04", "2006-01-02 15:04:05.999", "2006-01-02"} {
		if t, err := time.ParseInLocation(layout, s, time.Local); err == nil {
			return t, nil
		}
	}
	return time.Time{}, fmt.Errorf("%q is not a time: want ms since the epoch, 2006-01-02T15:04:05Z, 2006-01-02, or -90m", s)
}

// A Value is a point in time as a [flag.Value]. It is zero if the flag is not given.
type Value struct{ time.Time }

// String implements [flag.Value].
func (v *Value) String() string {
	if v.IsZero() {
		return ""
	}
	return v.Format(time.RFC3339Nano)
}

// Set implements [flag.Value].
func (v *Value) Set(text string) (err error) {
	v.Time, err = Parse(text, time.Now())
	return err
}
