// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

const (
	unpackedBytes = 32 << 10 // an unpacker's buffer size; a longer record is copied out of it
	keptBytes     = 8 << 20  // larger buffers are not reused
)

// An unpacker decompresses one batch body at a time. It is pooled, because allocating its buffers costs more than
// decompressing a short batch.
type unpacker struct {
	*bufio.Reader // reads at most maxBatchMemory bytes

	limited io.LimitedReader // R is the decompressor
	long    bytes.Buffer     // holds a record that is longer than the Reader's buffer
	codecs  recordbatch.Decompressor
	from    *Unpackers
}

// Unpackers is a pool of decoders for one owner, such as a broker. The zero value is ready, and safe for concurrent
// use.
type Unpackers struct{ pool sync.Pool }

// sharedUnpackers serves callers that read few batches. It does not pool zstd decoders. Such a decoder contains a
// channel, and a channel that was made in one testing/synctest bubble must not be used in another.
var sharedUnpackers Unpackers

// unpack returns a reader that decompresses body. The caller releases it.
func unpack(from *Unpackers, c recordbatch.Codec, body []byte) (*unpacker, error) {
	if c > recordbatch.CodecZstd {
		return nil, fmt.Errorf("%w %d", ErrBadCodec, c)
	}
	u, ok := from.pool.Get().(*unpacker)
	if !ok {
		u = &unpacker{Reader: bufio.NewReaderSize(nil, unpackedBytes), from: from}
		u.codecs.KeepZstd = from != &sharedUnpackers
	}
	r, err := u.codecs.Open(c, body)
	if err != nil {
		return nil, fmt.Errorf("%w: the batch does not decompress: %w", ErrInvalidRecord, unexpected(err))
	}
	u.limited = io.LimitedReader{R: r, N: maxBatchMemory}
	u.Reset(&u.limited)
	return u, nil
}

// end reads the end of the stream after the last record of a batch, so that the codec verifies its checksum.
func (u *unpacker) end(h *recordbatch.Header) error {
	switch _, err := u.ReadByte(); {
	case err == nil:
		return fmt.Errorf("%w: the batch has more than its %d records", ErrInvalidRecord, h.Records)
	case !errors.Is(err, io.EOF):
		return fmt.Errorf("%w: the batch does not decompress: %w", ErrInvalidRecord, err)
	}
	return nil
}

// release drops the reference to the body and returns u to its pool.
func (u *unpacker) release() {
	u.codecs.Release()
	u.limited.R = nil
	if u.long.Cap() <= keptBytes {
		u.from.pool.Put(u)
	}
}

// Decompress returns the decompressed body, or [ErrTooLarge] if it is longer than limit bytes.
func Decompress(c recordbatch.Codec, body []byte, limit int) ([]byte, error) {
	u, err := unpack(&sharedUnpackers, c, body)
	if err != nil {
		return nil, err
	}
	defer u.release()
	data, err := io.ReadAll(io.LimitReader(u.limited.R, int64(limit)+1))
	if len(data) > limit {
		return nil, ErrTooLarge
	}
	return data, err
}
