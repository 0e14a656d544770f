// SPDX-License-Identifier: Apache-2.0

package storesql

import (
	"database/sql/driver"
	"math"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// A selection is the query of a request for rows. The empty selection has all rows.
type selection string

// maxBoundBytes keeps a request's URL short enough for servers and proxies.
const maxBoundBytes = 1 << 10

// selectionOf returns a selection with all rows that may satisfy a plan. ok is false if no row can.
func (t *Table) selectionOf(p plan, operands []driver.Value) (_ selection, ok bool) {
	values, c, key := url.Values{}, t.Columns[p.by], t.store.Key
	within := p.intervalOf(t, p.by, operands)
	if within.empty() {
		return "", false
	}
	low, hasLow := c.bound(within.low, true)
	high, hasHigh := c.bound(within.high, false)
	point := hasLow && hasHigh && low == high
	if p.by != keyColumn {
		values.Set("index", c.member.Name)
	}
	switch {
	case point && (p.by != keyColumn || key.Exact && key.Routed):
		values.Set("key", low)
	case p.by != keyColumn || key.Ordered || key.Exact && point:
		if hasLow {
			values.Set("from", low)
		}
		if hasHigh {
			values.Set("to", high)
		}
	}
	if p.backward {
		values.Set("order", "backward")
	}
	if p.by == keyColumn && t.start != noColumn {
		t.addTimes(values, p.intervalOf(t, t.start, operands), p.intervalOf(t, t.end, operands))
	}
	return selection(values.Encode()), true
}

// addTimes adds the bounds of windows or sessions. "until" is the latest start. "since" is the earliest start of a
// window, but the earliest end of a session. No end is before its start.
func (t *Table) addTimes(values url.Values, starts, ends interval) {
	size, times := t.store.WindowSize, starts
	if end, ok := ends.high.(int64); ok && end >= size {
		times = times.intersect(interval{high: end - size})
	}
	if end, ok := ends.low.(int64); ok && end >= size && (size > 0 || t.store.Kind == "session") {
		times = times.intersect(interval{low: end - size})
	}
	// The API takes no negative times.
	if since, ok := times.low.(int64); ok && since >= 0 {
		values.Set("since", strconv.FormatInt(since, 10))
	}
	if until, ok := times.high.(int64); ok && until >= 0 {
		values.Set("until", strconv.FormatInt(until, 10))
	}
}

// bound returns an end of an interval as the API takes it. ok is false if the API cannot express it.
func (c *Column) bound(v driver.Value, low bool) (text string, ok bool) {
	switch v := v.(type) {
	case int64:
		if c.Type == typeBoolean {
			return strconv.FormatBool(v == 1), v == 0 || v == 1
		}
		return strconv.FormatInt(v, 10), v >= 0 || c.Type != typeUnsigned
	case float64:
		if v == 0 && low { // the two zeros are equal in SQL, but may differ in an index
			return "-0", true
		} else if v == 0 {
			return "0", true
		}
		return strconv.FormatFloat(v, 'g', -1, 64), !math.IsInf(v, 0)
	case string:
		if c.Type == typeTime {
			return timeBound(v)
		}
		return v, len(v) <= maxBoundBytes
	}
	return "", false
}

// timeBound converts a text to RFC 3339 if it sorts among the texts of times as its time does. That holds for the
// beginnings of the full format, such as a date.
func timeBound(text string) (string, bool) {
	const earliest = "0000-01-01 00:00:00.000000000"
	if n := len(text); n > len(earliest) || n == len("2006-0") || n == len("2006-01-0") { // the 1 of "01" is not the lowest digit
		return "", false
	}
	const full = "2006-01-02 15:04:05.000000000"
	at, err := time.Parse(full, text+earliest[len(text):])
	return at.Format(time.RFC3339Nano), err == nil && strings.HasPrefix(at.Format(full), text)
}
