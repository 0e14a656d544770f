// SPDX-License-Identifier: Apache-2.0

package subjects

import (
	"crypto/md5"
	"encoding/binary"
	"maps"
	"slices"
	"strings"

	"github.com/google/uuid"
)

// DefaultType is the type of a schema that names none.
const DefaultType = "AVRO"

// Content is the schema that an id stands for, with its references, metadata and rules.
type Content struct {
	Type       string      `json:"schemaType,omitempty"`
	References []Reference `json:"references,omitempty"`
	Metadata   *Metadata   `json:"metadata,omitempty"`
	RuleSet    *RuleSet    `json:"ruleSet,omitempty"`
	Schema     string      `json:"schema"`
}

// A Reference binds a name that a schema uses to a version of a subject.
type Reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

// Target returns the version that r refers to from a schema in the given context.
func (r Reference) Target(context string) Place {
	return Place{ParseName(r.Subject, context), r.Version}
}

// Metadata describes a schema.
type Metadata struct {
	Tags       map[string][]string `json:"tags,omitempty"`
	Properties map[string]string   `json:"properties,omitempty"`
	Sensitive  []string            `json:"sensitive,omitempty"`
}

// Property returns a property, or "". m may be nil.
func (m *Metadata) Property(name string) string {
	if m == nil {
		return ""
	}
	return m.Properties[name]
}

// A RuleSet holds the rules that clients run on the records of a schema.
type RuleSet struct {
	Migration []Rule `json:"migrationRules,omitempty"`
	Domain    []Rule `json:"domainRules,omitempty"`
	Encoding  []Rule `json:"encodingRules,omitempty"`
	EnableAt  string `json:"enableAt,omitempty"`
}

// A Rule is a condition or a transformation.
type Rule struct {
	Name      string            `json:"name"`
	Doc       string            `json:"doc,omitempty"`
	Kind      string            `json:"kind,omitempty"`
	Mode      string            `json:"mode,omitempty"`
	Type      string            `json:"type,omitempty"`
	Tags      []string          `json:"tags,omitempty"`
	Params    map[string]string `json:"params,omitempty"`
	Expr      string            `json:"expr,omitempty"`
	OnSuccess string            `json:"onSuccess,omitempty"`
	OnFailure string            `json:"onFailure,omitempty"`
	Disabled  bool              `json:"disabled"`
}

// Sum returns the GUID of c. It hashes the same bytes as Confluent's registry, because the headers of existing records
// hold that registry's GUIDs.
func (c Content) Sum() string {
	const mark = "\x01"
	parts := []string{c.Schema}
	for _, r := range c.References {
		parts = append(parts, r.Name, r.Subject, string(binary.BigEndian.AppendUint32(nil, uint32(r.Version))))
	}
	if m := c.Metadata; m != nil {
		parts = append(parts, mark, joinMap(m.Tags, joinSet), joinMap(m.Properties, strings.Clone), joinSet(m.Sensitive))
	}
	if s := c.RuleSet; s != nil {
		parts = append(parts, mark)
		for _, r := range slices.Concat(s.Migration, s.Domain, s.Encoding) {
			parts = append(parts, r.Name, r.Doc, r.Kind, r.Mode, r.Type, joinSet(r.Tags), joinMap(r.Params, strings.Clone), r.Expr, r.OnSuccess, r.OnFailure)
			if r.Disabled {
				parts = append(parts, mark)
			}
		}
		parts = append(parts, s.EnableAt)
	}
	return uuid.UUID(md5.Sum([]byte(strings.Join(parts, "")))).String()
}

func joinSet(set []string) string { return strings.Join(slices.Sorted(slices.Values(set)), "") }

func joinMap[V any](m map[string]V, text func(V) string) string {
	var b strings.Builder
	for _, key := range slices.Sorted(maps.Keys(m)) {
		b.WriteString(key)
		b.WriteString(text(m[key]))
	}
	return b.String()
}
