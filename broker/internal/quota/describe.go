// SPDX-License-Identifier: Apache-2.0

package quota

import (
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/meta"
)

// A filter holds the components of a request, by entity type.
type filter map[string]kmsg.DescribeClientQuotasRequestComponent

// Describe returns the quotas of the entities that a request matches (KIP-546).
func Describe(quotas meta.Table[meta.Quota], req *kmsg.DescribeClientQuotasRequest) ([]kmsg.DescribeClientQuotasResponseEntry, error) {
	f, err := newFilter(req.Components)
	if err != nil {
		return nil, err
	}
	entries := []kmsg.DescribeClientQuotasResponseEntry{}
	for q := range quotas.All() {
		if f.matches(q.Entity, req.Strict) {
			entries = append(entries, described(q))
		}
	}
	return entries, nil
}

func newFilter(components []kmsg.DescribeClientQuotasRequestComponent) (filter, error) {
	f := make(filter)
	for _, c := range components {
		switch _, twice := f[c.EntityType]; {
		case c.EntityType == "":
			return nil, invalid("an entity type is empty")
		case twice:
			return nil, invalid("the filter has more than one %s", c.EntityType)
		case !slices.Contains(entityTypes, c.EntityType):
			return nil, fmt.Errorf("unknown entity type %.100q: %w", c.EntityType, kerr.UnsupportedVersion)
		case c.MatchType < kmsg.QuotasMatchTypeExact || c.MatchType > kmsg.QuotasMatchTypeAny:
			return nil, invalid("unknown match type %d", c.MatchType)
		case (c.MatchType == kmsg.QuotasMatchTypeExact) != (c.Match != nil):
			return nil, invalid("an exact match needs a name, and other matches take none")
		}
		f[c.EntityType] = c
	}
	if _, ip := f["ip"]; ip && len(f) > 1 {
		return nil, invalid("a filter with an ip can have no user or client-id")
	}
	return f, nil
}

// matches reports whether the entity e has all parts that the filter names. If strict is set, e must have no other
// part.
func (f filter) matches(e meta.Entity, strict bool) bool {
	for i, p := range partsOf(&e) {
		ok := matchOf(*p) != absent
		switch c, asked := f[entityTypes[i]]; {
		case !asked:
			ok = !ok || !strict
		case c.MatchType == kmsg.QuotasMatchTypeExact:
			ok = matchOf(*p) == byName && p.Name == *c.Match
		case c.MatchType == kmsg.QuotasMatchTypeDefault:
			ok = p.Default
		}
		if !ok {
			return false
		}
	}
	return true
}

func described(q meta.Quota) (entry kmsg.DescribeClientQuotasResponseEntry) {
	for i, p := range partsOf(&q.Entity) {
		part := kmsg.DescribeClientQuotasResponseEntryEntity{Type: entityTypes[i]}
		if !p.Default {
			part.Name = &p.Name
		}
		if matchOf(*p) != absent {
			entry.Entity = append(entry.Entity, part)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(q.Values)) {
		entry.Values = append(entry.Values, kmsg.DescribeClientQuotasResponseEntryValue{Key: name, Value: q.Values[name]})
	}
	return entry
}
