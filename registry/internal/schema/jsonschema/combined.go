// SPDX-License-Identifier: Apache-2.0

package jsonschema

import (
	"slices"

	"github.com/millrace/millrace/registry/internal/schema/compare"
)

// otherKind checks a reader's node r and a writer's node w of different kinds, such as a string and an anyOf. They are
// compatible in two cases: r lists alternatives, and one of them accepts all data of w; or w is an allOf, and r accepts
// all data of one of its subschemas.
func (c checker) otherKind(r, w *node) {
	if (r.kind != "allOf" || len(r.parts) == 1) && slices.ContainsFunc(r.parts, func(part *node) bool { return c.Fits(part, w) }) {
		return
	}
	if (w.kind == "allOf" || len(w.parts) == 1) && slices.ContainsFunc(w.parts, func(part *node) bool { return c.Fits(r, part) }) {
		return
	}
	c.Fail("TYPE_CHANGED", nil, "the reader takes %s, the writer %s", r, w)
	c.explain(r.parts, w, nil)
}

// combinations checks two nodes that each combine subschemas (parts) with allOf, anyOf or oneOf. Each part of the node
// with fewer parts must be paired with a different, compatible part of the other node.
func (c checker) combinations(r, w *node) {
	read, written := len(r.parts), len(w.parts)
	switch {
	case r.kind == w.kind, r.kind == "anyOf":
	case written == 1 && (read == 1 || r.kind == "oneOf"):
	case read == 1 && w.kind == "allOf":
	default:
		c.Fail("COMBINED_TYPE_CHANGED", nil, "the reader takes %s, the writer %s", r, w)
		return
	}
	if read > written && r.kind == "allOf" {
		c.Fail("PRODUCT_TYPE_EXTENDED", nil, "the reader (%s) has %d conditions, the writer (%s) only %d", r, read, w, written)
	}
	if read < written && w.kind != "allOf" {
		c.Fail("SUM_TYPE_NARROWED", nil, "the writer (%s) has %d alternatives, the reader (%s) only %d", w, written, r, read)
	}
	m := matching{checker: c, readers: r.parts, partner: map[*node]*node{}}
	if lone := m.pair(w.parts); lone != nil {
		var at compare.At
		if !w.implicit() {
			at = compare.At{w.kind, lone.source.Key}
		}
		c.Fail("COMBINED_TYPE_SUBSCHEMAS_CHANGED", at, "the reader has no part that reads the writer's %s", lone)
		c.explain(m.free, lone, at)
	}
}

// explain adds details after a failure. It compares w with the first of the reader's candidates that has the same kind,
// and so reports why the closest match fails.
func (c checker) explain(candidates []*node, w *node, at compare.At) {
	if i := slices.IndexFunc(candidates, func(r *node) bool { return r.followed().kind == w.followed().kind }); i >= 0 {
		c.Compare(candidates[i], w, at...)
	}
}

// A matching pairs each of the writer's parts with a different part of the reader that accepts its data. It is a
// bipartite matching, found by augmenting paths.
type matching struct {
	checker
	readers []*node
	free    []*node         // the reader's parts that are not paired yet
	partner map[*node]*node // for each paired part of the reader, the writer's part
}

// pair pairs the writer's parts with m.readers. It returns nil if it can pair every part of the shorter of the two
// lists. Otherwise it returns a writer's part that it could not pair.
func (m *matching) pair(writers []*node) *node {
	spare := max(len(writers)-len(m.readers), 0)
	for _, w := range m.pairUnchanged(writers) {
		if len(m.free) > 0 && !m.place(w, map[*node]bool{}) {
			if spare--; spare < 0 || !m.Spend(1) {
				return w
			}
		}
	}
	return nil
}

// pairUnchanged pairs the parts that have the same text in both schemas, and returns the writer's remaining parts. This
// shortcut keeps the time linear for long lists, even if they were reordered.
func (m *matching) pairUnchanged(writers []*node) (rest []*node) {
	byText := map[digest]*node{}
	for _, r := range m.readers {
		byText[r.digest] = r
	}
	for _, w := range writers {
		if r := byText[w.digest]; r != nil && m.partner[r] == nil && m.Fits(r, w) {
			m.partner[r] = w
		} else {
			rest = append(rest, w)
		}
	}
	m.free = slices.DeleteFunc(slices.Clone(m.readers), func(r *node) bool { return m.partner[r] != nil })
	return rest
}

// place finds a reader's part for the writer's part w. To free one, it may pair other parts of the writer differently.
func (m *matching) place(w *node, tried map[*node]bool) bool {
	for i, r := range m.free {
		if m.Fits(r, w) {
			copy(m.free[1:], m.free[:i])
			m.partner[r], m.free = w, m.free[1:]
			return true
		}
	}
	for _, r := range m.readers {
		if !m.Spend(1) {
			break
		}
		if other := m.partner[r]; other != nil && !tried[r] && m.Fits(r, w) {
			if tried[r] = true; m.place(other, tried) {
				m.partner[r] = w
				return true
			}
		}
	}
	return false
}
