// SPDX-License-Identifier: Apache-2.0

package rawbytes

const (
	// blockBytes is small, because a copy that the program retains keeps its whole block in memory.
	blockBytes = 128
	shortBytes = 40 // a UUID has 36
)

// A Block packs copies of short keys into shared allocations. It never reuses memory, so the copies may be retained.
// The zero Block is ready to use.
type Block struct {
	bytes *[blockBytes]byte
	left  int // free bytes at the end
}

// Copy returns a copy of src, or nil if src is empty or longer than 40 bytes.
func (b *Block) Copy(src []byte) []byte {
	n := len(src)
	if n == 0 || n > shortBytes {
		return nil
	}
	if b.left < n {
		b.bytes, b.left = new([blockBytes]byte), blockBytes
	}
	dst := b.bytes[blockBytes-b.left:][:n:n]
	b.left -= n
	copy(dst, src)
	return dst
}
