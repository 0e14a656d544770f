// SPDX-License-Identifier: Apache-2.0

package schemaclient

import (
	"context"
	"errors"
)

// A Registered schema is a version of a subject.
type Registered struct {
	*Doc
	Number int
	Prefix []byte // the schema id as it is written at the start of a record
}

func (v version) registered() Registered { return Registered{v.Doc, v.number, appendID(nil, v.id)} }

// IsMissing reports whether err means that the registry lacks a subject or a schema.
func IsMissing(err error) bool { return errors.Is(err, errNotFound) }

// Latest returns the newest schema of a subject.
func (c *Client) Latest(ctx context.Context, subject string) (Registered, error) {
	v, err := c.current.Load().version(ctx, subject, latest)
	return v.registered(), ofSubject(subject, err)
}

// Versions returns the schemas of a subject, the oldest first. A missing subject has none.
func (c *Client) Versions(ctx context.Context, subject string) (all []Registered, _ error) {
	versions, err := c.current.Load().versions(ctx, subject)
	for _, v := range versions {
		all = append(all, v.registered())
	}
	return all, ofSubject(subject, err)
}

// Register adds a schema to a subject, unless the subject already has it.
func (c *Client) Register(ctx context.Context, subject string, doc *Doc) (Registered, error) {
	s, err := c.current.Load().find(ctx, subject, doc, true, map[string]int{})
	return version{s.Version, s.ID, doc}.registered(), ofSubject(subject, err)
}
