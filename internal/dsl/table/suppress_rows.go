// SPDX-License-Identifier: Apache-2.0

package table

import (
	"encoding/binary"
	"fmt"

	"github.com/millrace/millrace/internal/dsl/rowcodec"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
)

// The entries of a Suppress store, in key order, as store key -> value:
//
//	row:  0 | key                -> 1 | time, timestamp: varints | headers | old | now
//	time: 1 | time 8 bytes | key -> 0
//
// The field headers holds the number of headers, and then the length and bytes of each key and value. The fields old
// and now each hold a value's length plus 2 and its bytes, or 0 for no value, or 1 for a null. Numbers are varints.
//
// Entries of the second kind, time rows, order the rows by time if the index does not fit into memory
// (suppress_spilled.go). When a task starts, a row may lack its time row, and vice versa.

// A bufferedKey is the store key of a row or a time row.
type bufferedKey[K any] struct {
	timed bool
	at    int64 // if timed
	key   K
	bare  bool   // a scan bound without a key
	row   []byte // if not nil, the row's encoded store key, which is used in place of the field key
}

// A bufferedChange is the value of a row: the latest change that is held back.
type bufferedChange[V any] struct {
	mark      bool  // the value of a time row; all other fields are zero
	at        int64 // the time of the first change, or the window's end
	timestamp int64
	headers   []processor.Header
	old, now  opt.V[V]
}

// signBit is flipped so that int64 values sort like their big-endian bytes.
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
				return p, fmt.Errorf("key of a suppressed row, %d bytes: %w", len(src), statestore.ErrDamaged)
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

var errBufferedChange = fmt.Errorf("suppressed row: %w", statestore.ErrDamaged)
