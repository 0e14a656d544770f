// SPDX-License-Identifier: Apache-2.0

package schemaclient

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/sr"
)

// ReadOnly implements schemabinding.Registry.
func (c *Client) ReadOnly() (func(), error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.users) > 0 || c.current.Load() != c.server {
		return nil, errors.New("the schema.Registry is in use in this process: give the trial one of its own")
	}
	c.current.Store(&backend{api: overlay{c.server.api, newMemory().api}, err: c.server.err, local: c.server.local})
	return func() { c.current.Store(c.server) }, nil
}

// An overlay reads the schemas of a server, and keeps the schemas that are registered through it in memory.
type overlay struct {
	api // the server
	own api
}

// overlayBase is added to the ids and versions of an overlay's own schemas, to keep them apart from the server's.
const overlayBase = 1 << 30

func raised(s sr.SubjectSchema, err error) (sr.SubjectSchema, error) {
	s.ID, s.Version = s.ID+overlayBase, s.Version+overlayBase
	return s, err
}

func missing(err error) bool { return errors.Is(classify(err), errNotFound) }

func (o overlay) RegisterSchema(ctx context.Context, subject string, s sr.Schema, id, version int) (int, error) {
	id, err := o.own.RegisterSchema(ctx, subject, s, id, version)
	return id + overlayBase, err
}

func (o overlay) LookupSchema(ctx context.Context, subject string, s sr.Schema) (sr.SubjectSchema, error) {
	if !slices.ContainsFunc(s.References, func(r sr.SchemaReference) bool { return r.Version > overlayBase }) {
		if found, err := o.api.LookupSchema(ctx, subject, s); !missing(err) {
			return found, err
		}
	}
	return raised(o.own.LookupSchema(ctx, subject, s))
}

func (o overlay) SchemaByID(ctx context.Context, id int) (sr.Schema, error) {
	if id > overlayBase {
		return o.own.SchemaByID(ctx, id-overlayBase)
	}
	return o.api.SchemaByID(ctx, id)
}

func (o overlay) SchemaByVersion(ctx context.Context, subject string, version int) (sr.SubjectSchema, error) {
	if version > overlayBase {
		return raised(o.own.SchemaByVersion(ctx, subject, version-overlayBase))
	}
	return o.api.SchemaByVersion(ctx, subject, version)
}

func (o overlay) SubjectVersions(ctx context.Context, subject string) ([]int, error) {
	versions, err := o.api.SubjectVersions(ctx, subject)
	if err != nil && !missing(err) {
		return nil, err
	}
	own, err := o.own.SubjectVersions(ctx, subject)
	for _, v := range own {
		versions = append(versions, v+overlayBase)
	}
	return versions, err
}
