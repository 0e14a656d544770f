// SPDX-License-Identifier: Apache-2.0

package avro

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/registry/internal/schema/jsontree"
)

// These lists hold the JSON keys that Avro reserves in a type, an enum and a field. All other keys are custom
// properties. Like Java, the printer drops a reserved key where it has no meaning, such as "size" in a record.
var (
	typeKeys  = []string{"type", "name", "namespace", "doc", "aliases", "fields", "items", "values", "size", "symbols"}
	enumKeys  = append([]string{"default"}, typeKeys...)
	fieldKeys = []string{"type", "name", "doc", "aliases", "default", "order"}
)

type printer struct {
	jsontree.Writer
	types   map[name]*node
	omit    func(*node) bool
	printed map[*node]bool
}

// print returns the text of the schema. Named types for which the function omit returns true appear only by name.
func (s *Schema) print(normalize bool, omit func(*node) bool) string {
	p := &printer{Writer: jsontree.Writer{Sort: normalize, Number: javaNumber}, types: s.types, omit: omit, printed: map[*node]bool{}}
	p.node(s.root, "")
	return p.String()
}

func (p *printer) node(n *node, space string) {
	switch {
	case n.kind == "union":
		jsontree.List(&p.Writer, n.branches, func(b *node) { p.node(b, space) })
	case p.printed[n] || p.omit(n):
		if n.name.space == "" && p.types[name{space, n.name.simple}] == nil {
			space = "" // the plain name is unambiguous: the enclosing namespace has no such type
		}
		p.Quote(n.name.within(space))
	case n.named():
		p.printed[n] = true
		p.definition(n, space)
	case n.element == nil && len(p.properties(n.source, typeKeys)) == 0:
		p.Quote(n.kind)
	default:
		p.WriteByte('{')
		p.text("type", n.kind)
		if n.element != nil {
			p.Key(elementKeys[n.kind])
			p.node(n.element, space)
		}
		p.members(p.properties(n.source, typeKeys))
		p.WriteByte('}')
	}
}

// within returns the text that refers to n from inside the given namespace.
func (n name) within(space string) string {
	keyword := primitive(n.simple) || slices.Contains([]string{"record", "enum", "fixed", "array", "map", "union"}, n.simple)
	if n.space == space && (space == "" || !keyword) {
		return n.simple
	}
	return n.space + "." + n.simple
}

func (p *printer) definition(n *node, space string) {
	v, keys := n.source, typeKeys
	p.WriteByte('{')
	p.Member(v.Get("type"))
	p.text("name", n.name.simple)
	if n.name.space != space {
		p.text("namespace", n.name.space)
	}
	if doc := v.Get("doc"); !p.Sort || doc.Str() != "" {
		p.ifString(doc)
	}
	switch n.kind {
	case "record":
		p.Key("fields")
		jsontree.List(&p.Writer, n.fields, func(f *field) { p.field(f, n.name.space) })
	case "enum":
		keys = enumKeys
		p.Member(v.Get("symbols"))
		p.ifString(v.Get("default"))
	case "fixed":
		p.Member(v.Get("size"))
	}
	p.members(p.properties(v, keys))
	if aliases := slices.Clone(n.aliases); len(aliases) > 0 {
		if p.Sort {
			slices.SortFunc(aliases, func(a, b name) int { return cmp.Compare(a.String(), b.String()) })
		}
		p.Key("aliases")
		jsontree.List(&p.Writer, aliases, func(a name) { p.Quote(a.within(n.name.space)) })
	}
	p.WriteByte('}')
}

func (p *printer) field(f *field, space string) {
	p.WriteByte('{')
	p.text("name", f.name)
	p.Key("type")
	p.node(f.typ, space)
	p.ifString(f.source.Get("doc"))
	if d := f.source.Get("default"); d != nil {
		p.Key("default")
		p.fieldDefault(d, f.typ)
	}
	if order := strings.ToLower(f.source.Get("order").Str()); order != "" && order != "ascending" {
		p.text("order", order)
	}
	if aliases := slices.Clone(f.aliases); len(aliases) > 0 {
		if p.Sort {
			slices.Sort(aliases)
		}
		p.Key("aliases")
		jsontree.List(&p.Writer, aliases, p.Quote)
	}
	p.members(p.properties(f.source, fieldKeys))
	p.WriteByte('}')
}

// fieldDefault writes a field's default value. For a float or double field, the string "1" is written as 1.0. If the
// schema is being normalized, the number 1 is written as 1.0 too.
func (p *printer) fieldDefault(d *jsontree.Value, typ *node) {
	if (typ.kind == "float" || typ.kind == "double") && (p.Sort || d.Is(jsontree.String)) {
		if text, ok := javaDouble(d.Text); ok {
			p.WriteString(text)
			return
		}
	}
	p.Value(d)
}

// properties returns the members of v that are not among keys. For the normalized text it sorts them, with
// "logicalType" first.
func (p *printer) properties(v *jsontree.Value, keys []string) []*jsontree.Value {
	list := slices.DeleteFunc(slices.Clone(v.Items()), func(m *jsontree.Value) bool { return slices.Contains(keys, m.Key) })
	if p.Sort {
		rank := map[string]int{"logicalType": -3}
		if v.Get("logicalType").Str() == "decimal" {
			rank["precision"], rank["scale"] = -2, -1
		}
		slices.SortFunc(list, func(a, b *jsontree.Value) int { return cmp.Or(rank[a.Key]-rank[b.Key], cmp.Compare(a.Key, b.Key)) })
	}
	return list
}

func (p *printer) members(list []*jsontree.Value) {
	for _, m := range list {
		p.Member(m)
	}
}

func (p *printer) text(key, value string) {
	p.Key(key)
	p.Quote(value)
}

func (p *printer) ifString(member *jsontree.Value) {
	if member.Is(jsontree.String) {
		p.Member(member)
	}
}

// javaNumber returns a number as Java writes it after parsing it.
func javaNumber(literal string) string {
	if text, ok := javaDouble(literal); ok && strings.ContainsAny(literal, ".eE") {
		return text
	}
	return literal
}

// javaDouble returns a finite number in the form of Java's Double.toString.
func javaDouble(literal string) (string, bool) {
	f, err := strconv.ParseFloat(literal, 64)
	if err != nil || math.IsNaN(f) || math.IsInf(f, 0) {
		return "", false
	}
	format := byte('f')
	if abs := math.Abs(f); abs >= 1e7 || abs != 0 && abs < 1e-3 {
		format = 'E'
	}
	digits, exponent, _ := strings.Cut(strconv.FormatFloat(f, format, -1, 64), "E")
	if !strings.Contains(digits, ".") {
		digits += ".0"
	}
	if e, err := strconv.Atoi(exponent); err == nil {
		digits += "E" + strconv.Itoa(e)
	}
	return digits, true
}
