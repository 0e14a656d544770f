// SPDX-License-Identifier: Apache-2.0

package jsonschema

import (
	"math/big"
	"strings"

	"github.com/millrace/millrace/registry/internal/schema/compare"
	"github.com/millrace/millrace/registry/internal/schema/jsontree"
)

// A checker has one method for each compatibility rule. In all of them, r is the reader's node and w the writer's. The
// error types describe the change from the writer to the reader: ADDED means that only the reader has the keyword.
type checker struct {
	*compare.Walk[*node]
	matchers map[string]matcher
}

// Incompatibilities returns the reasons why the reader's schema may reject data that the writer's schema accepts.
func Incompatibilities(reader, writer *Schema) []string {
	matchers := map[string]matcher{}
	return compare.Run(reader.root, writer.root, func(walk *compare.Walk[*node], r, w *node) { checker{walk, matchers}.check(r, w) })
}

func (c checker) check(r, w *node) {
	if !c.Spend(r.width() + w.width()) {
		return
	}
	switch {
	case r.kind == reference || w.kind == reference:
		c.Compare(r.followed(), w.followed())
	case r.kind == anything || w.kind == nothing:
	case r.combined() && w.combined():
		c.combinations(r, w)
	case r.kind == w.kind:
		c.sameKind(r, w)
	case !r.connectBytes() || !w.connectBytes():
		c.otherKind(r, w)
	}
}

// width returns the number of entries in n that a rule visits. It measures the work of checking n.
func (n *node) width() int {
	return len(n.parts) + len(n.listed) + len(n.members.keys) + len(n.needs.keys) + len(n.implies.keys)
}

func (n *node) followed() *node {
	if n.kind == reference {
		return n.target
	}
	return n
}

// connectBytes reports whether n is Kafka Connect's schema for bytes. Two such schemas are compatible even if their
// types differ, because Connect describes a decimal as either a string or a number.
func (n *node) connectBytes() bool { return n.source.Get("connect.type").Str() == "bytes" }

func (c checker) sameKind(r, w *node) {
	c.bounds(r, w)
	switch r.kind {
	case "string":
		c.pattern(r, w)
	case "number":
		c.number(r, w)
	case "enum", "const":
		c.values(r, w)
	case "object":
		c.object(r, w)
	case "array":
		c.array(r, w)
	case "not":
		if !c.Fits(w.target, r.target) {
			c.Fail("NOT_TYPE_EXTENDED", compare.At{"not"}, "the reader excludes more than the writer")
		}
	}
}

type bound struct{ keyword, errorType string }

func (b bound) upper() bool     { return strings.Contains(b.errorType, "MAX") }
func (b bound) exclusive() bool { return strings.HasPrefix(b.keyword, "exclusive") }

var bounds = map[string][]bound{
	"string": {{"maxLength", "MAX_LENGTH"}, {"minLength", "MIN_LENGTH"}},
	"array":  {{"maxItems", "MAX_ITEMS"}, {"minItems", "MIN_ITEMS"}},
	"object": {{"maxProperties", "MAX_PROPERTIES"}, {"minProperties", "MIN_PROPERTIES"}},
	"number": {{"maximum", "MAXIMUM"}, {"minimum", "MINIMUM"}, {"exclusiveMaximum", "EXCLUSIVE_MAXIMUM"}, {"exclusiveMinimum", "EXCLUSIVE_MINIMUM"}},
}

func (c checker) bounds(r, w *node) {
	for _, b := range bounds[r.kind] {
		read, limited := r.bounds[b.keyword]
		written, wasLimited := w.bounds[b.keyword]
		switch {
		case !limited:
		case !wasLimited:
			c.stricter(b.errorType+"_ADDED", b.keyword, r, w)
		case b.upper() && read < written:
			c.stricter(b.errorType+"_DECREASED", b.keyword, r, w)
		case !b.upper() && read > written:
			c.stricter(b.errorType+"_INCREASED", b.keyword, r, w)
		}
	}
}

// stricter records the failure that the reader's value of a keyword is stricter than the writer's.
func (c checker) stricter(errorType, keyword string, r, w *node) {
	var written any = "none"
	if v := w.source.Get(keyword); v != nil {
		written = v
	}
	c.Fail(errorType, compare.At{keyword}, "the reader has %s %s, the writer %s", keyword, r.source.Get(keyword), written)
}

func (c checker) pattern(r, w *node) {
	switch read, written := r.source.Get("pattern"), w.source.Get("pattern"); {
	case read == nil:
	case written == nil:
		c.stricter("PATTERN_ADDED", "pattern", r, w)
	case read.Text != written.Text:
		c.stricter("PATTERN_CHANGED", "pattern", r, w)
	}
}

func (c checker) number(r, w *node) {
	if r.integer && !w.integer {
		c.Fail("TYPE_NARROWED", nil, "the reader takes only integers, the writer any number")
	}
	switch {
	case r.factor == nil:
	case w.factor == nil:
		c.stricter("MULTIPLE_OF_ADDED", "multipleOf", r, w)
	case new(big.Rat).Quo(w.factor, r.factor).IsInt():
	case new(big.Rat).Quo(r.factor, w.factor).IsInt():
		c.stricter("MULTIPLE_OF_EXPANDED", "multipleOf", r, w)
	default:
		c.stricter("MULTIPLE_OF_CHANGED", "multipleOf", r, w)
	}
}

func (c checker) values(r, w *node) {
	var missing []*jsontree.Value
	for _, v := range w.listed {
		if !r.values[v.digest] {
			missing = append(missing, v.source)
		}
	}
	if missing == nil {
		return
	}
	errorType := "ENUM_ARRAY_CHANGED"
	if len(r.listed)+len(missing) == len(w.listed) {
		errorType = "ENUM_ARRAY_NARROWED"
	}
	c.Fail(errorType, compare.At{r.kind}, "the reader lacks the writer's values %s", missing)
}
