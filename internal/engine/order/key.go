// SPDX-License-Identifier: Apache-2.0

package order

import (
	"encoding/binary"
	"math"
)

// A Key is a sort key: the position of a record when all source partitions are merged by event time. It is unrelated to
// the key of a Kafka record. A derived record has the position of the source record that caused it.
type Key struct {
	Time      int64 // the highest event time of the source partition, up to that record
	Source    int32 // the tie-break rank of the source topic: see [plan.Sub.PlaceOf]
	Partition int32
	Offset    int64
	// Path orders the records that one source record causes. For each repartition topic that the record has passed,
	// Path holds a code that says which of its parent's results the record was. The codes start at the highest bits.
	Path uint64
}

// MinKey is below the keys of all records, and MaxKey above them.
var (
	MinKey = Key{Time: math.MinInt64, Source: -1}
	MaxKey = Key{Time: math.MaxInt64}
)

// DueKey returns the key of the results that an operator emits when event time reaches a due time, as when a window
// closes. step is the operator's id, and partition identifies its task. The results sort before the records of that
// time, and before the results of operators with higher ids.
func DueKey(at int64, step int, partition int32) Key {
	return Key{Time: at, Source: -1, Partition: int32(step), Offset: int64(partition)}
}

// FinishKey returns the key of the results that a task emits in a step of a run after time has ended. They sort after
// the results of all timers, and their time advances no watermark.
func FinishKey(step int, partition int32) Key {
	return Key{Time: math.MaxInt64 - 1, Partition: int32(step), Offset: int64(partition)}
}

// Set copies a key field by field. An assignment would stall the CPU if the fields of from were just written.
func (k *Key) Set(from *Key) {
	k.Time, k.Source, k.Partition, k.Offset, k.Path = from.Time, from.Source, from.Partition, from.Offset, from.Path
}

// IsDue reports whether k comes from [DueKey].
func (k *Key) IsDue() bool { return k.Source < 0 }

// IsFirst reports whether k belongs to a table that is read before all other inputs.
func (k *Key) IsFirst() bool { return k.Time == math.MinInt64 && k.Source >= 0 }

// AppendSorted appends 32 bytes that sort like the key.
func (k *Key) AppendSorted(dst []byte) []byte {
	e := binary.BigEndian
	dst = e.AppendUint32(e.AppendUint32(e.AppendUint64(dst, uint64(k.Time)^1<<63), uint32(k.Source+1)), uint32(k.Partition))
	return e.AppendUint64(e.AppendUint64(dst, uint64(k.Offset)), k.Path)
}

// Before reports whether k is the lower key.
func (k *Key) Before(other *Key) bool {
	switch {
	case k.Time != other.Time:
		return k.Time < other.Time
	case k.Source != other.Source:
		return k.Source < other.Source
	case k.Partition != other.Partition:
		return k.Partition < other.Partition
	case k.Offset != other.Offset:
		return k.Offset < other.Offset
	}
	return k.Path < other.Path
}

// Lower returns the lower of two keys.
func Lower(a, b Key) Key {
	if b.Before(&a) {
		return b
	}
	return a
}

// Higher returns the higher of two keys.
func Higher(a, b Key) Key {
	if a.Before(&b) {
		return b
	}
	return a
}

// ChildPath returns the path of the nth record, counted from 1, that the record with key k causes. If the flag last is
// set, the path sorts after the paths of all siblings without that flag. If the 64 bits run out, keys become equal, and
// their records are ordered by the number of the task that wrote them.
func (k *Key) ChildPath(n int, last bool) uint64 {
	used := uint(0)
	for k.Path<<used != 0 {
		used += uint(codeBits[k.Path<<used>>60])
	}
	code := codeOf(uint64(n))
	if last {
		code = lastMark | code>>4
	}
	return k.Path | code>>used
}

// A path is a sequence of codes that sort like the numbers they encode. Most records have few results, so small numbers
// have short codes. codeBits maps the first four bits of a code to its length.
var codeBits = [16]uint8{4, 4, 4, 4, 4, 4, 4, 4, 8, 8, 8, 8, 12, 12, 24, 4}

// lastMark is a code that sorts after the codes of all numbers.
const lastMark = 0b1111 << 60

// codeOf returns the code of a number, in the highest bits.
func codeOf(n uint64) uint64 {
	switch {
	case n < 1<<3:
		return n << 60
	case n < 1<<6:
		return 0b10<<62 | n<<56
	case n < 1<<9:
		return 0b110<<61 | n<<52
	}
	return 0b1110<<60 | min(n, 1<<20-1)<<40
}
