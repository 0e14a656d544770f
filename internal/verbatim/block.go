// SPDX-License-Identifier: Apache-2.0

package verbatim

import "github.com/millrace/millrace/internal/prefetch"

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
		fresh := new([blockBytes]byte)
		fresh[0] = src[0]                       // before the check for nil reads it: a new page that is read first costs two faults
		prefetch.ForWrite(fresh[:], blockBytes) // see Clone
		b.bytes, b.left = fresh, blockBytes
	}
	dst := b.bytes[blockBytes-b.left:][:n:n]
	if b.left -= n; n >= 8 && n <= 16 { // two words hold it, which are copied without a call
		*(*[8]byte)(dst), *(*[8]byte)(dst[n-8:]) = [8]byte(src), [8]byte(src[n-8:])
	} else {
		copy(dst, src)
	}
	return dst
}
