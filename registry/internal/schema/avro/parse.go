// SPDX-License-Identifier: Apache-2.0

package avro

import (
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/millrace/millrace/registry/internal/schema/jsontree"
)

const maxName = 1000 // bytes of a name or a namespace

// A parser reads one JSON document, which is a schema or one of its references. It continues after an error, and keeps
// the first error.
type parser struct {
	types    map[name]*node // the named types of this document and of those parsed before it
	defined  map[name]bool  // the names defined in this document
	imported bool
	uses     []use
	unions   []*node
	repeated []*node // definitions of names that an earlier document also defines
	err      error
}

// A use is a place where a document refers to a type by name. The name is looked up after the whole document is read,
// because the definition may come later.
type use struct {
	slot  **node
	name  *jsontree.Value
	space string
}

// parse returns the type that a document describes, and adds the document's named types to the map types.
func parse(document string, types map[name]*node, imported bool) (*node, error) {
	v, err := jsontree.Parse(withoutComments(document))
	if err != nil {
		return nil, err
	}
	p := &parser{types: types, defined: map[name]bool{}, imported: imported}
	var root *node
	p.read(&root, v, "")
	for _, u := range p.uses {
		p.lookUp(u)
	}
	if p.err != nil {
		return nil, p.err
	}
	for _, n := range p.unions {
		p.indexUnion(n)
	}
	for _, n := range p.repeated {
		if !sameDefinition(n, types[n.name]) {
			p.fail(n.source, "a reference defines %s differently", n.name)
		}
	}
	return root, p.err
}

func (p *parser) fail(at *jsontree.Value, format string, args ...any) {
	if p.err == nil {
		p.err = at.Errorf(format, args...)
	}
}

// need returns a required member of the given kind. Otherwise it records an error and returns nil.
func (p *parser) need(v *jsontree.Value, key string, kind jsontree.Kind) *jsontree.Value {
	if m := v.Get(key); m.Is(kind) {
		return m
	}
	p.fail(v, "expected %q with %s as its value", key, kind)
	return nil
}

// read stores the type that v describes in *slot. If v only names a type, the slot is filled later, when all names are
// known.
func (p *parser) read(slot **node, v *jsontree.Value, space string) {
	switch {
	case p.err != nil:
	case v.Is(jsontree.Object):
		p.readObject(slot, v, space)
	case v.Is(jsontree.Array):
		n := &node{kind: "union", source: v, branches: make([]*node, len(v.Items()))}
		for i, branch := range v.Items() {
			p.read(&n.branches[i], branch, space)
		}
		*slot, p.unions = n, append(p.unions, n)
	case primitive(v.Str()):
		*slot = &node{kind: v.Text}
	case v.Is(jsontree.String):
		p.uses = append(p.uses, use{slot, v, space})
	default:
		p.fail(v, "a type is a string, an object or an array, not %s", v.Kind)
	}
}

func (p *parser) readMember(slot **node, v *jsontree.Value, key, space string) {
	if m := v.Get(key); m != nil {
		p.read(slot, m, space)
	} else {
		p.fail(v, "%q is missing", key)
	}
}

var elementKeys = map[string]string{"array": "items", "map": "values"}

func (p *parser) readObject(slot **node, v *jsontree.Value, space string) {
	n := &node{kind: p.need(v, "type", jsontree.String).Str(), source: v}
	*slot = n
	switch n.kind {
	case "record", "error":
		n.kind, n.byName = "record", map[string]*field{}
		*slot = p.define(n, space)
		for _, f := range p.need(v, "fields", jsontree.Array).Items() {
			p.readField(n, f)
		}
	case "enum":
		*slot = p.define(n, space)
		p.readSymbols(n)
	case "fixed":
		*slot = p.define(n, space)
		if size := p.need(v, "size", jsontree.Number); size != nil {
			var err error
			if n.size, err = strconv.ParseInt(size.Text, 10, 32); err != nil || n.size < 0 {
				p.fail(size, "%s is not a number of bytes", size)
			}
		}
	case "array", "map":
		p.readMember(&n.element, v, elementKeys[n.kind], space)
	default:
		if !primitive(n.kind) {
			p.read(slot, v.Get("type"), space)
		}
	}
}

// define registers the type n under its name, and returns n. If a referenced schema already defines that name, define
// returns the earlier definition instead.
func (p *parser) define(n *node, space string) *node {
	v := n.source
	if own := v.Get("namespace"); own.Is(jsontree.String) {
		space = own.Text
	}
	n.name, n.imported = nameIn(space, p.need(v, "name", jsontree.String).Str()), p.imported
	p.checkName(v, n.name.simple)
	switch {
	case len(n.name.space) > maxName: // only the length is checked: Java accepted any characters before Avro 1.12
		p.fail(v, "the namespace is longer than %d bytes", maxName)
		return n
	case primitive(n.name.String()):
		p.fail(v, "%s is the name of a primitive type", n.name)
	case p.defined[n.name]:
		p.fail(v, "%s is defined twice", n.name)
	}
	p.defined[n.name] = true
	for _, alias := range p.aliases(v) {
		n.aliases = append(n.aliases, nameIn(n.name.space, alias))
	}
	n.aliases = distinct(n.aliases)
	if earlier := p.types[n.name]; earlier != nil {
		p.repeated = append(p.repeated, n)
		return earlier
	}
	p.types[n.name] = n
	return n
}

func (p *parser) checkName(at *jsontree.Value, text string) {
	valid := text != "" && len(text) <= maxName
	for i, r := range text {
		valid = valid && (r == '_' || unicode.IsLetter(r) || i > 0 && unicode.IsDigit(r))
	}
	if !valid {
		p.fail(at, "%.100q is not a name: use up to %d letters, digits and _, and no digit first", text, maxName)
	}
}

func (p *parser) aliases(v *jsontree.Value) (aliases []string) {
	if v.Get("aliases") == nil {
		return nil
	}
	for _, alias := range p.need(v, "aliases", jsontree.Array).Items() {
		if !alias.Is(jsontree.String) {
			p.fail(alias, "an alias is a string, not %s", alias.Kind)
		}
		aliases = append(aliases, alias.Text)
	}
	return distinct(aliases)
}

func distinct[T comparable](list []T) []T {
	seen := map[T]bool{}
	return slices.DeleteFunc(list, func(e T) bool {
		again := seen[e]
		seen[e] = true
		return again
	})
}

func (p *parser) readField(record *node, v *jsontree.Value) {
	f := &field{name: p.need(v, "name", jsontree.String).Str(), aliases: p.aliases(v), source: v}
	p.checkName(v, f.name)
	if record.byName[f.name] != nil {
		p.fail(v, "%s has two fields named %s", record, f.name)
	}
	if order := v.Get("order"); order != nil && !slices.Contains([]string{"ascending", "descending", "ignore"}, strings.ToLower(order.Str())) {
		p.fail(order, "the order is ascending, descending or ignore, not %s", order)
	}
	p.readMember(&f.typ, v, "type", record.name.space)
	record.fields, record.byName[f.name] = append(record.fields, f), f
}

func (p *parser) readSymbols(enum *node) {
	enum.symbols = map[string]bool{}
	for _, symbol := range p.need(enum.source, "symbols", jsontree.Array).Items() {
		p.checkName(symbol, symbol.Str())
		if enum.symbols[symbol.Text] {
			p.fail(symbol, "%s has the symbol %s twice", enum, symbol)
		}
		enum.symbols[symbol.Text] = true
	}
	if d := enum.source.Get("default"); d.Is(jsontree.String) && !enum.symbols[d.Text] {
		p.fail(d, "the default %s is not a symbol of %s", d, enum)
	}
}

func (p *parser) lookUp(u use) {
	for _, space := range []string{u.space, ""} {
		if *u.slot = p.types[nameIn(space, u.name.Text)]; *u.slot != nil {
			return
		}
	}
	p.fail(u.name, "the type %s is defined neither here nor in a reference", u.name)
}

func (p *parser) indexUnion(union *node) {
	seen := map[string]bool{}
	union.readers = map[string][]*node{}
	for _, b := range union.branches {
		if b.kind == "union" {
			p.fail(union.source, "a union cannot hold a union")
		} else if seen[b.String()] {
			p.fail(union.source, "the union has %s twice", b)
		}
		seen[b.String()] = true
		key := b.name.simple
		if len(b.aliases) > 0 {
			key = ""
		}
		union.readers[key] = append(union.readers[key], b)
	}
}

// sameDefinition reports whether two definitions of one name encode their data alike.
func sameDefinition(a, b *node) bool {
	return a.kind == b.kind && a.size == b.size &&
		slices.EqualFunc(a.source.Get("symbols").Items(), b.source.Get("symbols").Items(), func(x, y *jsontree.Value) bool { return x.Text == y.Text }) &&
		slices.EqualFunc(a.fields, b.fields, func(x, y *field) bool { return x.name == y.name && sameType(x.typ, y.typ) })
}

func sameType(a, b *node) bool {
	return a.kind == b.kind && a.name == b.name && (a.element == nil || sameType(a.element, b.element)) &&
		slices.EqualFunc(a.branches, b.branches, sameType)
}

// withoutComments replaces the comments that Java allows in a schema by spaces.
func withoutComments(text string) string {
	out, quoted := []byte(text), false
	for i := 0; i < len(text); i++ {
		length := 0
		switch rest := text[i:]; {
		case rest[0] == '"':
			quoted = !quoted
		case quoted && rest[0] == '\\':
			i++
		case !quoted && strings.HasPrefix(rest, "//"):
			line, _, _ := strings.Cut(rest, "\n")
			length = len(line)
		case !quoted && strings.HasPrefix(rest, "/*"):
			comment, _, closed := strings.Cut(rest[2:], "*/")
			if !closed {
				return string(out)
			}
			length = len(comment) + len("/**/")
		}
		for j := i; j < i+length; j++ {
			if out[j] != '\n' {
				out[j] = ' '
			}
		}
		i += max(length-1, 0)
	}
	return string(out)
}
