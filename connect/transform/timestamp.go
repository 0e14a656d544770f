// SPDX-License-Identifier: Apache-2.0

package transform

import (
	"errors"
	"fmt"
	"math/big"
	"strconv"
	"time"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/change"
	"github.com/millrace/millrace/internal/encoding/jsondoc"
)

type timestampConverter struct {
	Field     string `connect:"field" doc:"The field with the time. By default, the whole key or value is the time."`
	Target    string `connect:"target.type,required" oneof:"string,unix,Date,Time,Timestamp" doc:"The type to write. The last three are strings in ISO 8601."`
	Format    string `connect:"format" doc:"A pattern of Java's SimpleDateFormat, in UTC, for strings that are read or written."`
	Precision string `connect:"unix.precision" default:"milliseconds" oneof:"seconds,milliseconds,microseconds,nanoseconds" doc:"The unit of numbers that are read or written."`
	syntax
	side
}

// isoLayouts maps each target type to its ISO 8601 layout, as used in change events.
var isoLayouts = map[string]string{"Date": time.DateOnly, "Time": "15:04:05.999999999", "Timestamp": time.RFC3339Nano}

var perSecond = map[string]int64{"seconds": 1, "milliseconds": 1e3, "microseconds": 1e6, "nanoseconds": 1e9}

// A clock converts time values to the target type of a timestampConverter.
type clock struct {
	target    string
	pattern   pattern
	perSecond int64
}

func (t timestampConverter) Step() (connect.Step, error) {
	p, err := parsePattern(t.Format)
	switch {
	case err != nil:
		return nil, fmt.Errorf("format: %w", err)
	case t.Target == "string" && len(p) == 0:
		return nil, errors.New("format: target.type string needs it")
	}
	c := clock{t.Target, p, perSecond[t.Precision]}
	if t.Field == "" {
		return t.step(func(_ *connect.Record, v jsondoc.Value) (jsondoc.Value, error) { return c.convert(v) }), nil
	}
	paths, err := t.paths("field", t.Field)
	if err != nil {
		return nil, err
	}
	edits := fieldEdits{retype(paths[0], c.convert, targetTypes[t.Target])}
	return t.editStep(edits), nil
}

var targetTypes = map[string]change.Type{"string": change.Text, "unix": change.Int, "Date": change.Date, "Time": change.Time, "Timestamp": change.Instant}

func (c clock) convert(v jsondoc.Value) (jsondoc.Value, error) {
	if v.Kind() == jsondoc.KindNull {
		return v, nil
	}
	t, err := c.read(v)
	switch {
	case err != nil:
		return nil, err
	case t.Year() < 1 || t.Year() > 9999:
		return nil, fmt.Errorf("%.60s lies outside the years 1 to 9999: is unix.precision right?", v)
	case c.target == "string":
		return jsondoc.String(c.pattern.appendTime(nil, t)), nil
	case c.target == "unix":
		n := new(big.Int).Mul(big.NewInt(t.Unix()), big.NewInt(c.perSecond)) // nanoseconds overflow int64 after 2262
		return n.Add(n, big.NewInt(int64(t.Nanosecond())/(1e9/c.perSecond))).Append(nil, 10), nil
	}
	return jsondoc.String(t.Format(isoLayouts[c.target])), nil
}

func (c clock) read(v jsondoc.Value) (time.Time, error) {
	if n, err := strconv.ParseInt(string(v), 10, 64); err == nil {
		const farAway = 1 << 40 // in seconds; a limit that keeps time.Unix from overflowing
		return time.Unix(min(max(n/c.perSecond, -farAway), farAway), n%c.perSecond*(1e9/c.perSecond)).UTC(), nil
	}
	if v.Kind() != jsondoc.KindString {
		return time.Time{}, fmt.Errorf("%.60s is neither a whole number nor a string", v)
	}
	text := string(v.Text())
	cause := errors.New("it is not ISO 8601, and there is no format")
	if len(c.pattern) > 0 {
		t, err := c.pattern.parseTime(text)
		if err == nil {
			return t, nil
		}
		cause = err
	}
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05", time.DateOnly} {
		if t, err := time.Parse(layout, text); err == nil {
			return t.UTC(), nil
		}
	}
	if t, err := time.Parse(time.TimeOnly, text); err == nil {
		return t.AddDate(1970, 0, 0), nil
	}
	return time.Time{}, fmt.Errorf("%.60s: %w", v, cause)
}
