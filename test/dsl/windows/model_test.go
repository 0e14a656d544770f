// SPDX-License-Identifier: Apache-2.0

package windows

import (
	"maps"
	"slices"
	"time"
)

// A row is a key in a window or session.
type row struct {
	key        string
	start, end int64
}

// An event is an input record. The empty key and the value 0 stand for null.
type event struct {
	key       string
	value, at int64
}

// A model is the windows of one partition by their definition. It forgets nothing.
type model struct {
	wait  int64 // from the end of a window until it closes
	now   int64
	rows  map[row][]int64
	taken []event
	late  int
}

func (m *model) closed(r row) bool { return r.end+m.wait <= m.now }

// into adds e to those of its windows that are open, and reports whether there is one.
func (m *model) into(e event, windows ...row) bool {
	open := slices.DeleteFunc(windows, m.closed)
	for _, r := range open {
		m.rows[r] = append(m.rows[r], e.value)
	}
	return len(open) > 0
}

func (m *model) hopping(e event, size, advance int64) bool {
	var windows []row
	for start := int64(0); start <= e.at; start += advance {
		if e.at < start+size {
			windows = append(windows, row{e.key, start, start + size})
		}
	}
	return m.into(e, windows...)
}

func (m *model) calendar(e event, starts []int64) bool {
	next := slices.IndexFunc(starts, func(start int64) bool { return start > e.at })
	return m.into(e, row{e.key, starts[next-1], starts[next]})
}

// calendarStarts watches a clock hour by hour, and returns when it first shows each date that begins a window.
func calendarStarts(from, to time.Time, begins func(time.Time) bool) (starts []int64) {
	latest := from.Year()*1000 + from.YearDay()
	for t := from; t.Before(to); t = t.Add(time.Hour) {
		if date := t.Year()*1000 + t.YearDay(); date > latest {
			if latest = date; begins(t) {
				starts = append(starts, t.UnixMilli())
			}
		}
	}
	return starts
}

// sliding makes all open windows anew: those that end with a record or begin just after one.
func (m *model) sliding(e event, size int64) bool {
	if m.closed(row{end: e.at + size}) {
		return false
	}
	m.taken = append(m.taken, e)
	for _, edge := range m.taken {
		for _, start := range []int64{max(0, edge.at-size), edge.at + 1} {
			r := row{edge.key, start, start + size}
			if m.closed(r) {
				continue
			}
			delete(m.rows, r)
			for _, x := range m.taken {
				if x.key == r.key && r.start <= x.at && x.at <= r.end {
					m.rows[r] = append(m.rows[r], x.value)
				}
			}
		}
	}
	return true
}

func (m *model) session(e event, gap int64) bool {
	joined, values := row{e.key, e.at, e.at}, []int64{e.value}
	maps.DeleteFunc(m.rows, func(r row, v []int64) bool {
		touched := r.key == e.key && !m.closed(r) && r.start-gap <= e.at && e.at <= r.end+gap
		if touched {
			joined.start, joined.end, values = min(joined.start, r.start), max(joined.end, r.end), append(values, v...)
		}
		return touched
	})
	if !m.closed(joined) {
		m.rows[joined] = values
	}
	return !m.closed(joined)
}
