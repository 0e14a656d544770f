// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/encoding/subjects"
)

// A Registration is a request to register a schema.
type Registration struct {
	subjects.Content
	// ID is the schema id to use. If it is negative, the registry chooses the id.
	ID int32 `json:"id"`
	// Number is the version number to use. If it is 0, the registry chooses the number. If it is Latest, the schema
	// must become the latest version, even if an older version has the same schema.
	Number int32 `json:"version"`
}

// Lookup returns the newest version of a subject that has the given schema and passes a filter.
func (r Registry) Lookup(n subjects.Name, content subjects.Content, normalize bool, filter subjects.Filter) (*subjects.Version, error) {
	if !r.Has(n, filter) {
		return nil, NoSubject(n)
	}
	c, err := r.prepare(n, content, normalize)
	if err != nil {
		return nil, err
	}
	if v := cmp.Or(r.find(n, c.Content, filter), r.find(n, r.inherited(n, c.Content), filter)); v != nil {
		return v, nil
	}
	return nil, Errorf(SchemaNotFound, "Schema not found")
}

func (r Registry) find(n subjects.Name, c subjects.Content, filter subjects.Filter) *subjects.Version {
	sameTarget := func(a, b subjects.Reference) bool {
		return a.Name == b.Name && a.Target(n.Context) == b.Target(n.Context)
	}
	for _, v := range r.WithText(n, c.Schema, r.forms) {
		if filter(v) && v.Type == c.Type && (len(c.References) == 0 || slices.EqualFunc(c.References, v.References, sameTarget)) && sameContract(c, v) {
			return v
		}
	}
	return nil
}

// inherited returns c with the metadata and rules that it would inherit as a new version of subject n. The
// versionProperty is not inherited.
func (r Registry) inherited(n subjects.Name, c subjects.Content) subjects.Content {
	own := c.Metadata.Property(versionProperty)
	if c = inherit(c, subjects.First(r.Newest(n), subjects.Live), r.settings(n)); own == "" && c.Metadata != nil {
		delete(c.Metadata.Properties, versionProperty)
	}
	return c
}

// Register returns the version of a subject that has the given schema, and adds such a version if there is none. A
// request that has metadata or rules but no schema uses the schema of the latest version.
func (r Registry) Register(n subjects.Name, req Registration, normalize bool) (*subjects.Version, error) {
	if n.Subject == "" {
		return nil, Errorf(InvalidSubject, "The subject has no name")
	}
	if req.Number < Latest {
		return nil, Errorf(InvalidVersion, "The version %d is below -1", req.Number)
	}
	latest := subjects.First(r.Newest(n), subjects.Live)
	if req.Schema == "" && latest != nil && (req.Metadata != nil || req.RuleSet != nil) {
		req.Schema, req.Type, req.References = latest.Schema, latest.Type, latest.References
	}
	if req.ID == 0 && r.ModeFor(n) != importing { // a client sends 0 if its struct's ID is unset
		req.ID = -1
	}
	c, err := r.prepare(n, req.Content, normalize)
	if err != nil {
		return nil, err
	}
	if v := r.registered(n, req, c, latest); v != nil {
		return v, nil
	}
	if err := cmp.Or(checkName(n), r.checkWritable(n)); err != nil {
		return nil, err
	}
	switch imports := r.ModeFor(n) == importing; {
	case imports && req.ID < 0:
		return nil, Errorf(NotPermitted, "%s is in import mode, where a schema needs an id", describe(n))
	case imports:
		return r.importVersion(n, req, c)
	case req.ID >= 0:
		return nil, Errorf(NotPermitted, "%s is not in import mode, so a request can't set the schema's id", describe(n))
	}
	return r.newVersion(n, req, c, latest)
}

// registered returns an existing version that satisfies a request, or nil.
func (r Registry) registered(n subjects.Name, req Registration, c candidate, latest *subjects.Version) *subjects.Version {
	meets := func(v *subjects.Version) bool {
		return !v.Deleted && (req.ID < 0 || req.ID == v.ID) && (req.Number == 0 || req.Number == v.Number || req.Number == Latest && v == latest)
	}
	if req.ID >= 0 {
		return r.find(n, c.Content, meets)
	}
	return cmp.Or(r.find(n, inherit(c.Content, nil, r.settings(n)), meets), r.find(n, r.inherited(n, c.Content), meets))
}

func (r Registry) newVersion(n subjects.Name, req Registration, c candidate, latest *subjects.Version) (*subjects.Version, error) {
	p, s := r.nextPlace(n), r.settings(n)
	if req.Number > 0 && req.Number != p.Number {
		return nil, Errorf(InvalidSchema, "The next version of subject '%s' is %d, not %d", n, p.Number, req.Number)
	}
	for _, ref := range c.References {
		if r.At(ref.Target(n.Context)).Deleted {
			return nil, Errorf(InvalidSchema, "Invalid schema: reference %q: version %d of the subject %q is deleted", ref.Name, ref.Version, ref.Subject)
		}
	}
	if c.Content = inherit(c.Content, latest, s); req.Number != 0 || c.Metadata.Property(versionProperty) != "" {
		c.Metadata = withVersion(c.Metadata, p.Number)
	}
	if found := r.conflicts(c, s, r.Newest(n)); len(found) > 0 {
		return nil, Errorf(Incompatible, "The schema is incompatible with an earlier schema of subject '%s', whose level is %s: %s", n, s.Level, strings.Join(found, "; "))
	}
	same := func(v *subjects.Version) bool { return sameJSON(v.Content, c.Content) }
	if twin := subjects.First(r.WithGUID(subjects.Name{Context: n.Context}, c.Sum()), same); twin != nil {
		return r.add(p, twin.ID, c.Content)
	}
	return r.add(p, r.HighestID(n.Context)+1, c.Content)
}

func (r Registry) importVersion(n subjects.Name, req Registration, c candidate) (*subjects.Version, error) {
	p := r.nextPlace(n)
	if req.Number > 0 {
		p.Number = req.Number
	}
	if v := r.At(p); v != nil && v.ID != req.ID {
		return nil, Errorf(NotPermitted, "Version %d of subject '%s' exists with the id %d", v.Number, n, v.ID)
	}
	if owner := subjects.First(r.WithID(subjects.Name{Context: n.Context}, req.ID), subjects.All); owner != nil {
		if r.find(owner.Name, c.Content, func(v *subjects.Version) bool { return v == owner }) == nil {
			return nil, Errorf(NotPermitted, "The id %d belongs to another schema, version %d of subject '%s'", req.ID, owner.Number, owner.Name)
		}
		c.Content = owner.Content
	}
	return r.add(p, req.ID, c.Content)
}

func (r Registry) nextPlace(n subjects.Name) subjects.Place {
	if v := subjects.First(r.Newest(n), subjects.All); v != nil {
		return subjects.Place{Name: n, Number: v.Number + 1}
	}
	return subjects.Place{Name: n, Number: 1}
}

// add adds a version. It replaces older, soft-deleted versions of the subject that have the same id.
func (r Registry) add(p subjects.Place, id int32, c subjects.Content) (*subjects.Version, error) {
	if p.Number < 0 || id < 0 {
		return nil, Errorf(NotPermitted, "The next id or version for subject '%s' would be above %d", p.Name, math.MaxInt32)
	}
	v := subjects.Version{Place: p, Content: c, ID: id, GUID: c.Sum()}
	r.PutVersion(v)
	for old := range r.WithID(p.Name, id) {
		if old.Deleted && old.Number < p.Number && r.checkUnreferenced(subjects.All, old) == nil {
			r.RemoveVersion(old.Place)
		}
	}
	return &v, nil
}
