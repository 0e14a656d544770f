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
	Writer int32 // the number of the task and its stage, or NoWriter
	Key    Key
	// See [plan.Instant].
	Ahead, Retimed bool
}

// The bits of the last byte of a stamp, which is left out if it has none.
const aheadFlag, retimedFlag = 1, 2

func (s *Stamp) flags() (flags byte) {
	if s.Ahead {
		flags |= aheadFlag
	}
	if s.Retimed {
		flags |= retimedFlag
	}
	return flags
}

func (s *Stamp) setFlags(flags uint64) {
	s.Ahead, s.Retimed = flags&aheadFlag != 0, flags&retimedFlag != 0
}

// NoWriter is the writer of records that a rescale has moved, and of those without a stamp.
const NoWriter = -1

// mostWriters bounds what a damaged stamp or cursor can allocate.
const mostWriters = 1 << 20

// Append appends the header's value for a record with that timestamp.
func (s *Stamp) Append(dst []byte, timestamp int64) []byte {
	if dst = appendKey(binary.AppendUvarint(dst, uint64(s.Writer+1)), &s.Key, timestamp); s.flags() != 0 {
		dst = append(dst, s.flags())
	}
	return dst
}

// Unstamp takes the header off a record. One without it has the lowest key, and so is taken in the order of arrival.
func Unstamp(r *plan.Raw) (s Stamp) {
	s.takeFrom(r)
	return s
}

// takeFrom is [Unstamp] in place. Copying a struct whose fields were just written stalls the CPU.
func (s *Stamp) takeFrom(r *plan.Raw) {
	if n := len(r.Headers) - 1; n >= 0 && r.Headers[n].Key == Header {
		in := reader{from: r.Headers[n].Value}
		writer, flags := in.uvarint(), uint64(0)
		in.key(&s.Key, r.Timestamp)
		if in.left() == 1 {
			flags = in.uvarint()
		}
		if in.isSpent() && writer <= mostWriters {
			if r.Headers = r.Headers[:n:n]; n == 0 {
				r.Headers = nil
			}
			s.Writer = int32(writer) - 1
			s.setFlags(flags)
			return
		}
	}
	*s = Stamp{Writer: NoWriter, Key: MinKey}
}

func appendKey(dst []byte, k *Key, timestamp int64) []byte {
	dst = binary.AppendVarint(dst, k.Time-timestamp) // it may wrap around, and so does the sum
	dst = binary.AppendUvarint(dst, uint64(k.Source+1))
	dst = binary.AppendUvarint(dst, uint64(k.Partition))
	dst = binary.AppendUvarint(dst, uint64(k.Offset))
	return binary.AppendUvarint(dst, bits.ReverseBytes64(k.Path))
}

// A reader takes varints and bytes apart. After a failure it returns zeros. It moves an index, since slicing for each
// number would cost as much as all else that a buffer does.
type reader struct {
	from   []byte
	at     int
	failed bool
}

// left returns the number of unread bytes.
func (r *reader) left() int { return len(r.from) - r.at }

// isSpent reports whether all was read, and no more.
func (r *reader) isSpent() bool { return !r.failed && r.left() == 0 }

func (r *reader) fail() { r.at, r.failed = len(r.from), true }

func (r *reader) uvarint() (v uint64) {
	for i, shift := r.at, uint(0); i < len(r.from) && shift < 64; i, shift = i+1, shift+7 {
		b := r.from[i]
		if shift == 63 && b > 1 {
			break
		}
		if v |= uint64(b&0x7f) << shift; b < 0x80 {
			r.at = i + 1
			return v
		}
	}
	r.fail()
	return 0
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
	case n-1 > uint64(r.left()):
		r.fail()
	default:
		end := r.at + int(n-1)
		b, r.at = r.from[r.at:end:end], end
	}
	return b
}
