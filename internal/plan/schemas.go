// SPDX-License-Identifier: Apache-2.0

package plan

import "github.com/millrace/millrace/internal/encoding/schemabinding"

// HasSchemas reports whether a source or a sink has a serde with a schema registry.
func (n *Node) HasSchemas() bool { return n.KeySchema != nil || n.ValueSchema != nil }

// SchemaHeaders returns the header values that identify the schemas of a record's key and value for the source n, or
// nil.
func (n *Node) SchemaHeaders(r *Raw) (key, value []byte) {
	if n.KeySchema != nil && r.Key != nil {
		key, _ = Headers(r.Headers).Get(schemabinding.KeyHeader)
	}
	if n.ValueSchema != nil && r.Value != nil {
		value, _ = Headers(r.Headers).Get(schemabinding.ValueHeader)
	}
	return key, value
}

// WrittenKey returns the key of r, a record of the source n, re-encoded as the application would write it.
func (n *Node) WrittenKey(r *Raw) []byte {
	if n.KeySchema == nil {
		return n.OwnKey(r.Key)
	}
	header, _ := n.SchemaHeaders(r)
	return n.KeySchema.StoredKey(header, r.Key)
}

// SchemasReady fetches the schemas that the sources of a topic need for a batch. It returns false if a registry is
// unavailable.
func (s *Sub) SchemasReady(topic string, batch []Raw) bool {
	for _, n := range s.Sources {
		if !n.HasSchemas() || !n.Reads(topic) {
			continue
		}
		for i := range batch {
			r := &batch[i]
			key, value := n.SchemaHeaders(r)
			if !ready(n.KeySchema, key, r.Key) || !ready(n.ValueSchema, value, r.Value) {
				return false
			}
		}
	}
	return true
}

func ready(l schemabinding.Link, header, payload []byte) bool {
	if len(header) > 0 {
		return l.Ready(header)
	}
	return l == nil || l.Ready(payload)
}
