// SPDX-License-Identifier: Apache-2.0

package table

import (
	"encoding/binary"
	"fmt"

	"github.com/millrace/millrace/internal/dsl/rowcodec"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
)

// The rows of a store of Suppress, in their order:
//
//	row:  0 | key                -> 1 | time, timestamp: varints | headers | old | now
//	time: 1 | time 8 bytes | key -> 0
//
// headers are their number, and of each the lengths and bytes of its key and value; old
// and now are their length plus 2 and their bytes, or 0 for none, 1 for the null of their
// type; numbers are varints. Only a buffer whose index has outgrown its memory has time rows
// (suppress_spilled.go). Any of them may be missing, or lack its row, when a task starts.

// A bufferedKey is the key of a row.
type bufferedKey[K any] struct {
	timed bool
	at    int64 // if timed
	key   K
	bare  bool   // a bound of a scan: there is no key
	row   []byte // if not nil, it replaces key: the encoded place of the key's row
}

// A bufferedChange is a row's value: the latest change of a row that is held back.
type bufferedChange[V any] struct {
	mark      bool  // of a time: there is nothing else
	at        int64 // when it came, or its window's end
	timestamp int64
	headers   []processor.Header
	old, now  opt.V[V]
}

// signBit turns the order of int64 into that of bytes.
const signBit = 1 << 63

func bufferedKeySerde[K any](keys serde.Serde[K]) serde.Serde[bufferedKey[K]] {
	return serde.Serde[bufferedKey[K]]{
		Name: keys.Name,
		Append: func(dst []byte, p bufferedKey[K]) ([]byte, error) {
			if p.timed {
				dst = binary.BigEndian.AppendUint64(append(dst, 1), uint64(p.at)^signBit)
			} else {
				dst = append(dst, 0)
			}
			if p.bare {
				return dst, nil
			}
			if p.row != nil {
				return append(dst, p.row[1:]...), nil
			}
			return keys.Append(dst, p.key)
		},
		Decode: func(src []byte) (p bufferedKey[K], err error) {
			switch {
			case len(src) > 0 && src[0] == 0:
				src = src[1:]
			case len(src) > 8 && src[0] == 1:
				p.timed, p.at, src = true, int64(binary.BigEndian.Uint64(src[1:])^signBit), src[9:]
			default:
				return p, fmt.Errorf("key of a suppressed row, %d bytes: %w", len(src), state.ErrDamaged)
			}
			p.key, err = keys.Decode(src)
			return p, err
		},
	}
}

func bufferedChangeSerde[V any](values serde.Serde[V]) serde.Serde[bufferedChange[V]] {
	return serde.Serde[bufferedChange[V]]{
		Name: fmt.Sprintf("suppress(%s)", values.Name),
		Append: func(dst []byte, h bufferedChange[V]) ([]byte, error) {
			if h.mark {
				return append(dst, 0), nil
			}
			dst = binary.AppendVarint(append(dst, 1), h.at)
			dst = binary.AppendVarint(dst, h.timestamp)
			dst, err := rowcodec.AppendValue(rowcodec.AppendHeaders(dst, h.headers), values, h.old)
			if err != nil {
				return dst, err
			}
			return rowcodec.AppendValue(dst, values, h.now)
		},
		Decode: func(src []byte) (h bufferedChange[V], err error) {
			if len(src) == 1 && src[0] == 0 {
				return bufferedChange[V]{mark: true}, nil
			}
			if len(src) == 0 || src[0] != 1 {
				return h, errBufferedChange
			}
			c := rowcodec.Reader{Rest: src[1:], Damaged: errBufferedChange}
			h.at, h.timestamp = c.Varint(), c.Varint()
			h.headers = c.Headers()
			if h.old, err = rowcodec.Value(&c, values); err == nil {
				h.now, err = rowcodec.Value(&c, values)
			}
			switch {
			case c.Err != nil:
				return bufferedChange[V]{}, c.Err
			case err == nil && len(c.Rest) > 0:
				err = errBufferedChange
			}
			return h, err
		},
	}
}

var errBufferedChange = fmt.Errorf("suppressed row: %w", state.ErrDamaged)
