// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"encoding/binary"

	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

// A Record is one record of a batch.
type Record struct {
	Offset    int64  // set by EachRecord; ignored by BuildBatch
	Timestamp int64  // ms
	Key       []byte // nil: null
	Value     []byte // nil: null
	Headers   []RecordHeader
}

// Bytes returns the total length of the key, the value and the headers.
func (r *Record) Bytes() int {
	n := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		n += len(h.Key) + len(h.Value)
	}
	return n
}

// A RecordHeader is a name and a value that travel with a record.
type RecordHeader struct {
	Key   string
	Value []byte // nil: null
}

// A BatchOption changes what BuildBatch writes into the header.
type BatchOption interface{ apply(*recordbatch.Header) }

type batchOption func(*recordbatch.Header)

func (o batchOption) apply(h *recordbatch.Header) { o(h) }

// WithProducer sets the id, epoch and base sequence of an idempotent producer.
func WithProducer(id int64, epoch int16, baseSequence int32) BatchOption {
	return batchOption(func(h *recordbatch.Header) { h.ProducerID, h.ProducerEpoch, h.BaseSequence = id, epoch, baseSequence })
}

// InTransaction makes the batch part of a producer's transaction, without sequence numbers. The broker uses it when it
// writes on behalf of a producer.
func InTransaction(id int64, epoch int16) BatchOption {
	return batchOption(func(h *recordbatch.Header) {
		h.Attributes |= recordbatch.AttrTransactional
		h.ProducerID, h.ProducerEpoch, h.BaseSequence = id, epoch, noSequence
	})
}

// noSequence is the base sequence of batches without sequence numbers.
const noSequence = -1

// OwnBatch builds a batch of recs that the broker itself writes. recs must not be empty.
func OwnBatch(recs []Record, opts ...BatchOption) Batch {
	b := BuildBatch(recs, opts...)
	h, err := ParseHeader(b)
	if err != nil {
		panic("seglog: built a batch that can't be read: " + err.Error())
	}
	return Batch{Header: h, Ticket: Trusted, bytes: b}
}

// BuildBatch builds an uncompressed v2 batch of recs, ready for [Log.Append]. It is meant for the topics that the
// broker itself writes to. recs must not be empty.
func BuildBatch(recs []Record, opts ...BatchOption) []byte {
	h := recordbatch.Header{LeaderEpoch: -1, ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1}
	for _, o := range opts {
		o.apply(&h)
	}
	h.LastOffsetDelta, h.Records = int32(len(recs)-1), int32(len(recs))
	h.BaseTimestamp, h.MaxTimestamp = recs[0].Timestamp, recs[0].Timestamp
	b := make([]byte, recordbatch.HeaderSize)
	var scratch []byte
	for i := range recs {
		h.MaxTimestamp = max(h.MaxTimestamp, recs[i].Timestamp)
		scratch = appendRecord(scratch[:0], &recs[i], h.BaseTimestamp, i)
		b = binary.AppendVarint(b, int64(len(scratch)))
		b = append(b, scratch...)
	}
	h.Seal(b)
	return b
}

// appendRecord appends a record without its length.
func appendRecord(dst []byte, r *Record, base int64, delta int) []byte {
	dst = append(dst, 0) // attributes: none are defined
	dst = binary.AppendVarint(dst, r.Timestamp-base)
	dst = binary.AppendVarint(dst, int64(delta))
	dst = appendNullable(dst, r.Key)
	dst = appendNullable(dst, r.Value)
	dst = binary.AppendVarint(dst, int64(len(r.Headers)))
	for _, h := range r.Headers {
		dst = binary.AppendVarint(dst, int64(len(h.Key)))
		dst = append(dst, h.Key...)
		dst = appendNullable(dst, h.Value)
	}
	return dst
}

func appendNullable(dst, b []byte) []byte {
	if b == nil {
		return binary.AppendVarint(dst, -1)
	}
	dst = binary.AppendVarint(dst, int64(len(b)))
	return append(dst, b...)
}
