// SPDX-License-Identifier: Apache-2.0

package sst

import (
	"encoding/binary"
	"slices"

	"github.com/pierrec/lz4/v4"
)

// The byte behind a part tells its compression.
const (
	uncompressed = 0
	withLZ4      = 4 // the length of the content, and an LZ4 block
)

// mostSkipped bounds the bytes between two tries in rows that do not compress.
const mostSkipped = 16 * blockBytes

// A compressor compresses the blocks that become a fifth smaller. Less is not worth the time that each read would take.
type compressor struct {
	lz4    lz4.Compressor
	buf    []byte
	failed int // tries in a row
	skip   int // bytes before the next try
}

// compress compresses a block in place, and returns its new length.
func (c *compressor) compress(block []byte) (length int, compression byte) {
	if c.skip -= len(block); c.skip > 0 {
		return len(block), uncompressed
	}
	c.buf = slices.Grow(c.buf[:0], len(block))[:len(block)/5*4]
	head := binary.PutUvarint(c.buf, uint64(len(block)))
	n, err := c.lz4.CompressBlock(block, c.buf[head:])
	if n == 0 || err != nil { // both say that it does not fit
		c.skip, c.failed = min(c.failed*blockBytes, mostSkipped), c.failed+1
		return len(block), uncompressed
	}
	c.failed = 0
	return copy(block, c.buf[:head+n]), withLZ4
}
