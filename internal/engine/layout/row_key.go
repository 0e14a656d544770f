// SPDX-License-Identifier: Apache-2.0

package layout

import (
	"bytes"
	"encoding/binary"

	"github.com/millrace/millrace/internal/plan"
)

// A RowKey returns the key of the record that has made a row of a changelog; false: it is no such row.
type RowKey func(*plan.Raw) ([]byte, bool)

// The lengths of what follows the key in rows of windows and sessions.
const (
	WindowEnd  = 8 + 4
	SessionEnd = 8 + 8
)

// RowKeys has the formats whose rows have that key in their own. docs/reference/store.md describes them.
var RowKeys = map[plan.RowFormat]RowKey{
	plan.KeyValueRows:     margins{}.key,
	plan.WindowRows:       margins{0, WindowEnd}.key,
	plan.SessionRows:      margins{0, SessionEnd}.key,
	plan.ListRows:         listKey,
	plan.HeldRows:         byFirstByte{{1, 0}, {9, 0}}.key,
	plan.CountRows:        byFirstByte{{9, 0}, {1, 0}, {1, 8}}.key,
	plan.ExpiryRows:       byFirstByte{{9, 0}, {1, 0}}.key,
	plan.PatternRows:      byFirstByte{{9, 0}, {17, 0}, {1, 0}}.key,
	plan.UnmatchedRows:    margins{9, 0}.key,
	plan.ThrottleRows:     margins{0, WindowEnd}.key,
	plan.DuplicateRows:    duplicateKey,
	plan.SubscriptionRows: foreignKey,
}

// margins are the numbers of bytes before and behind the key of the record, in that of a row.
type margins struct{ before, behind int }

func (m margins) key(r *plan.Raw) ([]byte, bool) {
	if len(r.Key) < m.before+m.behind {
		return nil, false
	}
	return r.Key[m.before : len(r.Key)-m.behind], true
}

// byFirstByte has the margins of each kind of row.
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

// front returns as many bytes of b as the uint32 in length says.
func front(b, length []byte) ([]byte, bool) {
	n := binary.BigEndian.Uint32(length)
	if uint64(n) > uint64(len(b)) {
		return nil, false
	}
	return b[:n], true
}
