// SPDX-License-Identifier: Apache-2.0

package agg

import (
	"encoding/binary"
	"encoding/json"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/millrace/millrace/serde"
)

// ApproxDistinctCount estimates the number of distinct results of id with HyperLogLog, in at most about 16 KiB. The
// count is exact up to 128. Above that, its standard error is 0.8%. T is any type that can be a key: see
// [serde.ForKey]. Null ids are skipped. Values cannot be removed.
func ApproxDistinctCount[V, T any](id func(V) T) Mergeable[V, Estimate] {
	ids, err := serde.ForKey[T]()
	add := func(e Estimate, v V) Estimate {
		needWhole(e.summary != nil)
		if t := id(v); !isNull(&ids, t) {
			s := newScratch()
			e = e.with(xxhash.Sum64(s.encode(&ids, t)))
			s.free()
		}
		return e
	}
	return Of(zero[Estimate], add).checked("ApproxDistinctCount", id != nil, err).Merge(Estimate.merge)
}

// An Estimate is the result of [ApproxDistinctCount].
type Estimate struct {
	// At most one field is set. The memory that they point to is never modified.
	hashes    []uint64 // ascending, at most maxHashes
	registers *registers
	summary   *countSummary // set if the Estimate was read from JSON
}

const maxHashes = 128

// Count returns the estimated number of distinct ids.
func (e Estimate) Count() int64 {
	switch {
	case e.summary != nil:
		return e.summary.Count
	case e.registers != nil:
		return max(e.registers.estimate(), maxHashes+1)
	}
	return int64(len(e.hashes))
}

func (Estimate) summarized() {}

func (e Estimate) with(hash uint64) Estimate {
	if e.registers != nil {
		return Estimate{registers: e.registers.with(hash)}
	}
	i, known := slices.BinarySearch(e.hashes, hash)
	if known {
		return e
	}
	return estimateOf(slices.Concat(e.hashes[:i], []uint64{hash}, e.hashes[i:]))
}

// estimateOf returns the estimate of ascending hashes, and may retain them.
func estimateOf(hashes []uint64) Estimate {
	if len(hashes) <= maxHashes {
		return Estimate{hashes: hashes}
	}
	return Estimate{registers: noRegisters.with(hashes...)}
}

func (e Estimate) merge(other Estimate) Estimate {
	needWhole(e.summary != nil || other.summary != nil)
	switch {
	case e.registers != nil && other.registers != nil:
		return Estimate{registers: e.registers.merge(other.registers)}
	case e.registers != nil:
		return Estimate{registers: e.registers.with(other.hashes...)}
	case other.registers != nil || len(e.hashes) < len(other.hashes):
		return other.merge(e)
	}
	if len(other.hashes) == 0 {
		return e
	}
	return estimateOf(union(e.hashes, other.hashes))
}

// union returns the numbers of both ascending lists, each once.
func union(a, b []uint64) []uint64 {
	both := make([]uint64, 0, len(a)+len(b))
	for len(a) > 0 && len(b) > 0 {
		least := min(a[0], b[0])
		if both = append(both, least); a[0] == least {
			a = a[1:]
		}
		if b[0] == least {
			b = b[1:]
		}
	}
	return append(append(both, a...), b...)
}

// MarshalJSON returns {"count":3}.
func (e Estimate) MarshalJSON() ([]byte, error) { return append(beginJSON(e.Count(), 1), '}'), nil }

// UnmarshalJSON reads only the count. The result does not accept further values.
func (e *Estimate) UnmarshalJSON(src []byte) error {
	*e = Estimate{summary: new(countSummary)}
	return json.Unmarshal(src, e.summary)
}

// MarshalBinary returns the whole aggregate, as it is stored.
func (e Estimate) MarshalBinary() ([]byte, error) {
	switch {
	case e.summary != nil:
		return e.MarshalJSON()
	case e.registers != nil:
		return e.registers.appendTo([]byte{formatRegisters}), nil
	}
	return binary.Append(append(make([]byte, 0, 1+8*len(e.hashes)), formatItems), binary.BigEndian, e.hashes)
}

// UnmarshalBinary reads the output of MarshalBinary.
func (e *Estimate) UnmarshalBinary(src []byte) (err error) {
	*e = Estimate{}
	switch format, rest := cutFormat(src); format {
	case formatSummary:
		return e.UnmarshalJSON(src)
	case formatRegisters:
		e.registers, err = readRegisters(rest)
		return err
	case formatItems:
		for ; len(rest) >= 8 && len(e.hashes) < maxHashes; rest = rest[8:] {
			e.hashes = append(e.hashes, binary.BigEndian.Uint64(rest))
		}
		if len(rest) == 0 && slices.IsSorted(e.hashes) {
			return nil
		}
	}
	return errDamaged
}
