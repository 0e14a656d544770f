// SPDX-License-Identifier: Apache-2.0

package agg

import (
	"encoding/binary"
	"math"
	"math/bits"
	"slices"
)

const (
	indexBits     = 14 // the bits of a hash that choose its register
	registerCount = 1 << indexBits
	maxRank       = 64 - indexBits + 1
	pageSize      = 256
	zeroRun       = 64 // in the encoding, a byte zeroRun+n stands for n+1 registers that are 0
)

// registers holds the registers of a HyperLogLog. The first indexBits bits of a hash choose its register, and its rank
// is the position of the first 1 in the other bits. A register holds the highest rank of its hashes. A change creates a
// new registers value, which shares all unchanged pages with the old one.
type registers struct {
	pages [registerCount / pageSize]*[pageSize]byte
	ranks [maxRank + 1]uint16 // how many registers have each rank
}

var noRegisters = func() *registers {
	r, empty := new(registers), new([pageSize]byte)
	for i := range r.pages {
		r.pages[i] = empty
	}
	r.ranks[0] = registerCount
	return r
}()

func (r *registers) at(i int) byte { return r.pages[i/pageSize][i%pageSize] }

// raise returns registers in which register i is at least rank. It may modify r, but copies any memory that r shares
// with base first. r must be base, or a result of raise with the same base.
func (r *registers) raise(base *registers, i int, rank byte) *registers {
	old, page := r.at(i), i/pageSize
	if rank <= old {
		return r
	}
	if r == base {
		r = new(*base)
	}
	if r.pages[page] == base.pages[page] {
		r.pages[page] = new(*base.pages[page])
	}
	r.pages[page][i%pageSize] = rank
	r.ranks[old]--
	r.ranks[rank]++
	return r
}

func (r *registers) with(hashes ...uint64) *registers {
	next := r
	for _, h := range hashes {
		next = next.raise(r, int(h>>(64-indexBits)), byte(min(bits.LeadingZeros64(h<<indexBits)+1, maxRank)))
	}
	return next
}

// eachAbove calls fn, in order, for each register that is higher in r than in other. It compares eight at a time.
func (r *registers) eachAbove(other *registers, fn func(i int, rank byte)) {
	const tops = 0x8080808080808080 // no rank has this bit
	for p, page := range r.pages {
		for at := 0; at < pageSize && page != other.pages[p]; at += 8 {
			ours, theirs := binary.LittleEndian.Uint64(page[at:]), binary.LittleEndian.Uint64(other.pages[p][at:])
			for above := ^((theirs | tops) - ours) & tops; above != 0; above &= above - 1 {
				i := at + bits.TrailingZeros64(above)/8
				fn(p*pageSize+i, page[i])
			}
		}
	}
}

func (r *registers) merge(other *registers) *registers {
	next := r
	other.eachAbove(r, func(i int, rank byte) { next = next.raise(r, i, rank) })
	return next
}

// estimate is Otmar Ertl's improved estimator, which needs no table of biases. Its correction for full registers is
// left out: it matters only near 2^64 values.
func (r *registers) estimate() int64 {
	sum := 0.0
	for rank := maxRank; rank > 0; rank-- {
		sum = (sum + float64(r.ranks[rank])) / 2
	}
	x := float64(r.ranks[0]) / registerCount
	sigma := x
	for weight := 1.0; x > 0 && x < 1; weight *= 2 {
		x *= x
		sigma += x * weight
	}
	return int64(min(math.Round(registerCount*registerCount/(2*math.Ln2)/(sum+registerCount*sigma)), 1<<62))
}

// appendTo appends one byte for each nonzero register, and one for each run of zero registers.
func (r *registers) appendTo(dst []byte) []byte {
	const longestRun = math.MaxUint8 - zeroRun + 1
	dst = slices.Grow(dst, min(2*(registerCount-int(r.ranks[0]))+registerCount/longestRun+1, registerCount))
	next := 0
	zerosUpTo := func(i int) {
		for ; next < i; next += longestRun {
			dst = append(dst, byte(zeroRun+min(i-next, longestRun)-1))
		}
	}
	r.eachAbove(noRegisters, func(i int, rank byte) {
		zerosUpTo(i)
		dst, next = append(dst, rank), i+1
	})
	zerosUpTo(registerCount)
	return dst
}

func readRegisters(src []byte) (*registers, error) {
	r, i := noRegisters, 0
	for _, b := range src {
		switch {
		case i >= registerCount || b > maxRank && b < zeroRun:
			return nil, errDamaged
		case b >= zeroRun:
			i += int(b - zeroRun)
		default:
			r = r.raise(noRegisters, i, b)
		}
		i++
	}
	if i != registerCount || r == noRegisters {
		return nil, errDamaged
	}
	return r, nil
}
