// SPDX-License-Identifier: Apache-2.0

package order

import (
	"encoding/binary"
	"math/bits"

	"github.com/millrace/millrace/internal/plan"
)

// Header is the name of the last header of a record in an ordered repartition topic. Its value is a [Stamp].
// docs/reference/repartition.md specifies the encodings in this file.
const Header = "mr.o"

// A Stamp is what a task attaches to each record that it writes to an ordered repartition topic: its own number, and
// the [Key] by which the reader sorts the record.
type Stamp struct {
	Writer int32 // identifies the task that wrote the record (see also [plan.Sub.StageOf]), or is NoWriter
	Key    Key
	// Ahead is set if the source record's timestamp was too far in the future to advance event time. Retimed is set if
	// an operator has assigned a timestamp of its own. See [plan.Instant].
	Ahead, Retimed bool
}

// The flags in the last byte of a stamp. The byte is omitted if no flag is set.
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

// NoWriter is the Writer of records without a stamp, and of records that were moved when the partition count changed.
const NoWriter = -1

// maxWriters limits the writer numbers that are accepted, so that corrupt data cannot cause a huge allocation.
const maxWriters = 1 << 20

// Append appends the header's value for a record with that timestamp.
func (s *Stamp) Append(dst []byte, timestamp int64) []byte {
	if dst = appendKey(binary.AppendUvarint(dst, uint64(s.Writer+1)), &s.Key, timestamp); s.flags() != 0 {
		dst = append(dst, s.flags())
	}
	return dst
}

// Unstamp removes the stamp header from a record and returns the stamp. A record without one gets MinKey, so such
// records are processed in arrival order.
func Unstamp(r *plan.Raw) (s Stamp) {
	s.takeFrom(r)
	return s
}

// takeFrom is like [Unstamp], but writes the result into s. That avoids copying a struct whose fields were just
// written, which stalls the CPU.
func (s *Stamp) takeFrom(r *plan.Raw) {
	if n := len(r.Headers) - 1; n >= 0 && r.Headers[n].Key == Header {
		in := reader{from: r.Headers[n].Value}
		writer, flags := in.uvarint(), uint64(0)
		in.key(&s.Key, r.Timestamp)
		if in.left() == 1 {
			flags = in.uvarint()
		}
		if in.isAtEnd() && writer <= maxWriters {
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
	dst = binary.AppendVarint(dst, k.Time-timestamp) // may overflow; the decoder's addition overflows back
	dst = binary.AppendUvarint(dst, uint64(k.Source+1))
	dst = binary.AppendUvarint(dst, uint64(k.Partition))
	dst = binary.AppendUvarint(dst, uint64(k.Offset))
	return binary.AppendUvarint(dst, bits.ReverseBytes64(k.Path))
}

// A reader decodes varints and byte strings. After a failure it returns zeros. It advances an index, because reslicing
// for each number would cost as much as all other work of a buffer.
type reader struct {
	from   []byte
	at     int
	failed bool
}

// left returns the number of unread bytes.
func (r *reader) left() int { return len(r.from) - r.at }

// isAtEnd reports whether exactly all bytes were read without a failure.
func (r *reader) isAtEnd() bool { return !r.failed && r.left() == 0 }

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
