// SPDX-License-Identifier: Apache-2.0

package rawbytes

// slabBytes is the smallest size class whose spans in Go's allocator have two pages instead of one.
const slabBytes = 1408

// A Slab packs copies of values into shared allocations, like a [Block] but with larger ones, so that longer values fit
// too. A retained copy keeps its whole allocation in memory, so a Slab is for values that are unlikely to be retained.
// The zero Slab is ready to use.
type Slab struct {
	short Block
	bytes *[slabBytes]byte
	left  int // free bytes at the end
}

// Copy returns a copy of src, which must not be empty.
func (s *Slab) Copy(src []byte) []byte {
	n := len(src)
	switch {
	case n <= blockBytes/4:
		return s.short.Copy(src)
	case n > slabBytes/4:
		return Clone(src)
	case s.left < n:
		s.bytes, s.left = new([slabBytes]byte), slabBytes
	}
	dst := s.bytes[slabBytes-s.left:][:n:n]
	s.left -= n
	copy(dst, src)
	return dst
}
