// SPDX-License-Identifier: Apache-2.0

package api

import (
	"net/http"
	"slices"

	"github.com/millrace/millrace/internal/encoding/subjects"
	"github.com/millrace/millrace/registry/internal/policy"
)

// prefix returns the query parameter "subjectPrefix", or the given default if the parameter is missing. A prefix may
// have a wildcard for "any context". If the path starts with /contexts/{context}, the wildcard means that context.
func (c *call) prefix(otherwise string) subjects.Name {
	if c.query.Has("subjectPrefix") {
		otherwise = c.query.Get("subjectPrefix")
	}
	n := subjects.ParseName(otherwise, c.context)
	if c.scoped && n.Context == subjects.AnyContext {
		n.Context = c.context
	}
	return n
}

func listSubjects(c *call) (any, error) {
	filter, deletedOnly := c.filter(), c.deletedOnly()
	return page(c, c.Subjects(c.prefix(":*:")), func(n subjects.Name) (string, bool) {
		return n.String(), c.Has(n, filter) && !(deletedOnly && c.Has(n, subjects.Live))
	}), nil
}

func listVersions(c *call) (any, error) {
	n, filter, negative := c.subject(), c.filter(), c.flag("deletedAsNegative")
	if negative {
		filter = subjects.All
	}
	if !c.Has(n, filter) && !c.Has(n, subjects.Live) {
		return nil, policy.NoSubject(n)
	}
	return page(c, c.Versions(n), func(v *subjects.Version) (int32, bool) {
		if negative && v.Deleted {
			return -v.Number, true
		}
		return v.Number, filter(v)
	}), nil
}

func byNumber(c *call) (*subjects.Version, error) {
	p := c.place()
	p.Name = c.Locate(p.Name)
	return c.Version(p, c.filter())
}

func byMetadata(c *call) (*subjects.Version, error) {
	n, filter, keys, values := c.subject(), c.filter(), c.query["key"], c.query["value"]
	if len(keys) != len(values) {
		return nil, policy.Errorf(http.StatusBadRequest, "The request has %d keys and %d values", len(keys), len(values))
	}
	if !c.Has(n, filter) {
		return nil, policy.NoSubject(n)
	}
	for v := range c.Newest(n) {
		if filter(v) && slices.EqualFunc(keys, values, func(key, value string) bool { return v.Metadata.Property(key) == value }) {
			return v, nil
		}
	}
	return nil, policy.Errorf(policy.SchemaNotFound, "Schema not found")
}

func referencedBy(c *call) (any, error) {
	p, filter := c.place(), subjects.All
	if p.Number == policy.Latest {
		filter = subjects.Live
	}
	v, err := c.Version(p, filter)
	if err != nil {
		return nil, err
	}
	return page(c, slices.Values(c.ReferencedBy(v.Place, c.filter())), func(id int32) (int32, bool) { return id, true }), nil
}

// registration decodes the body of a request that contains a schema.
func (c *call) registration() policy.Registration {
	var body struct {
		policy.Registration
		SchemaTagsToAdd, SchemaTagsToRemove []any
		PropagateSchemaTags                 bool
	}
	body.ID = -1
	if c.decode(&body); len(body.SchemaTagsToAdd)+len(body.SchemaTagsToRemove) > 0 || body.PropagateSchemaTags {
		c.reject(policy.NotPermitted, "This registry does not edit the tags in a schema: send the schema with its tags")
	}
	return body.Registration
}

func register(c *call) (any, error) {
	v, err := c.Register(c.subject(), c.registration(), c.flag("normalize"))
	if err != nil {
		return nil, err
	}
	c.facts = []any{"version", v.Number, "id", v.ID, "type", v.Type}
	return c.show(v)
}

func lookup(c *call) (any, error) {
	v, err := c.Lookup(c.Locate(c.subject()), c.registration().Content, c.flag("normalize"), c.filter())
	if err != nil {
		return nil, err
	}
	return c.show(v)
}

func checkCompatibility(c *call) (any, error) {
	conflicts, err := c.Check(c.place(), c.registration().Content, c.flag("normalize"))
	answer := map[string]any{"is_compatible": len(conflicts) == 0}
	if c.flag("verbose") {
		answer["messages"] = append([]string{}, conflicts...)
	}
	return answer, err
}

func deleteSubject(c *call) (any, error) {
	c.facts = []any{"permanent", c.flag("permanent")}
	return c.DeleteSubject(c.subject(), c.flag("permanent"))
}

func deleteVersion(c *call) (any, error) {
	number, err := c.DeleteVersion(c.place(), c.flag("permanent"))
	c.facts = []any{"version", number, "permanent", c.flag("permanent")}
	return number, err
}
