// SPDX-License-Identifier: Apache-2.0

package avro

import (
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/registry/internal/schema/compare"
	"github.com/millrace/millrace/registry/internal/schema/jsontree"
)

// logicalTypes maps each logical type of the Avro specification to the types that it may annotate. Readers ignore a
// logical type on any other type.
var logicalTypes = map[string][]string{
	"decimal": {"bytes", "fixed"}, "big-decimal": {"bytes"}, "uuid": {"string", "fixed"}, "duration": {"fixed"},
	"date": {"int"}, "time-millis": {"int"}, "time-micros": {"long"},
	"timestamp-millis": {"long"}, "timestamp-micros": {"long"}, "timestamp-nanos": {"long"},
	"local-timestamp-millis": {"long"}, "local-timestamp-micros": {"long"}, "local-timestamp-nanos": {"long"},
}

// logicalType returns the valid logical type of n, or "".
func (n *node) logicalType() string {
	if name := n.source.Get("logicalType").Str(); slices.Contains(logicalTypes[name], n.kind) {
		return name
	}
	return ""
}

// integer returns the value of an integer property, or 0 if it is missing.
func (n *node) integer(property string) (value int) {
	if v := n.source.Get(property); v != nil {
		value, _ = strconv.Atoi(v.Text)
	}
	return value
}

// checkLogicalTypes fails if the reader would misinterpret the writer's number or bytes.
func checkLogicalTypes(c *walk, r, w *node) {
	read, written := r.logicalType(), w.logicalType()
	switch {
	case read == "" || written == "" || r.kind != w.kind && !slices.Contains(promotions[r.kind], w.kind):
	case read != written:
		c.Fail("LOGICAL_TYPE_MISMATCH", compare.At{"logicalType"}, "the reader's %s would misread the writer's %s", read, written)
	case read == "decimal" && (r.integer("scale") != w.integer("scale") || r.integer("precision") < w.integer("precision")):
		c.Fail("LOGICAL_TYPE_MISMATCH", compare.At{"logicalType"}, "the reader's decimal(%d,%d) cannot read the writer's decimal(%d,%d)",
			r.integer("precision"), r.integer("scale"), w.integer("precision"), w.integer("scale"))
	}
}

// maxDefaultDepth limits the recursion in isValue, which would be endless for a default value that contains itself.
const maxDefaultDepth = 3000

// isValue reports whether v is a valid default for the type n. For a union, v may match any branch, as in Avro 1.12 and
// later.
func isValue(c *walk, n *node, v *jsontree.Value, depth int) bool {
	if v == nil || depth > maxDefaultDepth || !c.Spend(1) {
		return false
	}
	var err error
	switch n.kind {
	case "union":
		return slices.ContainsFunc(n.branches, func(b *node) bool { return isValue(c, b, v, depth+1) })
	case "record":
		return v.Is(jsontree.Object) && !slices.ContainsFunc(n.fields, func(f *field) bool {
			member := v.Get(f.name)
			if member == nil {
				member = f.source.Get("default")
			}
			return !isValue(c, f.typ, member, depth+1)
		})
	case "array", "map":
		return v.Is(map[string]jsontree.Kind{"array": jsontree.Array, "map": jsontree.Object}[n.kind]) &&
			!slices.ContainsFunc(v.Items(), func(item *jsontree.Value) bool { return !isValue(c, n.element, item, depth+1) })
	case "null":
		return v.Is(jsontree.Null)
	case "boolean":
		return v.Is(jsontree.Bool)
	case "int", "long":
		_, err = strconv.ParseInt(v.Text, 10, map[string]int{"int": 32, "long": 64}[n.kind])
		return v.Is(jsontree.Number) && err == nil
	case "float", "double": // Java also accepts a string, for NaN
		_, err = strconv.ParseFloat(v.Str(), 64)
		return v.Is(jsontree.Number) || err == nil
	case "enum":
		return n.symbols[v.Str()]
	case "bytes", "fixed":
		return v.Is(jsontree.String) && !strings.ContainsFunc(v.Text, func(r rune) bool { return r > 0xff }) &&
			(n.kind == "bytes" || int64(utf8.RuneCountInString(v.Text)) == n.size)
	}
	return v.Is(jsontree.String)
}
