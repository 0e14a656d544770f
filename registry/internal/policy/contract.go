// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/encoding/subjects"
)

// versionProperty is the metadata property in which a schema version may repeat its own version number.
const versionProperty = "confluent:version"

// inherit returns c with the metadata and rules that it inherits from the config and from the previous version. The
// previous version, before, may be nil.
func inherit(c subjects.Content, before *subjects.Version, s settings) subjects.Content {
	if before != nil {
		c.Metadata, c.RuleSet = cmp.Or(c.Metadata, before.Metadata), cmp.Or(c.RuleSet, before.RuleSet)
	}
	c.Metadata = mergeMetadata(s.DefaultMetadata, c.Metadata, s.OverrideMetadata)
	c.RuleSet = mergeRuleSets(s.DefaultRuleSet, c.RuleSet, s.OverrideRuleSet)
	return c
}

func withVersion(m *subjects.Metadata, number int32) *subjects.Metadata {
	return mergeMetadata(m, &subjects.Metadata{Properties: map[string]string{versionProperty: strconv.Itoa(int(number))}})
}

// sameContract reports whether c and v have the same metadata and rules, which Confluent calls a data contract. The
// versionProperty may be missing from either of them.
func sameContract(c subjects.Content, v *subjects.Version) bool {
	implied, empty := withVersion(nil, v.Number), new(subjects.RuleSet)
	stored := mergeMetadata(implied, v.Metadata)
	implied.Properties[versionProperty] = stored.Property(versionProperty)
	return sameJSON(mergeMetadata(implied, c.Metadata), stored) && sameJSON(mergeRuleSets(empty, c.RuleSet), mergeRuleSets(empty, v.RuleSet))
}

func sameJSON(a, b any) bool { return bytes.Equal(subjects.Encode(a), subjects.Encode(b)) }

func sortedSet(parts ...[]string) []string {
	all := append([]string{}, slices.Concat(parts...)...)
	slices.Sort(all)
	return slices.Compact(all)
}

// mergeMetadata merges the given metadata into a new value. Later arguments override earlier ones. It returns nil if
// all arguments are nil.
func mergeMetadata(layers ...*subjects.Metadata) *subjects.Metadata {
	if cmp.Or(layers...) == nil {
		return nil
	}
	merged := &subjects.Metadata{Tags: map[string][]string{}, Properties: map[string]string{}}
	for _, m := range layers {
		if m == nil {
			continue
		}
		for path, tags := range m.Tags {
			merged.Tags[path] = sortedSet(tags)
		}
		maps.Copy(merged.Properties, m.Properties)
		merged.Sensitive = sortedSet(merged.Sensitive, m.Sensitive)
	}
	return merged
}

// mergeRuleSets merges the given rule sets into a new one. Later arguments override earlier ones. It returns nil if all
// arguments are nil.
func mergeRuleSets(layers ...*subjects.RuleSet) *subjects.RuleSet {
	if cmp.Or(layers...) == nil {
		return nil
	}
	var all subjects.RuleSet
	for _, s := range layers {
		if s != nil {
			all.Migration, all.Domain, all.Encoding = mergeRules(all.Migration, s.Migration), mergeRules(all.Domain, s.Domain), mergeRules(all.Encoding, s.Encoding)
			all.EnableAt = cmp.Or(s.EnableAt, all.EnableAt)
		}
	}
	return &all
}

// mergeRules appends each element of newer to the first slice, with its defaults filled in, and removes any older rule
// of the same name. It modifies the first slice in place.
func mergeRules(rules, newer []subjects.Rule) []subjects.Rule {
	replaced := map[string]bool{}
	for _, r := range newer {
		replaced[r.Name] = true
	}
	rules = slices.DeleteFunc(rules, func(r subjects.Rule) bool { return replaced[r.Name] })
	for _, r := range newer {
		r.Kind, r.Mode, r.Tags = cmp.Or(r.Kind, "TRANSFORM"), cmp.Or(r.Mode, "WRITEREAD"), sortedSet(r.Tags)
		rules = append(rules, r)
	}
	return rules
}

func checkRuleSet(s *subjects.RuleSet) error {
	if s = mergeRuleSets(s); s == nil {
		return nil
	}
	names := map[string]bool{}
	for i, r := range slices.Concat(s.Migration, s.Domain, s.Encoding) {
		modes := []string{"WRITE", "READ", "WRITEREAD"}
		if i < len(s.Migration) {
			modes = []string{"UPGRADE", "DOWNGRADE", "UPDOWN"}
		}
		switch {
		case r.Name == "" || names[r.Name] || r.Type == "":
			return Errorf(InvalidRuleSet, "The rule %q needs a name of its own and a type", r.Name)
		case r.Kind != "TRANSFORM" && r.Kind != "CONDITION":
			return Errorf(InvalidRuleSet, "The kind %q of the rule %q is neither TRANSFORM nor CONDITION", r.Kind, r.Name)
		case !slices.Contains(modes, r.Mode):
			return Errorf(InvalidRuleSet, "The mode %q of the rule %q is not one of %s", r.Mode, r.Name, strings.Join(modes, ", "))
		}
		names[r.Name] = true
	}
	return nil
}
