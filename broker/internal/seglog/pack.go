// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"encoding/binary"
	"fmt"
	"sync"

	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

// A Packing says how stored batches are compressed. The zero value keeps the producer's compression.
type Packing struct {
	Repack bool // recompress batches that use another codec
	Codec  recordbatch.Codec
	Level  int // see [recordbatch.NewCompressor]
}

// Pack returns the batch compressed with the codec of p. A batch that already has this codec is returned unchanged.
// Otherwise Pack checks each record and builds a new batch of at most maxBytes. It needs memory for the new batch and
// for one record. The limits on decompressed sizes bound its running time.
//
// Errors: those of [EachRecord], and [ErrTooLarge].
func (p Packing) Pack(batch Batch, maxBytes int) (Batch, error) {
	return sharedUnpackers.Pack(p, batch, maxBytes)
}

// Pack is [Packing.Pack] with u's decoders.
func (u *Unpackers) Pack(p Packing, batch Batch, maxBytes int) (Batch, error) {
	if !p.Repack || batch.Codec() == p.Codec {
		return batch, nil
	}
	w, err := p.begin(batch.Header, make([]byte, 0, min(batch.Length, maxBytes)), maxBytes)
	if err != nil {
		return Batch{}, err
	}
	err = u.EachRecord(batch.bytes, func(r Record) error {
		if n := w.header.Records; r.Offset != batch.BaseOffset+int64(n) {
			return fmt.Errorf("%w: offset delta of record %d", ErrInvalidRecord, n)
		}
		return w.add(&r)
	})
	if err != nil {
		return Batch{}, err
	}
	return w.finish()
}

// A packer builds one batch at a time. It is pooled, because a new compressor costs as much as hundreds of records.
type packer struct {
	pool       *sync.Pool
	compressor recordbatch.Compressor
	header     recordbatch.Header
	out        bounded
	record     []byte
	pending    []byte // records for the compressor's next write
}

const pendingBytes = 32 << 10

// packers has a *sync.Pool for each Packing.
var packers sync.Map

// begin starts a batch whose header is modelled on h. The batch is built in buf, and may grow to maxBytes.
func (p Packing) begin(h recordbatch.Header, buf []byte, maxBytes int) (*packer, error) {
	pool, ok := packers.Load(p)
	if !ok {
		pool, _ = packers.LoadOrStore(p, new(sync.Pool))
	}
	w, ok := pool.(*sync.Pool).Get().(*packer)
	if !ok {
		c, err := recordbatch.NewCompressor(p.Codec, p.Level)
		if err != nil {
			return nil, err
		}
		w = &packer{pool: pool.(*sync.Pool), compressor: c}
	}
	h.Records, h.Attributes = 0, h.Attributes&^recordbatch.AttrCodec|int16(p.Codec)
	w.header, w.out = h, bounded{append(buf[:0], make([]byte, recordbatch.HeaderSize)...), maxBytes}
	w.compressor.Reset(&w.out)
	return w, nil
}

// add adds a record, which keeps its offset. After an error the packer is not returned to the pool.
func (w *packer) add(r *Record) error {
	h := &w.header
	if h.Records == 0 || r.Timestamp > h.MaxTimestamp {
		h.MaxTimestamp = r.Timestamp
	}
	h.Records++
	w.record = appendRecord(w.record[:0], r, h.BaseTimestamp, int(r.Offset-h.BaseOffset))
	w.pending = append(binary.AppendVarint(w.pending, int64(len(w.record))), w.record...)
	if len(w.pending) < pendingBytes {
		return nil
	}
	return w.flush()
}

func (w *packer) flush() error {
	_, err := w.compressor.Write(w.pending)
	w.pending = w.pending[:0]
	return err
}

// finish returns the batch, and puts the packer back in its pool.
func (w *packer) finish() (Batch, error) {
	if err := w.flush(); err != nil {
		return Batch{}, err
	}
	if err := w.compressor.Close(); err != nil {
		return Batch{}, err
	}
	b := Batch{Header: w.header, bytes: w.out.b}
	b.Seal(b.bytes)
	if w.out.b = nil; cap(w.pending) <= keptBytes {
		w.pool.Put(w)
	}
	return b, nil
}

// bounded is a writer that collects bytes, and fails beyond max bytes.
type bounded struct {
	b   []byte
	max int
}

func (w *bounded) Write(p []byte) (int, error) {
	if len(w.b)+len(p) > w.max {
		return 0, fmt.Errorf("%w: more than %d bytes when recompressed", ErrTooLarge, w.max)
	}
	w.b = append(w.b, p...)
	return len(p), nil
}

// stamp sets the log append time for all records of a batch. Like Kafka, it changes only the batch header.
func stamp(batch []byte, h *recordbatch.Header, nowMs int64) {
	h.MaxTimestamp, h.Attributes = nowMs, h.Attributes|recordbatch.AttrLogAppendTime
	h.Seal(batch[:h.Length])
}
