// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"encoding/binary"
	"errors"

	"github.com/jackc/pglogrepl"
)

// A rowChange is an Insert, Update or Delete message of pgoutput. This package parses these messages itself, because
// the parser of pglogrepl allocates twice per value.
type rowChange struct {
	relation      uint32
	old           byte // the kind of the old row: 'K' for only the replica identity, 'O' for all columns, 0 for none
	hasAfter      bool
	before, after []field
}

// A field is a column's value. Its text aliases the message.
type field struct {
	text      []byte // nil is NULL
	unchanged bool   // the value is stored out of line (TOAST), and the log lacks it
}

var errMalformed = errors.New("the server has sent a malformed change")

// parse reads a message, given without its first byte. The layout is:
//
//	relation uint32 | optional old row: 'K' or 'O', tuple | optional new row: 'N', tuple
func (m *rowChange) parse(data []byte) (err error) {
	if len(data) < 5 {
		return errMalformed
	}
	*m = rowChange{relation: binary.BigEndian.Uint32(data), before: m.before[:0], after: m.after[:0]}
	if data = data[4:]; data[0] == pglogrepl.UpdateMessageTupleTypeKey || data[0] == pglogrepl.UpdateMessageTupleTypeOld {
		m.old = data[0]
		if m.before, data, err = appendTuple(m.before, data[1:]); err != nil {
			return err
		}
	}
	if m.hasAfter = len(data) > 0 && data[0] == pglogrepl.UpdateMessageTupleTypeNew; m.hasAfter {
		if m.after, data, err = appendTuple(m.after, data[1:]); err != nil {
			return err
		}
	}
	if len(data) > 0 {
		return errMalformed
	}
	return nil
}

// appendTuple appends the fields of the tuple that data begins with. The layout of a tuple is:
//
//	count uint16 | for each field: 'n' (null), or 'u' (unchanged), or 't' followed by length uint32 and text
func appendTuple(dst []field, data []byte) (_ []field, rest []byte, err error) {
	if len(data) < 2 {
		return nil, nil, errMalformed
	}
	count, data := binary.BigEndian.Uint16(data), data[2:]
	for range count {
		switch {
		case len(data) > 0 && (data[0] == pglogrepl.TupleDataTypeNull || data[0] == pglogrepl.TupleDataTypeToast):
			dst, data = append(dst, field{unchanged: data[0] == pglogrepl.TupleDataTypeToast}), data[1:]
		case len(data) >= 5 && data[0] == pglogrepl.TupleDataTypeText && int64(binary.BigEndian.Uint32(data[1:])) <= int64(len(data)-5):
			end := 5 + int(binary.BigEndian.Uint32(data[1:]))
			dst, data = append(dst, field{text: data[5:end]}), data[end:]
		default:
			return nil, nil, errMalformed
		}
	}
	return dst, data, nil
}
