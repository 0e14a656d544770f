// SPDX-License-Identifier: Apache-2.0

package agg

import (
	"encoding/binary"
	"errors"
	"math"
	"sync"

	"github.com/millrace/millrace/serde"
)

// The first byte of a stored aggregate. docs/reference/store.md describes the formats.
const (
	formatItems     = 1
	formatRegisters = 2   // of an Estimate with many values
	formatSummary   = '{' // the JSON of an aggregate that was read from JSON
)

var (
	errDamaged = errors.New("the bytes are not a valid encoding of this aggregate")
	errSummary = errors.New("the JSON of this aggregate holds its result only, so an aggregation cannot continue from it: keep the default serde for the store")
)

// needWhole panics if an aggregate that is about to change was read from JSON, which has only its result.
func needWhole(isSummary bool) {
	if isSummary {
		panic(errSummary)
	}
}

// cutFormat returns the first byte of src and the rest. The byte is 0 if src is empty.
func cutFormat(src []byte) (format byte, rest []byte) {
	if len(src) == 0 {
		return 0, nil
	}
	return src[0], src[1:]
}

// readNumber reads a varint that is not negative.
func readNumber(src []byte) (number int64, rest []byte, err error) {
	v, n := binary.Uvarint(src)
	if n <= 0 || v > math.MaxInt64 {
		return 0, nil, errDamaged
	}
	return int64(v), src[n:], nil
}

// A scratch holds the bytes of one value while it is added.
type scratch struct{ bytes []byte }

var scratches = sync.Pool{New: func() any { return new(scratch) }}

func newScratch() *scratch {
	s := scratches.Get().(*scratch)
	s.bytes = s.bytes[:0]
	return s
}

func (s *scratch) free() { scratches.Put(s) }

// encode appends v. If v cannot be encoded it panics, so that the operator's error policy handles the record.
func (s *scratch) encode[T any](as *serde.Serde[T], v T) []byte {
	b, err := as.Append(s.bytes, v)
	if err != nil {
		panic(err)
	}
	s.bytes = b
	return b
}

func isNull[T any](as *serde.Serde[T], v T) bool { return as.IsNull != nil && as.IsNull(v) }
