// SPDX-License-Identifier: Apache-2.0

// Package decompress limits the memory that consumers use to decompress record batches. A few kilobytes can decompress
// to gigabytes, and a fetch can hold many such batches.
package decompress

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

const (
	// BatchBytes is the maximum decompressed size of one batch, unless a client's options override it.
	BatchBytes = recordbatch.MaxDecompressed
	// FetchBytes is the amount of decompressed data after which a reader stops. The remaining batches are fetched again
	// later.
	FetchBytes = 256 << 20
)

// ErrPostponed means that a batch must be fetched again, because the batches before it have reached [FetchBytes].
var ErrPostponed = errors.New("the fetch has decompressed to its limit")

// Limit is the client option for [BatchBytes].
func Limit() kgo.Opt { return kgo.MaxDecompressBatchBytes(BatchBytes) }

// A tooLarge is kgo.ErrMaxDecompress with the limit in bytes.
type tooLarge int

func (limit tooLarge) Error() string {
	if limit%(1<<20) != 0 {
		return fmt.Sprintf("decompresses to more than the limit of %d bytes", int(limit))
	}
	return fmt.Sprintf("decompresses to more than the limit of %d MiB", limit>>20)
}

func (tooLarge) Unwrap() error { return kgo.ErrMaxDecompress }

// Codecs is a decompressor whose errors name its limit. It is safe for concurrent use.
type Codecs struct {
	inner kgo.Decompressor
	limit int
}

// Of returns the codecs of a client. The client may already be closed.
func Of(client *kgo.Client) Codecs {
	inner, _ := client.OptValue(kgo.WithDecompressor).(kgo.Decompressor) // a client always has one
	limit, _ := client.OptValue(kgo.MaxDecompressBatchBytes).(int)
	return Codecs{inner, limit}
}

// New returns codecs with the limit [BatchBytes]. It opens a temporary client, because franz-go offers a decompressor
// with a limit only through a client.
func New(pools ...kgo.Pool) Codecs {
	client, err := kgo.NewClient(Limit(), kgo.WithPools(pools...), kgo.DisableClientMetrics())
	if err != nil {
		panic(err) // a pool of no known kind
	}
	defer client.Close()
	return Of(client)
}

// Decompress implements kgo.Decompressor.
func (c Codecs) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if codec == kgo.CodecGzip && gzipSize(src) > int64(c.limit) {
		return nil, tooLarge(c.limit) // checked early, because the codec would first allocate three times the limit
	}
	plain, err := c.inner.Decompress(src, codec)
	if errors.Is(err, kgo.ErrMaxDecompress) {
		return nil, tooLarge(c.limit)
	}
	return plain, err
}

// gzipSize returns the decompressed size that the gzip trailer claims, or 0 if that size is impossibly large.
func gzipSize(src []byte) int64 {
	const bestRatio = 1032 // of deflate
	if len(src) < 4 {
		return 0
	}
	if size := int64(binary.LittleEndian.Uint32(src[len(src)-4:])); size <= bestRatio*int64(len(src)) {
		return size
	}
	return 0
}

// Fetch returns the decompressor for one fetch response.
func (c Codecs) Fetch() *Fetch { return &Fetch{codecs: c} }

// A Fetch decompresses the batches of one response until they reach [FetchBytes], and returns [ErrPostponed] for the rest.
type Fetch struct {
	codecs Codecs
	used   int
}

// Decompress implements kgo.Decompressor.
func (f *Fetch) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if f.used >= FetchBytes {
		return nil, ErrPostponed
	}
	plain, err := f.codecs.Decompress(src, codec)
	f.used += len(plain)
	return plain, err
}
