// SPDX-License-Identifier: Apache-2.0

package recordbatch

import (
	"encoding/binary"
	"fmt"
	"io"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// The block sizes of LZ4 and snappy are the same as in Kafka's Java client.
const (
	lz4Block    = lz4.Block64Kb
	snappyBlock = 32 << 10
	lz4Fast     = 9 // Kafka's default LZ4 level, which selects the fast algorithm
)

// A Compressor compresses the bytes written between Reset and Close. An implementation must not use a channel: users'
// tests may reuse a compressor across testing/synctest bubbles, and a channel works in only one bubble.
type Compressor interface {
	io.WriteCloser
	Reset(out io.Writer)
}

// NewCompressor returns a compressor for c. The level is on the codec's own scale. For example, -1 is gzip's default,
// and LZ4's levels go from 1 to 17.
func NewCompressor(c Codec, level int) (Compressor, error) {
	switch c {
	case CodecNone:
		return new(plain), nil
	case CodecGzip:
		return gzip.NewWriterLevel(nil, level)
	case CodecSnappy:
		return &snappyWriter{block: make([]byte, 0, snappyBlock)}, nil
	case CodecLZ4:
		w := lz4.NewWriter(nil)
		effort := lz4.Fast
		if level != lz4Fast {
			effort = lz4.Level1 << min(max(level-1, 0), 8)
		}
		// As in the Java client, the frame has no checksum of its own, since the batch has one.
		return w, w.Apply(lz4.BlockSizeOption(lz4Block), lz4.CompressionLevelOption(effort), lz4.ChecksumOption(false), lz4.ConcurrencyOption(1))
	case CodecZstd:
		return zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithLowerEncoderMem(true),
			zstd.WithWindowSize(zstdWindow), zstd.WithEncoderLevel(zstd.EncoderLevelFromZstd(level)))
	default:
		return nil, fmt.Errorf("%w %d", ErrBadCodec, c)
	}
}

const zstdWindow = 1 << 20

type plain struct{ io.Writer }

func (p *plain) Reset(out io.Writer) { p.Writer = out }
func (*plain) Close() error          { return nil }

// A snappyWriter compresses in the framing of the Java library xerial snappy-java, which all clients can read.
type snappyWriter struct {
	out        io.Writer
	block, buf []byte
	front      []byte // bytes to write before the next block
}

func (w *snappyWriter) Reset(out io.Writer) {
	w.out, w.block = out, w.block[:0]
	w.front = append(append(w.front[:0], xerial...), 0, 0, 0, 1, 0, 0, 0, 1) // version and lowest compatible version
}

func (w *snappyWriter) Write(p []byte) (int, error) {
	n := len(p)
	for len(p) > 0 {
		take := min(len(p), snappyBlock-len(w.block))
		w.block, p = append(w.block, p[:take]...), p[take:]
		if len(w.block) == snappyBlock {
			if err := w.Close(); err != nil {
				return 0, err
			}
		}
	}
	return n, nil
}

// Close writes the buffered bytes as one block.
func (w *snappyWriter) Close() error {
	if len(w.block) == 0 {
		return nil
	}
	w.buf = snappy.Encode(w.buf[:cap(w.buf)], w.block)
	front := binary.BigEndian.AppendUint32(w.front, uint32(len(w.buf)))
	w.block, w.front = w.block[:0], front[:0]
	if _, err := w.out.Write(front); err != nil {
		return err
	}
	_, err := w.out.Write(w.buf)
	return err
}
