// SPDX-License-Identifier: Apache-2.0

package order

import (
	"encoding/binary"
	"math/bits"

	"github.com/millrace/millrace/internal/plan"
)

// Header names the last header of a record in an ordered repartition topic. Its value is a [Stamp]. The formats of this
// file are in docs/reference/repartition.md.
const Header = "mr.o"

// A Stamp says who has written a record, and where it stands in the order.
type Stamp struct {
	Writer int32 // the partition of the task, or NoWriter
	Key    Key
	Ahead  bool // see [plan.Instant]
}

// NoWriter is the writer of records that a rescale has moved, and of those without a stamp.
const NoWriter = -1

// mostWriters bounds what a damaged stamp or cursor can allocate.
const mostWriters = 1 << 20

// Append appends the header's value for a record with that timestamp.
func (s *Stamp) Append(dst []byte, timestamp int64) []byte {
	if dst = appendKey(binary.AppendUvarint(dst, uint64(s.Writer+1)), &s.Key, timestamp); s.Ahead {
		dst = append(dst, 1)
	}
	return dst
}

// Unstamp takes the header off a record. One without it has the lowest key, and so is taken in the order of arrival.
func Unstamp(r *plan.Raw) (s Stamp) {
	if n := len(r.Headers) - 1; n >= 0 && r.Headers[n].Key == Header {
		in := reader{rest: r.Headers[n].Value}
		writer := in.uvarint()
		in.key(&s.Key, r.Timestamp)
		if s.Ahead = len(in.rest) == 1 && in.uvarint() == 1; in.isSpent() && writer <= mostWriters {
			if r.Headers = r.Headers[:n:n]; n == 0 {
				r.Headers = nil
			}
			s.Writer = int32(writer) - 1
			return s
		}
	}
	return Stamp{Writer: NoWriter, Key: MinKey}
}

func appendKey(dst []byte, k *Key, timestamp int64) []byte {
	dst = binary.AppendVarint(dst, k.Time-timestamp) // it may wrap around, and so does the sum
	dst = binary.AppendUvarint(dst, uint64(k.Source+1))
	dst = binary.AppendUvarint(dst, uint64(k.Partition))
	dst = binary.AppendUvarint(dst, uint64(k.Offset))
	return binary.AppendUvarint(dst, bits.ReverseBytes64(k.Path))
}

// A reader takes varints and bytes apart. After a failure it returns zeros.
type reader struct {
	rest   []byte
	failed bool
}

// isSpent reports whether all was read, and no more.
func (r *reader) isSpent() bool { return !r.failed && len(r.rest) == 0 }

func (r *reader) uvarint() uint64 {
	if b := r.rest; len(b) > 0 && b[0] < 0x80 { // most are
		r.rest = b[1:]
		return uint64(b[0])
	}
	v, n := binary.Uvarint(r.rest)
	if n <= 0 {
		r.rest, r.failed = nil, true
		return 0
	}
	r.rest = r.rest[n:]
	return v
}

func (r *reader) varint() int64 {
	u := r.uvarint()
	return int64(u>>1) ^ -int64(u&1)
}

func (r *reader) key(k *Key, timestamp int64) {
	k.Time, k.Source, k.Partition = r.varint()+timestamp, int32(r.uvarint())-1, int32(r.uvarint())
	k.Offset, k.Path = int64(r.uvarint()), bits.ReverseBytes64(r.uvarint())
}

// appendBytes appends the length plus 1 and the bytes, or 0 for a null.
func appendBytes(dst, b []byte) []byte {
	if b == nil {
		return append(dst, 0)
	}
	return append(binary.AppendUvarint(dst, uint64(len(b))+1), b...)
}

func (r *reader) bytes() (b []byte) {
	switch n := r.uvarint(); {
	case n == 0:
	case n-1 > uint64(len(r.rest)):
		r.rest, r.failed = nil, true
	default:
		b, r.rest = r.rest[:n-1:n-1], r.rest[n-1:]
	}
	return b
}
