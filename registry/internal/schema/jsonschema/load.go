// SPDX-License-Identifier: Apache-2.0

package jsonschema

import (
	"math/big"
	"slices"
	"strconv"

	"github.com/millrace/millrace/registry/internal/schema/jsontree"
)

// keywords lists the keywords that belong to each kind of node. A schema with such a keyword has that kind, even if its
// "type" does not say so.
var keywords = []struct {
	kind  string
	names []string
}{
	{"object", []string{
		"properties", "required", "minProperties", "maxProperties", "dependencies", "patternProperties", "additionalProperties",
		"propertyNames", "dependentRequired", "dependentSchemas", "unevaluatedProperties",
	}},
	{"array", []string{"items", "additionalItems", "minItems", "maxItems", "uniqueItems", "contains", "prefixItems", "unevaluatedItems"}},
	{"number", []string{"minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"}},
	{"string", []string{"minLength", "maxLength", "pattern", "format"}},
	{"if", []string{"if", "then", "else"}},
}

// since maps a keyword to the first draft that supports it.
var since = map[string]int{
	"const": 6, "contains": 6, "propertyNames": 6, "if": 7, "then": 7, "else": 7,
	"dependentRequired": 2019, "dependentSchemas": 2019, "unevaluatedProperties": 2019, "unevaluatedItems": 2019,
	"prefixItems": 2019, "$recursiveRef": 2019, "$dynamicRef": 2019,
}

// A loader turns a JSON Schema document into nodes, one for each subschema that is reachable from the root. It keeps
// the first error.
type loader struct {
	index   *index
	digests digests
	nodes   map[*jsontree.Value]*node
	queue   []*node
	schema  *jsontree.Value // the subschema being read
	draft   int
	err     error
}

func load(document *jsontree.Value, x *index) (*node, error) {
	l := &loader{index: x, digests: digests{}, nodes: map[*jsontree.Value]*node{}}
	root := l.node(document)
	for i := 0; i < len(l.queue) && l.err == nil; i++ {
		n := l.queue[i]
		l.schema, l.draft = n.source, x.scopeOf(n.source).draft
		read := l.read()
		read.digest = n.digest
		*n = *read
	}
	return root, l.err
}

// node returns the node for the subschema v, or nil if v is nil. A new node is queued, and filled in later.
func (l *loader) node(v *jsontree.Value) *node {
	if v != nil && l.nodes[v] == nil {
		l.nodes[v] = &node{source: v}
		l.queue = append(l.queue, l.nodes[v])
	}
	return l.nodes[v]
}

func (l *loader) fail(at *jsontree.Value, format string, args ...any) {
	if l.err == nil {
		l.err = at.Errorf(format, args...)
	}
}

// get returns the value of a keyword, or nil if the schema's draft ignores it.
func (l *loader) get(keyword string) *jsontree.Value {
	if l.draft < since[keyword] || l.draft >= 2019 && keyword == "format" {
		return nil
	}
	return l.schema.Get(keyword)
}

// as returns v if it is nil or of the given kind. Otherwise it records an error and returns nil.
func (l *loader) as(kind jsontree.Kind, v *jsontree.Value) *jsontree.Value {
	if v != nil && v.Kind != kind {
		l.fail(v, "expected %s, found %s", kind, v.Kind)
		return nil
	}
	return v
}

func (l *loader) part(kind string) *node { return &node{kind: kind, source: l.schema} }

func (l *loader) read() *node {
	if l.schema.Is(jsontree.Bool) && l.schema.Text == "false" {
		return l.part(nothing)
	}
	if !l.schema.Is(jsontree.Bool) && !l.schema.Is(jsontree.Object) {
		l.fail(l.schema, "a schema is an object or a boolean, not %s", l.schema.Kind)
	}
	parts := l.references()
	if parts == nil || l.draft >= 2019 { // earlier drafts ignore the keywords beside a $ref
		parts = slices.Concat(parts, l.types(), l.enums(), l.combinations())
		for _, uncompared := range []string{"if", "then", "else", "contains", "propertyNames", "unevaluatedProperties", "unevaluatedItems"} {
			l.node(l.get(uncompared))
		}
	}
	switch len(parts) {
	case 0:
		return l.part(anything)
	case 1:
		return parts[0]
	}
	return &node{kind: "allOf", source: l.schema, parts: parts}
}

func (l *loader) references() (parts []*node) {
	for _, keyword := range []string{"$ref", "$recursiveRef", "$dynamicRef"} {
		ref := l.as(jsontree.String, l.get(keyword))
		if ref == nil {
			continue
		}
		if target := l.index.find(ref); target != nil {
			parts = append(parts, &node{kind: reference, source: l.schema, target: l.node(target)})
		} else if draftOf(ref.Text) != 0 {
			parts = append(parts, l.part(metaschema))
		} else {
			l.fail(ref, "%.200q is neither in the schema nor in its references", ref.Text)
		}
	}
	return parts
}

func (l *loader) enums() (parts []*node) {
	add := func(kind string, values ...*jsontree.Value) {
		n := &node{kind: kind, source: l.schema, values: map[digest]bool{}}
		for _, v := range values {
			if d := l.digests.of(v); !n.values[d] {
				n.values[d], n.listed = true, append(n.listed, value{d, v})
			}
		}
		parts = append(parts, n)
	}
	if v := l.as(jsontree.Array, l.get("enum")); v != nil {
		add("enum", v.Items()...)
	}
	if v := l.get("const"); v != nil {
		add("const", v)
	}
	return parts
}

func (l *loader) combinations() (parts []*node) {
	for _, kind := range []string{"allOf", "anyOf", "oneOf"} {
		list := l.as(jsontree.Array, l.get(kind))
		if list == nil {
			continue
		}
		n, seen := l.part(kind), map[digest]bool{}
		for _, v := range list.Items() {
			part := l.node(v)
			if part.digest = l.digests.of(v); !seen[part.digest] {
				seen[part.digest], n.parts = true, append(n.parts, part)
			}
		}
		parts = append(parts, n)
	}
	if v := l.get("not"); v != nil {
		parts = append(parts, &node{kind: "not", source: l.schema, target: l.node(v)})
	}
	return parts
}

// types returns a node for "type", and one for each other kind whose keywords the schema has.
func (l *loader) types() (parts []*node) {
	declared := l.get("type")
	names := declared.Items()
	if declared != nil && !declared.Is(jsontree.Array) {
		names = []*jsontree.Value{declared}
	}
	seen := map[string]bool{}
	for _, name := range names {
		if !slices.Contains([]string{"null", "boolean", "string", "integer", "number", "array", "object"}, name.Str()) {
			l.fail(name, "%.100s is not a type: use null, boolean, string, integer, number, array or object", name)
		} else if !seen[name.Text] {
			seen[name.Text], parts = true, append(parts, l.typed(name.Text))
		}
	}
	if declared.Is(jsontree.Array) {
		parts = []*node{{kind: "anyOf", source: l.schema, parts: parts}}
	}
	seen["number"] = seen["number"] || seen["integer"]
	for _, group := range keywords {
		if !seen[group.kind] && slices.ContainsFunc(group.names, func(k string) bool { return l.get(k) != nil }) {
			parts = append(parts, l.typed(group.kind))
		}
	}
	return parts
}

func (l *loader) typed(kind string) *node {
	n := l.part(kind)
	switch kind {
	case "integer", "number":
		n.kind, n.integer, n.factor = "number", kind == "integer", l.factor()
	case "string":
		if v := l.as(jsontree.String, l.get("pattern")); v != nil {
			l.checkPattern(v, v.Text)
		}
	case "object":
		l.object(n)
	case "array":
		l.array(n)
	}
	for _, b := range bounds[n.kind] {
		v := l.get(b.keyword)
		if l.draft == 4 && b.exclusive() && v.Is(jsontree.Bool) || l.as(jsontree.Number, v) == nil {
			continue
		}
		if n.bounds == nil {
			n.bounds = map[string]float64{}
		}
		n.bounds[b.keyword], _ = strconv.ParseFloat(v.Text, 64) // a number out of range is infinite
	}
	return n
}

func (l *loader) factor() *big.Rat {
	v := l.as(jsontree.Number, l.get("multipleOf"))
	if v == nil {
		return nil
	}
	f, err := strconv.ParseFloat(v.Text, 64)
	if err != nil || f <= 0 {
		l.fail(v, "multipleOf must be above 0 and within the range of a double")
		return nil
	}
	// Convert through the decimal text, so that 0.3 is an exact multiple of 0.1.
	factor, _ := new(big.Rat).SetString(strconv.FormatFloat(f, 'g', -1, 64))
	return factor
}

func (l *loader) object(n *node) {
	l.members(n, l.as(jsontree.Object, l.get("properties")), l.get("additionalProperties"))
	n.required = l.names(l.get("required"))
	for _, v := range l.as(jsontree.Object, l.get("patternProperties")).Items() {
		l.checkPattern(v, v.Key)
		n.patterns.add(v.Key, l.node(v))
	}
	for _, keyword := range []string{"dependencies", "dependentRequired", "dependentSchemas"} {
		for _, v := range l.as(jsontree.Object, l.get(keyword)).Items() {
			if v.Is(jsontree.Array) {
				n.needs.add(v.Key, l.names(v))
			} else {
				n.implies.add(v.Key, l.node(v))
			}
		}
	}
}

func (l *loader) array(n *node) {
	l.as(jsontree.Bool, l.get("uniqueItems"))
	items, prefix := l.get("items"), l.as(jsontree.Array, l.get("prefixItems"))
	switch {
	case prefix != nil || l.draft >= 2019 && items.Is(jsontree.Bool):
		l.members(n, prefix, items)
	case items.Is(jsontree.Array):
		l.members(n, items, l.get("additionalItems"))
	default:
		n.items = l.node(items)
		l.members(n, nil, l.get("additionalItems"))
	}
}

func (l *loader) members(n *node, listed, others *jsontree.Value) {
	for _, v := range listed.Items() {
		n.members.add(v.Key, l.node(v))
	}
	if others.Is(jsontree.Bool) {
		n.closed = others.Text == "false"
	} else {
		n.others = l.node(others)
	}
}

func (l *loader) names(list *jsontree.Value) map[string]bool {
	names := map[string]bool{}
	for _, v := range l.as(jsontree.Array, list).Items() {
		names[l.as(jsontree.String, v).Str()] = true
	}
	return names
}
