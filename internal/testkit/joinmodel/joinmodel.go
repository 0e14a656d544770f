// SPDX-License-Identifier: Apache-2.0

// Package joinmodel is a naive model of stream-stream joins, for tests.
package joinmodel

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/dsl/windowspec"
	"github.com/millrace/millrace/window"
)

// A Model implements a stream-stream join with slices and loops. It imitates Kafka Streams, whose behaviour the
// recorded test vectors show.
type Model struct {
	within windowspec.Join
	kind   string
	Format string // formats a result from the left and right values
	// Early makes a late record emit its unmatched result immediately, even though a match may still arrive within the
	// grace period. Kafka Streams behaves this way (KAFKA-19536).
	Early bool
	next  func(key *string, value string, at int64)

	kept   [2][]row // index 0 has the records of the right side, and index 1 those of the left side
	seen   [2]int64 // the highest timestamp of each side, indexed like kept
	time   int64
	oldest int64
	wait   []row
}

type row struct {
	at         int64
	left       int // 1 for the left side, 0 for the right
	key, value string
}

// New returns a join of the kind "inner", "left" or "outer", which passes its results to the function next.
func New(kind string, within window.JoinSpec, next func(key *string, value string, at int64)) *Model {
	return &Model{
		within: windowspec.Join(within), kind: kind, Format: "%s+%s", next: next,
		seen: [2]int64{-1, -1}, time: -1, oldest: math.MaxInt64,
	}
}

func (m *Model) emit(key *string, left int, v, other string, at int64) {
	if left == 0 {
		v, other = other, v
	}
	m.next(key, fmt.Sprintf(m.Format, v, other), at)
}

// Process takes one record. The parameter left is 1 for a record of the left side, and 0 for the right side. A nil key
// or value stands for null.
func (m *Model) Process(left int, key, value *string, at int64) {
	m.ProcessAt(at, left, key, value, at)
}

// Advance moves the join's stream time without a record, and emits the unmatched records whose windows have closed.
func (m *Model) Advance(to int64) {
	oldest := m.oldest // restored below, because only records may change it
	m.time = max(m.time, to)
	m.due()
	m.oldest = oldest
}

// ProcessAt is like Process, but its first argument sets the join's stream time, in place of the record's timestamp.
func (m *Model) ProcessAt(now int64, left int, key, value *string, at int64) {
	before, after := m.within.BeforeMs(), m.within.AfterMs()
	if left == 0 {
		before, after = after, before
	}
	outer := m.kind == "outer" || m.kind == "left" && left == 1
	m.time = max(m.time, now)
	switch {
	case value == nil:
		return
	case key == nil && outer:
		m.emit(nil, left, *value, "null", at)
		return
	case key == nil:
		return
	}
	r := row{at, left, *key, *value}
	m.kept[left] = append(m.kept[left], r)
	m.seen[left] = max(m.seen[left], min(at, now))
	if at == m.time && m.kind != "inner" && m.oldest != math.MaxInt64 && m.oldest+after+m.within.GraceMs() < m.time {
		m.due()
	}
	from := max(0, at-before, m.seen[1-left]-m.within.KeepMs()+1)
	to := max(0, at+after)
	var met []row
	for _, o := range m.kept[1-left] {
		if o.key == r.key && o.at >= from && o.at <= to {
			met = append(met, o)
		}
	}
	slices.SortStableFunc(met, func(a, b row) int { return cmp.Compare(a.at, b.at) })
	for _, o := range met {
		m.wait = slices.DeleteFunc(m.wait, func(w row) bool { return w.at == o.at && w.left == o.left && w.key == o.key })
		m.emit(key, left, r.value, o.value, max(at, o.at))
	}
	last := to + m.within.GraceMs() // the last stream time at which a match is not late
	if m.Early {
		last = to
	}
	switch {
	case !outer || len(met) > 0:
	case last < m.time:
		m.emit(key, left, r.value, "null", at)
	default:
		m.oldest = min(m.oldest, at)
		m.wait = append(m.wait, r)
	}
}

func (m *Model) due() {
	slices.SortStableFunc(m.wait, func(a, b row) int {
		return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.left, b.left), strings.Compare(a.key, b.key))
	})
	m.oldest = math.MaxInt64
	var open [2]bool
	var stay []row
	for i, w := range m.wait {
		m.oldest = w.at
		if open[0] && open[1] {
			stay = append(stay, m.wait[i:]...)
			break
		}
		after := m.within.AfterMs()
		if w.left == 0 {
			after = m.within.BeforeMs()
		}
		if w.at+after+m.within.GraceMs() >= m.time {
			open[w.left] = true
			stay = append(stay, w)
			continue
		}
		m.emit(&w.key, w.left, w.value, "null", w.at)
	}
	m.wait = stay
}

// OrNull returns a string as Java prints it.
func OrNull(s *string) string {
	if s == nil {
		return "null"
	}
	return *s
}
