// SPDX-License-Identifier: Apache-2.0

package avro

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/registry/internal/schema/compare"
	"github.com/millrace/millrace/registry/internal/schema/jsontree"
)

type walk = compare.Walk[*node]

// promotions maps a reader's type to the other writer types that it can read.
var promotions = map[string][]string{
	"long":   {"int"},
	"float":  {"int", "long"},
	"double": {"int", "long", "float"},
	"string": {"bytes"},
	"bytes":  {"string"},
}

// Incompatibilities returns the reasons why reader cannot read the data of writer.
func Incompatibilities(reader, writer *Schema) []string {
	return compare.Run(reader.root, writer.root, check)
}

func check(c *walk, r, w *node) {
	c.Spend(len(r.aliases) + len(w.symbols) + len(w.branches))
	checkLogicalTypes(c, r, w)
	switch {
	case w.kind == "union":
		for _, branch := range w.branches {
			c.Compare(r, branch)
		}
	case r.kind == "union":
		checkUnion(c, r, w)
	case r.kind != w.kind:
		if !slices.Contains(promotions[r.kind], w.kind) {
			c.Fail("TYPE_MISMATCH", nil, "the reader's %s cannot read the writer's %s", r, w)
		}
	case r.element != nil:
		c.Compare(r.element, w.element, elementKeys[r.kind])
	case r.named():
		checkNamed(c, r, w)
	}
}

// matchesName reports whether the reader's type n matches the name of a writer's type. The type's own name matches in
// any namespace, but an alias must match the writer's full name.
func (n *node) matchesName(writer name) bool {
	return n.name.simple == writer.simple || slices.Contains(n.aliases, writer)
}

func checkUnion(c *walk, r, w *node) {
	var closest *node
	for _, key := range []string{w.name.simple, ""} {
		for _, branch := range r.readers[key] {
			if !c.Spend(1 + len(branch.aliases)) {
				return
			}
			if !branch.matchesName(w.name) {
				continue
			}
			if c.Fits(branch, w) {
				return
			}
			if branch.kind == w.kind {
				closest = branch
			}
		}
	}
	c.Fail("MISSING_UNION_BRANCH", nil, "no branch of the reader's union can read the writer's %s", w)
	if closest != nil {
		c.Compare(closest, w)
	}
}

func checkNamed(c *walk, r, w *node) {
	if !r.matchesName(w.name) {
		c.Fail("NAME_MISMATCH", compare.At{"name"}, "the reader's %s has no alias for the writer's %s", r, w)
	}
	if r.size != w.size {
		c.Fail("FIXED_SIZE_MISMATCH", compare.At{"size"}, "the reader's %s has %d bytes, the writer's %d", r, r.size, w.size)
	}
	if r.kind == "enum" && !r.source.Get("default").Is(jsontree.String) {
		var missing []string
		for _, symbol := range w.source.Get("symbols").Items() {
			if !r.symbols[symbol.Text] {
				missing = append(missing, symbol.Text)
			}
		}
		if missing != nil {
			c.Fail("MISSING_ENUM_SYMBOLS", compare.At{"symbols"}, "the reader's %s has no default and lacks %s", r, strings.Join(missing, ", "))
		}
	}
	for _, f := range r.fields {
		if !c.Spend(1 + len(f.aliases)) {
			return
		}
		checkField(c, f, w)
	}
}

func checkField(c *walk, f *field, w *node) {
	at, written := compare.At{"fields", f.name}, w.byName[f.name]
	for _, alias := range f.aliases {
		if other := w.byName[alias]; written == nil {
			written = other
		} else if other != nil && other != written {
			c.Fail("AMBIGUOUS_FIELD_ALIAS", at, "the reader's field %s matches the writer's fields %s and %s", f.name, written.name, alias)
		}
	}
	if written != nil {
		c.Compare(f.typ, written.typ, at...)
	} else if f.source.Get("default") == nil {
		c.Fail("READER_FIELD_MISSING_DEFAULT_VALUE", at, "the reader's field %s has no default, and the writer's %s lacks it", f.name, w)
	} else if d := f.source.Get("default"); !isValue(c, f.typ, d, 0) {
		c.Fail("READER_FIELD_INVALID_DEFAULT_VALUE", at, "the default %.100s of the reader's field %s is not a value of %s, and the writer's %s lacks the field", d, f.name, f.typ, w)
	}
}
