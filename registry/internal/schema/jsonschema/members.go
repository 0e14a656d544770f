// SPDX-License-Identifier: Apache-2.0

package jsonschema

import (
	"slices"

	"github.com/millrace/millrace/registry/internal/schema/compare"
)

// A wording holds the names that error messages use for one sort of member. The properties of objects and the positions
// of tuples are both called members here, and follow the same compatibility rules.
type wording struct{ noun, keyword, errorType, othersKeyword, othersErrorType string }

var (
	ofObjects = wording{"property", "properties", "PROPERTY", "additionalProperties", "ADDITIONAL_PROPERTIES"}
	ofTuples  = wording{"item", "items", "ITEM", "additionalItems", "ADDITIONAL_ITEMS"}
)

// open reports whether n allows any value for the members that it does not list.
func (n *node) open() bool { return !n.closed && n.others == nil && n.patterns.keys == nil }

func (c checker) object(r, w *node) {
	c.members(r, w, ofObjects)
	for _, name := range r.members.keys {
		switch listed := w.members.of[name] != nil; {
		case !r.required[name] || r.members.of[name].source.Get("default") != nil:
		case listed && !w.required[name]:
			c.Fail("REQUIRED_ATTRIBUTE_ADDED", compare.At{"required", name}, "the reader requires %q without a default, and the writer may omit it", name)
		case !listed && !w.open():
			c.Fail("REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL", compare.At{"properties", name},
				"the reader requires %q without a default, and the writer lacks it", name)
		}
	}
	for _, name := range r.needs.keys {
		c.dependency(name, r.needs.of[name], w.needs.of[name])
	}
	for _, name := range r.implies.keys {
		if written := w.implies.of[name]; written != nil {
			c.Compare(r.implies.of[name], written, "dependencies", name)
		} else {
			c.Fail("DEPENDENCY_SCHEMA_ADDED", compare.At{"dependencies", name}, "only the reader has a schema for objects with %q", name)
		}
	}
}

func (c checker) dependency(name string, read, written map[string]bool) {
	c.Spend(len(read))
	var added []string
	for other := range read {
		if !written[other] {
			added = append(added, other)
		}
	}
	errorType := "DEPENDENCY_ARRAY_CHANGED"
	switch {
	case added == nil:
		return
	case len(written) == 0:
		errorType = "DEPENDENCY_ARRAY_ADDED"
	case len(written)+len(added) == len(read):
		errorType = "DEPENDENCY_ARRAY_EXTENDED"
	}
	c.Fail(errorType, compare.At{"dependencies", name}, "only the reader requires %q together with %q", slices.Min(added), name)
}

func (c checker) array(r, w *node) {
	c.members(r, w, ofTuples)
	if r.items != nil && w.items != nil {
		c.Compare(r.items, w.items, "items")
	} else if r.items != nil {
		c.Fail("SCHEMA_ADDED", compare.At{"items"}, "only the reader has a schema for all items")
	}
	if r.unique() && !w.unique() {
		c.stricter("UNIQUE_ITEMS_ADDED", "uniqueItems", r, w)
	}
}

func (n *node) unique() bool {
	v := n.source.Get("uniqueItems")
	return v != nil && v.Text == "true"
}

func (c checker) members(r, w *node, words wording) {
	for _, name := range w.members.keys {
		if read := r.members.of[name]; read != nil {
			c.Compare(read, w.members.of[name], words.keyword, name)
		} else if !r.open() {
			c.removed(name, r, w.members.of[name], words)
		}
	}
	for _, name := range r.members.keys {
		if w.members.of[name] == nil {
			c.added(name, r.members.of[name], w, words)
		}
	}
	switch at := (compare.At{words.othersKeyword}); {
	case w.closed:
	case r.closed:
		c.Fail(words.othersErrorType+"_REMOVED", at, "the reader forbids other %s, the writer allows them", words.keyword)
	case r.others != nil && w.others == nil:
		c.Fail(words.othersErrorType+"_NARROWED", at, "the reader restricts other %s, the writer allows any", words.keyword)
	case r.others != nil:
		c.Compare(r.others, w.others, at...)
	}
}

// removed checks a member that the writer's schema lists and the reader's schema r does not.
func (c checker) removed(name string, r, written *node, words wording) {
	at := compare.At{words.keyword, name}
	for _, read := range c.unlisted(r, name) {
		if read == nil && written.kind != nothing {
			c.Fail(words.errorType+"_REMOVED_FROM_CLOSED_CONTENT_MODEL", at, "the writer has the %s %q, and the reader has no place for it", words.noun, name)
		} else if read != nil && !c.Fits(read, written) {
			c.Compare(read, written, at...)
			c.Fail(words.errorType+"_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", at,
				"the writer's %s %q does not fit the reader's schema for other %s", words.noun, name, words.keyword)
		}
	}
}

// added checks a member that the reader's schema lists and the writer's schema w does not.
func (c checker) added(name string, read, w *node, words wording) {
	at := compare.At{words.keyword, name}
	if w.open() && read.kind != anything {
		c.Fail(words.errorType+"_ADDED_TO_OPEN_CONTENT_MODEL", at,
			"the reader restricts the %s %q, and the writer allows any value there, because its %s is not false", words.noun, name, words.othersKeyword)
	}
	for _, written := range c.unlisted(w, name) {
		if written != nil && !c.Fits(read, written) {
			c.Compare(read, written, at...)
			c.Fail(words.errorType+"_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", at,
				"the reader's %s %q takes less than the writer's schema for other %s", words.noun, name, words.keyword)
		}
	}
}

// unlisted returns the schemas that may apply to a member that n does not list by name. Normally that is one schema:
// the first match in patternProperties, or else n.others, which may be nil. A pattern that Go cannot evaluate may or
// may not match, so its schema is included and the search continues.
func (c checker) unlisted(n *node, name string) (schemas []*node) {
	for _, pattern := range n.patterns.keys {
		matches, known := c.matches(pattern, name)
		if matches || !known {
			schemas = append(schemas, n.patterns.of[pattern])
		}
		if matches || !c.Spend(1) {
			return schemas
		}
	}
	return append(schemas, n.others)
}
