// SPDX-License-Identifier: Apache-2.0

package recordbatch

import "errors"

// A Codec is how the records of a batch are compressed: the low three bits of its attributes.
type Codec uint8

// The codecs of Kafka.
const (
	CodecNone Codec = iota
	CodecGzip
	CodecSnappy // raw or in xerial's framing
	CodecLZ4    // LZ4 frames
	CodecZstd
)

// ErrBadCodec reports a codec that Kafka does not define.
var ErrBadCodec = errors.New("unknown compression codec")

// MaxDecompressed is the maximum decompressed size of the records of one batch, in bytes. The broker rejects a larger
// batch from a producer, and it is the default limit of consumers.
const MaxDecompressed = 256 << 20

// DefaultLevel returns Kafka's default compression level, or 0 if the codec has no levels.
func (c Codec) DefaultLevel() int {
	switch c {
	case CodecGzip:
		return -1
	case CodecLZ4:
		return lz4Fast
	case CodecZstd:
		return 3
	default:
		return 0
	}
}
