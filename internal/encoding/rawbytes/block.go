// SPDX-License-Identifier: Apache-2.0

package rawbytes

const (
	// blockBytes is small, since a copy that a program keeps holds its whole block in memory.
	blockBytes = 128
	shortBytes = 40 // a UUID has 36
)

// A Block holds copies of short keys side by side, so that several of them share one allocation. Its memory is never used
// again. The zero Block is ready.
type Block struct {
	bytes *[blockBytes]byte
	left  int // bytes at the end that are free
}

// Copy returns a copy of src, or nil if that is empty or not short.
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
