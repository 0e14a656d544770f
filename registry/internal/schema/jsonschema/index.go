// SPDX-License-Identifier: Apache-2.0

package jsonschema

import (
	"cmp"
	"fmt"
	"iter"
	"net/url"
	"strings"

	"github.com/millrace/millrace/registry/internal/schema/jsontree"
)

const maxAddress = 2000 // bytes of a resolved $id

var drafts = map[string]int{"draft-04": 4, "draft-06": 6, "draft-07": 7, "draft/2019-09": 2019, "draft/2020-12": 2020}

// draftOf returns the number of the JSON Schema draft whose metaschema has the given URL, or 0.
func draftOf(address string) int {
	_, path, _ := strings.Cut(address, "://json-schema.org/")
	name, _, _ := strings.Cut(path, "/schema")
	return drafts[name]
}

// A scope is the context in which the keywords of a schema are read.
type scope struct {
	draft    int
	base     *url.URL
	resource *jsontree.Value // the nearest enclosing schema with an $id; "#" refers to it
	document *jsontree.Value
}

type anchor struct {
	resource *jsontree.Value
	name     string
}

// An index finds the schema that a $ref leads to.
type index struct {
	scopes    map[*jsontree.Value]scope
	addresses map[string]*jsontree.Value
	names     map[string]*jsontree.Value // the referenced documents, by name
	anchors   map[anchor]*jsontree.Value
}

func newIndex(root *jsontree.Value, refs iter.Seq2[string, string]) (*index, error) {
	x := &index{map[*jsontree.Value]scope{}, map[string]*jsontree.Value{}, map[string]*jsontree.Value{}, map[anchor]*jsontree.Value{}}
	x.add(root, scope{7, &url.URL{Scheme: "registry", Path: "/"}, root, root})
	for name, text := range refs {
		document, err := jsontree.Parse(text)
		if err != nil {
			return nil, fmt.Errorf("reference %.200q: %w", name, err)
		}
		document.Key, x.names[name] = name, document
		s := x.scopes[root]
		s.resource, s.document = document, document
		x.add(document, x.publish(document, name, s))
	}
	return x, nil
}

// publish registers v under an address, such as its $id, and returns the scope that applies within v. An address that
// is not a valid URL is ignored.
func (x *index) publish(v *jsontree.Value, address string, s scope) scope {
	address, _, _ = strings.Cut(address, "#")
	if u, err := s.base.Parse(address); address != "" && err == nil && len(u.String()) <= maxAddress {
		s.base, s.resource = u, v
		x.addresses[u.String()] = cmp.Or(x.addresses[u.String()], v)
	}
	return s
}

// add records the $id addresses and the anchors in v. It also searches the values of unknown keywords, which may hold
// schemas too.
func (x *index) add(v *jsontree.Value, s scope) {
	if v.Is(jsontree.Object) || v.Parent == nil {
		s = x.enter(v, s)
	}
	for _, m := range v.Items() {
		switch m.Key {
		case "enum", "const", "default", "examples":
		case "properties", "patternProperties", "definitions", "$defs", "dependencies", "dependentSchemas":
			for _, schema := range m.Items() {
				x.add(schema, s)
			}
		default:
			x.add(m, s)
		}
	}
}

func (x *index) enter(v *jsontree.Value, s scope) scope {
	s.draft = cmp.Or(draftOf(v.Get("$schema").Str()), s.draft)
	id := v.Get("$id").Str()
	if s.draft == 4 {
		id = cmp.Or(v.Get("id").Str(), id)
	}
	s = x.publish(v, id, s)
	_, fragment, _ := strings.Cut(id, "#")
	for _, name := range []string{fragment, v.Get("$anchor").Str(), v.Get("$dynamicAnchor").Str()} {
		if name != "" {
			x.anchors[anchor{s.resource, name}] = v
		}
	}
	x.scopes[v] = s
	return s
}

func (x *index) scopeOf(v *jsontree.Value) scope {
	for ; ; v = v.Parent {
		if s, ok := x.scopes[v]; ok {
			return s
		}
	}
}

// find returns the value that a $ref leads to, or nil.
func (x *index) find(ref *jsontree.Value) *jsontree.Value {
	s := x.scopeOf(ref)
	address, fragment, _ := strings.Cut(ref.Text, "#")
	if decoded, err := url.PathUnescape(fragment); err == nil {
		fragment = decoded
	}
	if address == "" {
		// Fall back to the whole document. Some schema generators give each property an $id, but still use "#" to mean
		// the document.
		return cmp.Or(x.within(s.resource, fragment), x.within(s.document, fragment))
	}
	resource := x.names[address]
	if u, err := s.base.Parse(address); err == nil {
		resource = cmp.Or(x.addresses[u.String()], resource)
	}
	return x.within(resource, fragment)
}

var pointerEscapes = strings.NewReplacer("~1", "/", "~0", "~")

func (x *index) within(v *jsontree.Value, fragment string) *jsontree.Value {
	if fragment == "" {
		return v
	}
	named := x.anchors[anchor{v, fragment}]
	if fragment[0] != '/' {
		return named
	}
	for key := range strings.SplitSeq(fragment[1:], "/") {
		v = v.Get(pointerEscapes.Replace(key))
	}
	return cmp.Or(v, named)
}
