// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"iter"
	"slices"
	"strconv"

	"github.com/google/uuid"

	"github.com/millrace/millrace/internal/encoding/subjects"
	"github.com/millrace/millrace/registry/internal/policy"
)

// A shown is the JSON form of a schema version in responses.
type shown struct {
	Subject string `json:"subject,omitempty"`
	Version int32  `json:"version,omitempty"`
	ID      *int32 `json:"id,omitempty"`
	GUID    string `json:"guid"`
	subjects.Content
	Time    int64    `json:"ts,omitempty"`
	Deleted bool     `json:"deleted,omitempty"`
	MaxID   int32    `json:"maxId,omitempty"`
	Aliases []string `json:"aliases,omitempty"`
}

func (c *call) show(v *subjects.Version) (s shown, err error) {
	s = shown{Subject: v.Name.String(), Version: v.Number, ID: &v.ID, GUID: v.GUID, Content: v.Content, Time: v.Time, Deleted: v.Deleted}
	if c.query.Get("findTags") != "" {
		c.reject(policy.NotPermitted, "This registry does not search the tags in a schema")
	}
	if c.flag("fetchMaxId") {
		s.MaxID = c.HighestID(v.Context)
	}
	if cmp.Or(c.query.Get("referenceFormat"), c.query.Get("reference_format")) == "qualified" {
		s.qualifyReferences(v.Context)
	}
	s.Schema, err = c.Text(v, c.query.Get("format"))
	return s, err
}

func (s *shown) qualifyReferences(context string) {
	s.References = slices.Clone(s.References)
	for i, r := range s.References {
		if target := r.Target(context); target.Context != subjects.DefaultContext {
			s.References[i].Subject = target.Name.String()
		}
	}
}

// A finder returns the version that a request names.
type finder func(*call) (*subjects.Version, error)

func whole(find finder) func(*call) (any, error) {
	return func(c *call) (any, error) {
		v, err := find(c)
		if err != nil {
			return nil, err
		}
		return c.show(v)
	}
}

func onlyText(find finder) func(*call) (any, error) {
	return func(c *call) (any, error) {
		v, err := find(c)
		if err != nil {
			return nil, err
		}
		s, err := c.show(v)
		return text(s.Schema), err
	}
}

func byID(c *call) (*subjects.Version, error) {
	id, err := strconv.ParseInt(c.path["{id}"], 10, 32)
	if err != nil {
		return nil, policy.Errorf(policy.SchemaNotFound, "Schema %q not found: an id is a number of 32 bits", c.path["{id}"])
	}
	return c.ByID(c.Unalias(subjects.ParseName(c.query.Get("subject"), c.context)), int32(id))
}

func subjectOf(v *subjects.Version) any { return v.Name.String() }

func placeOf(v *subjects.Version) any {
	return struct {
		Subject string `json:"subject"`
		Version int32  `json:"version"`
	}{v.Name.String(), v.Number}
}

func idOf(v *subjects.Version) any {
	return struct {
		Context string `json:"context"`
		ID      int32  `json:"id"`
	}{v.Context, v.ID}
}

// distinct applies the function part to each version that passes the filter. It returns the requested page of the
// results, without duplicates.
func (c *call) distinct(versions iter.Seq[*subjects.Version], filter subjects.Filter, part func(*subjects.Version) any) []any {
	seen := map[any]bool{}
	return page(c, versions, func(v *subjects.Version) (any, bool) {
		p := part(v)
		if seen[p] || !filter(v) {
			return nil, false
		}
		seen[p] = true
		return p, true
	})
}

func usesOfID(part func(*subjects.Version) any) func(*call) (any, error) {
	return func(c *call) (any, error) {
		v, err := byID(c)
		if err != nil {
			return nil, err
		}
		return c.distinct(c.WithID(subjects.Name{Context: v.Context}, v.ID), c.filter(), part), nil
	}
}

func byGUID(c *call) (*subjects.Version, error) {
	if guid, err := uuid.Parse(c.path["{guid}"]); err == nil {
		for _, n := range []subjects.Name{{Context: c.context}, {}} {
			if v := subjects.First(c.WithGUID(n, guid.String()), subjects.All); v != nil {
				return v, nil
			}
		}
	}
	return nil, policy.Errorf(policy.SchemaNotFound, "Schema %q not found", c.path["{guid}"])
}

// schemaOfGUID responds with the schema that has a GUID. It omits the subject and the id, because the same schema can
// have different ones in different contexts.
func schemaOfGUID(c *call) (any, error) {
	v, err := byGUID(c)
	if err != nil {
		return nil, err
	}
	s, err := c.show(v)
	s.qualifyReferences(v.Context)
	return shown{GUID: s.GUID, Content: s.Content}, err
}

func idsOfGUID(c *call) (any, error) {
	v, err := byGUID(c)
	if err != nil {
		return nil, err
	}
	return c.distinct(c.WithGUID(subjects.Name{}, v.GUID), subjects.All, idOf), nil
}

func listSchemas(c *call) (any, error) {
	ruleType, aliases := c.query.Get("ruleType"), c.aliases()
	list := []shown{}
	for _, v := range page(c, c.listed, func(v *subjects.Version) (*subjects.Version, bool) {
		return v, ruleType == "" || hasRule(v.RuleSet, ruleType)
	}) {
		s, err := c.show(v)
		if err != nil {
			return nil, err
		}
		s.Aliases = slices.Sorted(slices.Values(aliases[v.Name]))
		list = append(list, s)
	}
	return list, nil
}

// listed yields the versions that the query parameters "subjectPrefix", "deleted" and "latestOnly" select.
func (c *call) listed(yield func(*subjects.Version) bool) {
	filter, latestOnly, versions := c.filter(), c.flag("latestOnly"), c.Versions
	if latestOnly {
		versions = c.Newest
	}
	for n := range c.Subjects(c.prefix("")) {
		for v := range versions(n) {
			if !filter(v) {
				continue
			}
			if !yield(v) {
				return
			}
			if latestOnly {
				break
			}
		}
	}
}

// aliases returns the aliases of each subject, if the request asks for them.
func (c *call) aliases() map[subjects.Name][]string {
	if !c.flag("aliases") {
		return nil
	}
	all := map[subjects.Name][]string{}
	for n := range c.Configured() {
		if target := c.Unalias(n); target != n {
			all[target] = append(all[target], n.String())
		}
	}
	return all
}

func hasRule(s *subjects.RuleSet, ruleType string) bool {
	return s != nil && slices.ContainsFunc(slices.Concat(s.Migration, s.Domain, s.Encoding), func(r subjects.Rule) bool { return r.Type == ruleType })
}
