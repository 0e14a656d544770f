// SPDX-License-Identifier: Apache-2.0

// Package batch reads and writes record batches of Kafka's format 2 (KIP-98): straight
// from the bytes of a fetch into the engine's records, and from what the engine appends
// straight into the bytes that are sent.
package batch

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/recordbatch"
	"github.com/millrace/millrace/internal/plan"
)

// RecordCost is the memory of a record besides its bytes.
const RecordCost = 96

var (
	// ErrFormat says that a batch is of an older format, which brokers before 4.0 may
	// still have on their disks.
	ErrFormat = errors.New("a batch of an older format")
	// ErrCorrupt says that bytes are not what a batch must be.
	ErrCorrupt = errors.New("a corrupt batch")
)

// A Fetched is what Decode made of the bytes of a fetch.
type Fetched struct {
	Records []plan.Raw   // in the order of offsets
	More    *Unread      // the records behind them, of [Begin]; nil: none
	Loan    *FetchBuffer // the memory of their keys and values, if the caller has set it
	Next    int64        // the offset after the last batch, or where it began
	Epoch   int32        // leader epoch of the last batch, -1 if there is none
	Bytes   int64        // about the memory of Records and More
	// Stored is how many bytes there were of the batches, Memory what they took when decoded.
	Stored, Memory int
}

// Decode reads the batches of a fetch from an offset on. What lies before the offset,
// markers of transactions and records of those that were aborted are left out, as is an
// incomplete batch at the end. Keys and values point into src, unless they were
// compressed; headers never do. After an error, [ErrCorrupt], [ErrFormat] or one of decomp, what came before it is good.
func Decode(src []byte, from int64, aborted []kmsg.FetchResponseTopicPartitionAbortedTransaction, decomp kgo.Decompressor) (Fetched, error) {
	return Begin(src, from, aborted, decomp, 0)
}

// Begin is [Decode] that decodes only the first piece records, or all if piece is 0. It verifies all batches.
func Begin(src []byte, from int64, aborted []kmsg.FetchResponseTopicPartitionAbortedTransaction, decomp kgo.Decompressor, piece int) (Fetched, error) {
	piece = cmp.Or(piece, math.MaxInt)
	return decode(room(min(count(src, piece), piece)), src, from, aborted, decomp, piece)
}

// DecodeInto is [Decode] for batches of which none was aborted. It appends to dst.
func DecodeInto(dst []plan.Raw, src []byte, from int64, decomp kgo.Decompressor) (Fetched, error) {
	return decode(slices.Grow(dst, count(src, math.MaxInt)), src, from, nil, decomp, math.MaxInt)
}

func decode(dst []plan.Raw, src []byte, from int64, aborted []kmsg.FetchResponseTopicPartitionAbortedTransaction, decomp kgo.Decompressor, piece int) (Fetched, error) {
	f := Fetched{Records: dst, Next: from, Epoch: -1}
	var open aborts
	if len(aborted) > 0 {
		open.left = slices.Clone(aborted)
		slices.SortFunc(open.left, func(a, b kmsg.FetchResponseTopicPartitionAbortedTransaction) int {
			return cmp.Compare(a.FirstOffset, b.FirstOffset)
		})
	}
	for len(src) > recordbatch.LengthEnd {
		n := recordbatch.Size(src)
		if n > int64(len(src)) {
			break
		}
		if n >= recordbatch.MagicEnd && recordbatch.MagicOf(src) != recordbatch.Magic {
			return f, ErrFormat
		}
		if n < recordbatch.HeaderSize {
			return f, fmt.Errorf("%w at offset %d: it is %d bytes long", ErrCorrupt, f.Next, n)
		}
		h := recordbatch.ReadHeader(src)
		if h.CRC != recordbatch.Checksum(src[:n]) {
			return f, corruptAt(h.BaseOffset, errors.New("its checksum is wrong"))
		}
		if err := f.add(&h, src[recordbatch.HeaderSize:n], from, &open, decomp, piece); errors.Is(err, kgo.ErrMaxDecompress) {
			return f, fmt.Errorf("the batch at offset %d %w", h.BaseOffset, errors.Unwrap(err))
		} else if err != nil {
			return f, corruptAt(h.BaseOffset, err)
		}
		src = src[n:]
	}
	return f, nil
}

// count is how many records the whole batches of a fetch say that they have, never more
// than there is room for. It stops at enough of them.
func count(src []byte, enough int) int {
	records := 0
	for len(src) >= recordbatch.HeaderSize && records < enough {
		n := recordbatch.Size(src)
		if n < recordbatch.HeaderSize || n > int64(len(src)) {
			break
		}
		if h := recordbatch.ReadHeader(src); !h.Control() && h.Codec() == recordbatch.CodecNone {
			records += min(int(uint32(h.Records)), int(n-recordbatch.HeaderSize)/leastRecord)
		}
		src = src[n:]
	}
	return records
}

// leastRecord is the size of a record without anything in it, leastHeader that of a header.
const (
	leastRecord = 7
	leastHeader = 2
)

// add takes a batch, and decodes its records until there are piece of them.
func (f *Fetched) add(h *recordbatch.Header, body []byte, from int64, open *aborts, decomp kgo.Decompressor, piece int) (err error) {
	after := h.NextOffset()
	if after <= h.BaseOffset {
		return errors.New("its offsets go backwards")
	}
	skip := open.hides(h, body) // looks at markers as well
	if after <= from {
		return nil // a compacted log may begin a fetch before what was asked for
	}
	if !skip {
		r := run{head: *h, body: body, left: uint32(h.Records), from: max(from, f.Next)}
		if codec := h.Codec(); codec != recordbatch.CodecNone {
			if r.body, err = decomp.Decompress(body, kgo.CompressionCodecType(codec)); err != nil {
				return fmt.Errorf("decompress it: %w", err)
			}
			f.Records = slices.Grow(f.Records, min(r.most(), piece-len(f.Records)))
		}
		if err := f.take(r, piece); err != nil {
			return err
		}
		f.Stored += recordbatch.HeaderSize + len(body)
	}
	f.Next, f.Epoch = max(f.Next, after), h.LeaderEpoch
	return nil
}

// take decodes records of a run until there are piece of them, and leaves the others to More.
func (f *Fetched) take(r run, piece int) error {
	size := len(r.body)
	records, err := r.read(f.Records, piece, &headerSlab{})
	if err != nil {
		return err
	}
	added := records[len(f.Records):]
	for i := range added {
		f.Bytes += MemoryOf(&added[i])
	}
	f.Records, f.Memory = records, f.Memory+size+RecordCost*len(added)
	if r.left > 0 {
		if f.More == nil {
			f.More = &Unread{piece: piece}
		}
		f.More.runs, f.More.records = append(f.More.runs, r), f.More.records+r.most()
		f.Bytes += int64(len(r.body))
	}
	return nil
}

// MemoryOf returns about the memory of a decoded record.
func MemoryOf(r *plan.Raw) int64 {
	n := RecordCost + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		n += len(h.Key) + len(h.Value)
	}
	return int64(n)
}

// aborts are transactions that were aborted, while their batches go by in the order of
// offsets.
type aborts struct {
	left []kmsg.FetchResponseTopicPartitionAbortedTransaction // by first offset, not yet begun
	open map[int64]bool                                       // by producer
}

// hides says that a batch is none of the application's: a marker, or of an aborted
// transaction.
func (a *aborts) hides(h *recordbatch.Header, body []byte) bool {
	for len(a.left) > 0 && a.left[0].FirstOffset < h.NextOffset() {
		if a.open == nil {
			a.open = map[int64]bool{}
		}
		a.open[a.left[0].ProducerID] = true
		a.left = a.left[1:]
	}
	if h.Control() {
		if h.Transactional() && marker(body) == markerAbort {
			delete(a.open, h.ProducerID)
		}
		return true
	}
	return h.Transactional() && a.open[h.ProducerID]
}

const markerAbort = 0

// marker is what the first record of a control batch says: version int16 and type int16 are
// its key. -1 if it can't be read.
func marker(body []byte) int {
	r := reader{src: body}
	r.varint()
	r.skip(1)
	r.varint()
	r.varint()
	key := r.bytes()
	if r.failed || len(key) < 4 {
		return -1
	}
	return int(binary.BigEndian.Uint16(key[2:]))
}

// reader reads the fields of a record.
type reader struct {
	src    []byte
	failed bool
}

func (r *reader) varint() int64 {
	u, n := uvarint(r.src, 0)
	r.skip(n)
	return unzigzag(u)
}

func (r *reader) skip(n int) {
	if n > len(r.src) {
		r.failed = true
		return
	}
	r.src = r.src[n:]
}

// bytes are nil where the length is -1.
func (r *reader) bytes() []byte {
	n := r.varint()
	if n < 0 {
		return nil
	}
	if n > int64(len(r.src)) {
		r.failed = true
		return nil
	}
	b := r.src[:n:n]
	r.src = r.src[n:]
	return b
}
