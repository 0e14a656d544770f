// SPDX-License-Identifier: Apache-2.0

package avrocodec

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/twmb/avro"

	"github.com/millrace/millrace/internal/encoding/schemaclient"
)

func fullName(n *avro.SchemaNode) string {
	if n.Namespace == "" || strings.Contains(n.Name, ".") {
		return cmp.Or(n.Name, n.Type)
	}
	return n.Namespace + "." + n.Name
}

// walk visits each node, without following references.
func walk(n *avro.SchemaNode, visit func(*avro.SchemaNode)) {
	if n == nil {
		return
	}
	visit(n)
	walk(element(n), visit)
	for i := range n.Fields {
		walk(&n.Fields[i].Type, visit)
	}
	for i := range n.Branches {
		walk(&n.Branches[i], visit)
	}
}

// element returns the element type of an array or a map, or nil.
func element(n *avro.SchemaNode) *avro.SchemaNode { return cmp.Or(n.Items, n.Values) }

// names has the named types of a schema by their full names, and by their short names where these are unambiguous.
type names map[string]*avro.SchemaNode

func namesIn(root *avro.SchemaNode) names {
	all := names{}
	walk(root, func(n *avro.SchemaNode) {
		if n.Name == "" {
			return
		}
		short := schemaclient.ShortName(n.Name)
		if _, taken := all[short]; taken {
			all[short] = nil
		} else {
			all[short] = n
		}
		all[fullName(n)] = n
	})
	return all
}

func (all names) resolve(n *avro.SchemaNode) *avro.SchemaNode {
	if n.Name != "" {
		return n
	}
	return cmp.Or(all[n.Type], n)
}

// choices returns the types that a value of n may have, without null.
func (all names) choices(n *avro.SchemaNode) (types []*avro.SchemaNode) {
	if len(n.Branches) == 0 {
		return append(types, all.resolve(n))
	}
	for i := range n.Branches {
		if b := &n.Branches[i]; b.Type != "null" {
			types = append(types, all.resolve(b))
		}
	}
	return types
}

func shape(doc *schemaclient.Doc) string {
	s, err := parse(doc)
	if err != nil {
		return ""
	}
	return shapeOf(s)
}

// shapeOf returns Avro's canonical form of a schema, plus the logical types, which the canonical form leaves out.
func shapeOf(s *avro.Schema) string {
	var logical []byte
	walk(s.Root(), func(n *avro.SchemaNode) { logical = fmt.Appendf(logical, ",%s:%d", n.LogicalType, n.Scale) })
	return string(s.Canonical()) + string(logical)
}
