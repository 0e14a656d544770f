// SPDX-License-Identifier: Apache-2.0

package recordbatch

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

const (
	maxZstdWindow = 128 << 20 // the largest window that a zstd frame may require, which level 22 uses
	maxZstdFrame  = 1 << 30   // the largest size that a zstd frame may claim
	maxSnappyGain = 64        // the highest possible compression ratio of a snappy block
	maxSnappyRaw  = 128 << 20 // the largest unframed snappy block, which is decompressed in one piece
	keptBytes     = 8 << 20   // larger buffers are not reused; enough for the window of zstd level 19
)

// A Decompressor streams the records of one batch at a time. Its memory is bounded by the constants above, not by the
// size of the batch. Reuse it, because new buffers cost more than decompressing a short batch. The zero value is ready
// to use.
type Decompressor struct {
	// KeepZstd makes the Decompressor reuse its zstd decoder too. The decoder has a channel, so such a Decompressor
	// must not be shared between testing/synctest bubbles.
	KeepZstd bool

	src       bytes.Reader
	gzip      gzip.Reader
	snappy    snappyReader
	lz4       *lz4.Reader
	zstd      *zstd.Decoder
	closeZstd bool // the next Release closes the zstd decoder
}

// Open returns a reader of the decompressed body, which is valid until [Decompressor.Release].
func (d *Decompressor) Open(c Codec, body []byte) (_ io.Reader, err error) {
	d.src.Reset(body)
	switch c {
	case CodecNone:
		return &d.src, nil
	case CodecGzip:
		return &d.gzip, d.gzip.Reset(&d.src)
	case CodecSnappy:
		return &d.snappy, d.snappy.reset(body)
	case CodecLZ4:
		d.lz4 = lz4.NewReader(&d.src)
		return d.lz4, nil
	case CodecZstd:
		var h zstd.Header
		d.closeZstd = !d.KeepZstd || h.Decode(body) != nil || max(h.WindowSize, h.FrameContentSize) > keptBytes
		if d.zstd != nil {
			return d.zstd, d.zstd.Reset(&d.src)
		}
		d.zstd, err = zstd.NewReader(&d.src, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true),
			zstd.WithDecoderMaxMemory(maxZstdFrame), zstd.WithDecoderMaxWindow(maxZstdWindow))
		return d.zstd, err
	default:
		return nil, fmt.Errorf("%w %d", ErrBadCodec, c)
	}
}

// Release drops the body, and the buffers that are too large to keep.
func (d *Decompressor) Release() {
	if d.lz4 != nil {
		d.lz4.Reset(nil) // its buffers have a pool of their own
		d.lz4 = nil
	}
	if d.closeZstd && d.zstd != nil {
		d.zstd.Close()
		d.zstd = nil
	}
	d.src.Reset(nil)
	if d.snappy.src = nil; cap(d.snappy.buf) > keptBytes {
		d.snappy = snappyReader{}
	}
}

// xerial is the 8-byte magic of the Java client's snappy framing. A version and a lowest compatible version of 4 bytes
// each follow, and then the blocks, each prefixed with its length.
var xerial = []byte("\x82SNAPPY\x00")

const xerialHeader = 16

// A snappyReader decompresses one block at a time.
type snappyReader struct {
	src    []byte // remaining compressed bytes
	framed bool
	block  []byte // remaining decompressed bytes
	buf    []byte
}

func (r *snappyReader) reset(body []byte) error {
	*r = snappyReader{src: body, framed: bytes.HasPrefix(body, xerial), buf: r.buf}
	if !r.framed {
		return nil
	}
	if len(body) < xerialHeader {
		return fmt.Errorf("snappy header of %d bytes", len(body))
	}
	r.src = body[xerialHeader:]
	return nil
}

func (r *snappyReader) Read(p []byte) (int, error) {
	for len(r.block) == 0 {
		if len(r.src) == 0 {
			return 0, io.EOF
		}
		if err := r.next(); err != nil {
			return 0, err
		}
	}
	n := copy(p, r.block)
	r.block = r.block[n:]
	return n, nil
}

// next decompresses one block.
func (r *snappyReader) next() error {
	packed := r.src
	if r.framed {
		if len(packed) < 4 {
			return io.ErrUnexpectedEOF
		}
		n := int64(binary.BigEndian.Uint32(packed))
		if n > int64(len(packed)-4) {
			return io.ErrUnexpectedEOF
		}
		packed = packed[4 : 4+n]
		r.src = r.src[4+n:]
	} else {
		r.src = nil
	}
	size, err := snappy.DecodedLen(packed)
	if err != nil {
		return err
	}
	if size > maxSnappyRaw || int64(size) > int64(len(packed))*maxSnappyGain {
		return fmt.Errorf("snappy block of %d bytes claims %d", len(packed), size)
	}
	r.buf, err = snappy.Decode(r.buf[:cap(r.buf)], packed)
	r.block = r.buf
	return err
}
