// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/encoding/subjects"
)

// Latest is a version number that stands for a subject's highest version.
const Latest = -1

// A Registry evaluates one request. Its Change gives access to the registry's state, and collects the records that the
// request writes.
type Registry struct {
	*subjects.Change
	Level string // the compatibility level that applies if no config sets one
}

// Has reports whether a subject has a version that passes a filter.
func (r Registry) Has(n subjects.Name, filter subjects.Filter) bool {
	return subjects.First(r.Newest(n), filter) != nil
}

// Version returns the version at p, if it passes the filter. p.Number may be Latest.
func (r Registry) Version(p subjects.Place, filter subjects.Filter) (*subjects.Version, error) {
	v := r.At(p)
	if p.Number == Latest {
		v = subjects.First(r.Newest(p.Name), filter)
	}
	switch {
	case v != nil && filter(v):
		return v, nil
	case r.Has(p.Name, filter):
		return nil, NoVersion(p.Number)
	}
	return nil, NoSubject(p.Name)
}

// ByID returns a version whose schema has the given id. Ids are unique only within a context, which is a namespace of
// subjects. ByID prefers the subject named in hint. If hint is in the default context, ByID looks for that subject in
// all contexts, because deserializers know the subject of a record but not its context.
func (r Registry) ByID(hint subjects.Name, id int32) (*subjects.Version, error) {
	for _, n := range append(r.namesakes(hint), subjects.Name{Context: hint.Context}) {
		if v := subjects.First(r.WithID(n, id), subjects.All); v != nil {
			return v, nil
		}
	}
	return nil, Errorf(SchemaNotFound, "Schema %d not found", id)
}

// Locate normally returns n. But if n is in the default context and does not exist there, Locate returns a subject of
// the same name in another context, if there is one.
func (r Registry) Locate(n subjects.Name) subjects.Name {
	for _, other := range r.namesakes(n) {
		if r.Has(other, subjects.All) {
			return other
		}
	}
	return n
}

func (r Registry) namesakes(n subjects.Name) []subjects.Name {
	if n.Context != subjects.AnyContext && (n.Context != subjects.DefaultContext || n.Subject == "") {
		return []subjects.Name{n}
	}
	var all []subjects.Name
	for _, context := range r.Contexts() {
		all = append(all, subjects.Name{Context: context, Subject: n.Subject})
	}
	return all
}

// Unalias returns the subject that n is an alias of. If n is not an alias, it returns n.
func (r Registry) Unalias(n subjects.Name) subjects.Name {
	if own, _ := settingsOf(r.Config(n)); own.Alias != "" && n.Subject != "" {
		return subjects.ParseName(own.Alias, n.Context)
	}
	return n
}

// ReferencedBy returns the sorted schema ids of the versions that refer to the version at p and pass the filter.
func (r Registry) ReferencedBy(p subjects.Place, filter subjects.Filter) []int32 {
	var ids []int32
	for v := range r.Referrers(p) {
		if filter(v) {
			ids = append(ids, v.ID)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

const maxNameBytes = 2048

// checkName rejects a subject or context name that can't be stored in the topic.
func checkName(n subjects.Name) error {
	switch text := n.String(); {
	case len(text) > maxNameBytes:
		return Errorf(InvalidSubject, "The subject's name has %d bytes, and the limit is %d", len(text), maxNameBytes)
	case !utf8.ValidString(text) || strings.ContainsFunc(text, unicode.IsControl):
		return Errorf(InvalidSubject, "The subject %q has a control character or is not UTF-8", text)
	case subjects.ParseName(text, subjects.DefaultContext) != n:
		return Errorf(InvalidSubject, "The subject %q in the context %q has an extra colon", n.Subject, n.Context)
	case n.Context == subjects.AnyContext, n.Context == subjects.GlobalContext && n.Subject != "", n.Subject == "__GLOBAL", n.Subject == "__EMPTY":
		return Errorf(InvalidSubject, "The name %q is reserved", text)
	}
	return nil
}
