// SPDX-License-Identifier: Apache-2.0

package layout

import (
	"bytes"
	"encoding/binary"

	"github.com/millrace/millrace/internal/plan"
)

// A RowKey extracts from a changelog record the key of the input record that created the row. It returns false if the
// changelog record is not such a row.
type RowKey func(*plan.Raw) ([]byte, bool)

// The number of bytes that follow the record key in the row key of a window and of a session.
const (
	WindowEnd  = 8 + 4
	SessionEnd = 8 + 8
)

// RowKeys has a RowKey for each format whose row keys contain the record key. Each pair of numbers is a value of type
// margins. docs/reference/store.md describes the formats.
var RowKeys = map[plan.RowFormat]RowKey{
	plan.KeyValueRows:     margins{}.key,
	plan.WindowRows:       margins{0, WindowEnd}.key,
	plan.SliceRows:        margins{0, WindowEnd}.key,
	plan.SessionRows:      margins{0, SessionEnd}.key,
	plan.ListRows:         listKey,
	plan.HeldRows:         byFirstByte{{1, 0}, {9, 0}}.key,
	plan.CountRows:        byFirstByte{{9, 0}, {1, 0}, {1, 8}}.key,
	plan.ExpiryRows:       byFirstByte{{9, 0}, {1, 0}}.key,
	plan.PatternRows:      byFirstByte{{9, 0}, {17, 0}, {1, 0}}.key,
	plan.TimerRows:        timerKey,
	plan.UnmatchedRows:    margins{9, 0}.key,
	plan.ThrottleRows:     margins{0, WindowEnd}.key,
	plan.DuplicateRows:    duplicateKey,
	plan.SubscriptionRows: foreignKey,
}

// margins holds the number of bytes before and after the record key within a row key.
type margins struct{ before, after int }

func (m margins) key(r *plan.Raw) ([]byte, bool) {
	if len(r.Key) < m.before+m.after {
		return nil, false
	}
	return r.Key[m.before : len(r.Key)-m.after], true
}

// byFirstByte holds the margins for each kind of row, indexed by the first byte of the row key.
type byFirstByte []margins

func (kinds byFirstByte) key(r *plan.Raw) ([]byte, bool) {
	if len(r.Key) == 0 || int(r.Key[0]) >= len(kinds) {
		return nil, false
	}
	return kinds[r.Key[0]].key(r)
}

func listKey(r *plan.Raw) ([]byte, bool) {
	escaped, ok := margins{0, 2 + 8}.key(r)
	if bytes.IndexByte(escaped, 0) < 0 {
		return escaped, ok
	}
	return bytes.ReplaceAll(escaped, []byte{0, 0xff}, []byte{0}), ok
}

func timerKey(r *plan.Raw) ([]byte, bool) {
	id, _ := byFirstByte{{9, 0}, {1, 0}}.key(r)
	_, key, ok := bytes.Cut(id, []byte{0}) // the timer's name comes first
	return key, ok
}

func duplicateKey(r *plan.Raw) ([]byte, bool) {
	withID, ok := margins{0, 4 + WindowEnd}.key(r)
	if !ok {
		return nil, false
	}
	return front(withID, r.Key[len(withID):])
}

func foreignKey(r *plan.Raw) ([]byte, bool) {
	if len(r.Key) < 4 {
		return nil, false
	}
	return front(r.Key[4:], r.Key)
}

// front returns the first n bytes of b, where n is the uint32 at the start of the second argument.
func front(b, length []byte) ([]byte, bool) {
	n := binary.BigEndian.Uint32(length)
	if uint64(n) > uint64(len(b)) {
		return nil, false
	}
	return b[:n], true
}
