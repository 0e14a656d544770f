// SPDX-License-Identifier: Apache-2.0

package repack

import (
	"bytes"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/engine/kafkaio/batch"
	"github.com/millrace/millrace/internal/kafka/decompress"
	"github.com/millrace/millrace/internal/kafka/recordbatch"
	"github.com/millrace/millrace/internal/plan"
)

// A workspace holds the reusable buffers for decoding and compressing batches.
type workspace struct {
	stored       []stored
	records      []plan.Raw
	plain        []byte // the buffer for the batch that was decompressed last
	decompressor kgo.Decompressor
	scratch      batch.Scratch
	lz4          lz4Compressor
}

var workspaces = sync.Pool{New: func() any {
	w := new(workspace)
	w.decompressor = decompress.New(w)
	return w
}}

// GetDecompressBytes implements kgo.PoolDecompressBytes.
func (w *workspace) GetDecompressBytes([]byte, kgo.CompressionCodecType) []byte {
	if w.plain == nil {
		w.plain = make([]byte, mergedBytes)
	}
	return w.plain
}

// PutDecompressBytes implements kgo.PoolDecompressBytes.
func (*workspace) PutDecompressBytes([]byte) {}

// compressor returns the compressor of a codec, or nil for no compression.
func (w *workspace) compressor(codec kgo.CompressionCodecType) kgo.Compressor {
	if codec == kgo.CodecLz4 {
		return &w.lz4
	}
	return compressors[codec]()
}

// compressors holds, for each codec, a function that creates the compressor at its first use.
var compressors = [...]func() kgo.Compressor{
	kgo.CodecNone: lazy(kgo.NoCompression()), kgo.CodecGzip: lazy(kgo.GzipCompression()),
	kgo.CodecSnappy: lazy(kgo.SnappyCompression()), kgo.CodecZstd: lazy(kgo.ZstdCompression()),
}

func lazy(codec kgo.CompressionCodec) func() kgo.Compressor {
	return sync.OnceValue(func() kgo.Compressor {
		c, _ := kgo.DefaultCompressor(codec) // nil for no compression; it fails only for an unknown codec
		return c
	})
}

// An lz4Compressor writes frames like Kafka's Java client: 64 KiB blocks, and no checksum besides the batch's CRC. It
// replaces franz-go's compressor, which adds a checksum and first copies the data to a 4 MiB buffer.
type lz4Compressor struct{ w recordbatch.Compressor }

// Compress implements kgo.Compressor.
func (c *lz4Compressor) Compress(dst *bytes.Buffer, src []byte, _ ...kgo.CompressFlag) ([]byte, kgo.CompressionCodecType) {
	if c.w == nil {
		// This cannot fail, because the codec and the level are valid.
		c.w, _ = recordbatch.NewCompressor(recordbatch.CodecLZ4, recordbatch.CodecLZ4.DefaultLevel())
	}
	c.w.Reset(dst)
	if _, err := c.w.Write(src); err != nil || c.w.Close() != nil {
		return nil, kgo.CodecError
	}
	return dst.Bytes(), kgo.CodecLz4
}
