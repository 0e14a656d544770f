// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/encoding/subjects"
	"github.com/millrace/millrace/registry/internal/schema"
)

// A candidate is a schema from a request, in the form in which it would be stored.
type candidate struct {
	subjects.Content
	parsed *schema.Schema
}

// maxSchemaBytes limits the size of a schema in a request. A longer schema would not fit into a record of the topic.
const maxSchemaBytes = 8 << 20

// prepare parses the schema of a request for a subject.
func (r Registry) prepare(n subjects.Name, c subjects.Content, normalize bool) (candidate, error) {
	if strings.TrimSpace(c.Schema) == "" {
		return candidate{}, Errorf(InvalidSchema, `Empty schema: the request must be {"schema": "..."}, with the schema as a string`)
	}
	if len(c.Schema) > maxSchemaBytes {
		return candidate{}, Errorf(TooLarge, "The schema has %d bytes, and the limit is %d MiB", len(c.Schema), maxSchemaBytes>>20)
	}
	c.Type, c.References = cmp.Or(c.Type, subjects.DefaultType), slices.Clone(c.References)
	c.Metadata, c.RuleSet = mergeMetadata(c.Metadata), mergeRuleSets(c.RuleSet)
	for i, ref := range c.References {
		if v, err := r.Version(ref.Target(n.Context), subjects.Live); err == nil {
			c.References[i].Version = v.Number // replace Latest with the actual number
		}
	}
	parsed, err := r.parse(n.Context, c)
	if err != nil {
		return candidate{}, Errorf(InvalidSchema, "Invalid schema: %v", err)
	}
	if c.Schema = parsed.Canonical(); normalize || r.settings(n).Normalize {
		slices.SortStableFunc(c.References, func(a, b subjects.Reference) int {
			return cmp.Or(cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Version, b.Version))
		})
		c.Schema, c.References = parsed.Normalized(), slices.Compact(c.References)
	}
	return candidate{c, parsed}, checkRuleSet(c.RuleSet)
}

// parse parses a schema together with its transitive references, which it resolves in the given context. Of two
// references with the same name, the first wins.
func (r Registry) parse(context string, c subjects.Content) (*schema.Schema, error) {
	var all []schema.Reference
	seen := map[string]bool{}
	var collect func(context string, refs []subjects.Reference) error
	collect = func(context string, refs []subjects.Reference) error {
		for _, ref := range refs {
			v := r.At(ref.Target(context))
			switch {
			case ref.Name == "":
				return fmt.Errorf("the reference to the subject %q has no name", ref.Subject)
			case v == nil:
				return fmt.Errorf("reference %q: the subject %q has no version %d", ref.Name, ref.Target(context).Name, ref.Version)
			case seen[ref.Name]:
				continue
			}
			seen[ref.Name] = true
			if err := collect(v.Context, v.References); err != nil {
				return err
			}
			all = append(all, schema.Reference{Name: ref.Name, Text: v.Schema})
		}
		return nil
	}
	if err := collect(context, c.References); err != nil {
		return nil, err
	}
	return schema.Parse(schema.Type(c.Type), c.Schema, all)
}

// Text returns the schema of a version in a format. Without a format it returns the stored text.
func (r Registry) Text(v *subjects.Version, format string) (text string, err error) {
	if format == "" {
		return v.Schema, nil
	}
	parsed, err := r.parse(v.Context, v.Content)
	if err == nil {
		text, err = parsed.Format(format)
	}
	if err != nil {
		return "", Errorf(InvalidSchema, "Schema %d can't be given in the format %q: %v", v.ID, format, err)
	}
	return text, nil
}

// forms returns the schema texts that match a version in a lookup. For Avro, one of them has the references inlined,
// because that is how Avro's serializers send a schema.
func (r Registry) forms(v *subjects.Version) []string {
	forms := []string{v.Schema}
	parsed, err := r.parse(v.Context, v.Content)
	if err != nil {
		return forms
	}
	forms = append(forms, parsed.Canonical())
	if schema.Type(v.Type) == schema.Avro && len(v.References) > 0 {
		if resolved, err := parsed.Format("resolved"); err == nil {
			forms = append(forms, resolved)
		}
	}
	return slices.Compact(forms)
}
