// SPDX-License-Identifier: Apache-2.0

package schemaclient

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/google/uuid"
)

// A schemaID identifies the schema of a record, by number or by GUID.
type schemaID struct {
	number int64
	guid   uuid.UUID
}

const byGUID = -1 // the number of a schemaID that has a GUID

func (id schemaID) String() string {
	if id.number == byGUID {
		return "schema " + id.guid.String()
	}
	return fmt.Sprintf("schema id %d", id.number)
}

var errNoID = errors.New("the record names no schema: it has no schema header, and does not begin with a zero byte and an id")

// split returns the id at the start of src, and the rest.
func split(src []byte) (id schemaID, rest []byte, ok bool) {
	switch {
	case len(src) >= 5 && src[0] == 0 && src[1] < 0x80:
		return schemaID{number: int64(binary.BigEndian.Uint32(src[1:]))}, src[5:], true
	case len(src) >= 17 && src[0] == 1:
		return schemaID{byGUID, uuid.UUID(src[1:17])}, src[17:], true
	}
	return id, nil, false
}

// Framed reports whether src begins like a schema id. Plain JSON and Protobuf never do.
func Framed(src []byte) bool {
	_, _, ok := split(src)
	return ok
}

func appendID(dst []byte, id int) []byte {
	return binary.BigEndian.AppendUint32(append(dst, 0), uint32(id))
}

// StoredKey implements [schemabinding.Link].
func (m *member[T]) StoredKey(header, key []byte) []byte {
	_, payload, ok := split(slices.Concat(header, key))
	if !ok || m.KeyID() == 0 {
		return key
	}
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(m.KeyID())), payload...)
}
