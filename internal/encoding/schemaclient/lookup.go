// SPDX-License-Identifier: Apache-2.0

package schemaclient

import (
	"context"
	"errors"
)

// An ID identifies the schema of a record, for a reader that keeps its own cache of schemas. IDs are comparable.
type ID struct{ id schemaID }

// Split returns the ID at the start of src, and the payload that follows. ok is false if src does not begin like an ID.
func Split(src []byte) (_ ID, payload []byte, ok bool) {
	id, payload, ok := split(src)
	return ID{id}, payload, ok
}

// Number returns the ID as a number. ok is false if the ID is a GUID.
func (id ID) Number() (_ int32, ok bool) { return int32(id.id.number), id.id.number != byGUID }

// GUID returns the ID as a GUID, which is all zeros if the ID is a number.
func (id ID) GUID() string { return id.id.guid.String() }

func (id ID) String() string { return id.id.String() }

// Lookup fetches a schema with its references, or returns nil if the registry lacks it. The subject selects the schema
// context, as in [Origin]. A failure does not count as a failure of the applications that use c.
func (c *Client) Lookup(ctx context.Context, id ID, subject string) (*Doc, error) {
	doc, err := c.current.Load().byID(ctx, id.id, subject)
	if errors.Is(err, errNotFound) {
		return nil, nil
	}
	return doc, err
}
