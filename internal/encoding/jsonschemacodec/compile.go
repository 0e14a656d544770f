// SPDX-License-Identifier: Apache-2.0

package jsonschemacodec

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/millrace/millrace/internal/encoding/schemaclient"
)

const rootURL = "registry:///_schema"

func compile(doc *schemaclient.Doc) (*jsonschema.Schema, error) {
	c := jsonschema.NewCompiler()
	c.DefaultDraft(jsonschema.Draft7)
	c.UseLoader(references(append(doc.Imports(), schemaclient.Ref{Name: rootURL, Doc: doc})))
	return c.Compile(rootURL)
}

// references is the compiler's only source of schemas, so it never reads a file or contacts a host.
type references []schemaclient.Ref

// Load returns the reference whose name is the longest suffix of location. It matches by suffix because the compiler
// prepends the base URL to a relative "$ref".
func (refs references) Load(location string) (any, error) {
	if plain, err := url.PathUnescape(location); err == nil {
		location = plain
	}
	var best schemaclient.Ref
	for _, r := range refs {
		if len(r.Name) > len(best.Name) && strings.HasSuffix("/"+location, "/"+strings.TrimLeft(r.Name, "./")) {
			best = r
		}
	}
	if best.Doc == nil {
		return nil, errors.New("it is not among the references of the schema")
	}
	return jsonschema.UnmarshalJSON(strings.NewReader(best.Text))
}

// target returns the schema that s stands for. It follows "$ref", and reduces a choice between null and one other type
// to that type.
func target(s *jsonschema.Schema) *jsonschema.Schema {
	for seen := map[*jsonschema.Schema]bool{}; s != nil && s.Types == nil && !seen[s]; {
		seen[s] = true
		choices := slices.DeleteFunc(slices.Concat(s.OneOf, s.AnyOf), func(c *jsonschema.Schema) bool { return c.Types != nil && len(types(c)) == 0 })
		if s.Ref != nil {
			s = s.Ref
		} else if len(choices) == 1 {
			s = choices[0]
		}
	}
	return s
}

// types returns the types that s allows, without null, and with integer counted as number.
func types(s *jsonschema.Schema) (all []string) {
	if s.Types == nil {
		return nil
	}
	for _, t := range s.Types.ToStrings() {
		if t != "null" {
			all = append(all, strings.Replace(t, "integer", "number", 1))
		}
	}
	return all
}

func items(s *jsonschema.Schema) *jsonschema.Schema {
	if one, ok := s.Items.(*jsonschema.Schema); ok {
		return one
	}
	return s.Items2020
}

// checkTypes rejects a property for which no value is valid in both schemas.
func checkTypes(other, own *jsonschema.Schema, seen map[[2]*jsonschema.Schema]bool) error {
	other, own = target(other), target(own)
	pair := [2]*jsonschema.Schema{other, own}
	if other == nil || own == nil || seen[pair] {
		return nil
	}
	seen[pair] = true
	if has, want := types(other), types(own); len(has) > 0 && len(want) > 0 && !slices.Contains(has, want[0]) {
		return fmt.Errorf("the schema says %s, and the Go type %s", strings.Join(has, " or "), want[0])
	}
	for _, name := range slices.Sorted(maps.Keys(own.Properties)) {
		if err := checkTypes(other.Properties[name], own.Properties[name], seen); err != nil {
			return fmt.Errorf("property %q: %w", name, err)
		}
	}
	return checkTypes(items(other), items(own), seen)
}

// shape returns the names and types of the properties.
func shape(doc *schemaclient.Doc) string {
	s, err := compile(doc)
	if err != nil {
		return ""
	}
	return string(appendShape(nil, s, map[*jsonschema.Schema]bool{}))
}

func appendShape(dst []byte, s *jsonschema.Schema, seen map[*jsonschema.Schema]bool) []byte {
	if s = target(s); s == nil || seen[s] {
		return dst
	}
	seen[s] = true
	dst = fmt.Appendf(dst, "%v{", types(s))
	for _, name := range slices.Sorted(maps.Keys(s.Properties)) {
		dst = appendShape(fmt.Appendf(dst, "%q", name), s.Properties[name], seen)
	}
	return append(appendShape(dst, items(s), seen), '}')
}
