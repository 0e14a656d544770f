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
	unpackedBytes = 32 << 10 // of an unpacker's buffer; a longer record is copied out of it
	keptBytes     = 8 << 20  // the memory of a longer record is not used again
)

// An unpacker decompresses one body at a time. It is used again: new buffers cost more than a short batch.
type unpacker struct {
	*bufio.Reader // of the first maxBatchMemory bytes

	limited io.LimitedReader // R is the decompressor
	long    bytes.Buffer     // a record that does not fit the Reader
	codecs  recordbatch.Decompressor
	from    *Unpackers
}

// Unpackers keeps decoders for one owner, such as a broker. The zero value is ready, and safe for concurrent use.
type Unpackers struct{ pool sync.Pool }

// sharedUnpackers serves callers that read few batches. It keeps no decoder of zstd: that has a channel, which must not
// pass between the synctest bubbles of users' tests.
var sharedUnpackers Unpackers

// unpack returns a reader of body unpacked. The caller releases it.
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

// end reads the end of the stream behind the last record of a batch. Checksums of codecs are there.
func (u *unpacker) end(h *recordbatch.Header) error {
	switch _, err := u.ReadByte(); {
	case err == nil:
		return fmt.Errorf("%w: the batch has more than its %d records", ErrInvalidRecord, h.Records)
	case !errors.Is(err, io.EOF):
		return fmt.Errorf("%w: the batch does not decompress: %w", ErrInvalidRecord, err)
	}
	return nil
}

// release lets go of the body.
func (u *unpacker) release() {
	u.codecs.Release()
	u.limited.R = nil
	if u.long.Cap() <= keptBytes {
		u.from.pool.Put(u)
	}
}

// Decompress returns body unpacked, or an [ErrTooLarge] if that is longer than limit bytes.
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
