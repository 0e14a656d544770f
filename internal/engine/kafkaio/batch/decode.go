// SPDX-License-Identifier: Apache-2.0

// Package batch reads and writes record batches in Kafka's format version 2 (KIP-98). It decodes the bytes of a fetch
// directly into the engine's records, and encodes appended records directly into the bytes that are sent.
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

// RecordCost is the memory of a decoded record, excluding its bytes.
const RecordCost = 96

var (
	// ErrFormat reports a batch in an older format, which brokers before 4.0 may still have on disk.
	ErrFormat = errors.New("a batch of an older format")
	// ErrCorrupt reports bytes that are not a valid batch.
	ErrCorrupt = errors.New("a corrupt batch")
)

// A Fetched is the decoded data of one partition of a fetch.
type Fetched struct {
	Records []plan.Raw   // in offset order
	More    *Unread      // further records that [Begin] has not decoded; may be nil
	Buffer  *FetchBuffer // the pooled memory of the keys and values, if the caller has set it
	Next    int64        // the offset after the last batch, or the start offset if there is none
	Epoch   int32        // leader epoch of the last batch, -1 if there is none
	Bytes   int64        // approximate memory of Records and More
	// Stored is the size of the batches as fetched, and Memory is their size after decoding.
	Stored, Memory int
}

// Decode decodes the batches of a fetch from an offset on. It skips earlier records, transaction markers, aborted
// records and an incomplete last batch. Keys and values point into src unless they were compressed; headers never do.
//
// The error is [ErrCorrupt], [ErrFormat] or an error of decomp. The records returned with an error are valid.
func Decode(src []byte, from int64, aborted []kmsg.FetchResponseTopicPartitionAbortedTransaction, decomp kgo.Decompressor) (Fetched, error) {
	return Begin(src, from, aborted, decomp, 0)
}

// Begin is like [Decode], but decodes at most piece records, and leaves the others in Fetched.More. If piece is 0, it
// decodes all. It verifies the checksums of all batches in either case.
func Begin(src []byte, from int64, aborted []kmsg.FetchResponseTopicPartitionAbortedTransaction, decomp kgo.Decompressor, piece int) (Fetched, error) {
	piece = cmp.Or(piece, math.MaxInt)
	return decode(newRecords(min(count(src, piece), piece)), src, from, aborted, decomp, piece)
}

// DecodeInto is like [Decode] for batches without aborted transactions, and appends the records to dst.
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

// count estimates the records of a fetch from the headers of its complete, uncompressed batches. A batch counts for no
// more records than its size allows. count stops once the total reaches the argument enough.
func count(src []byte, enough int) int {
	records := 0
	for len(src) >= recordbatch.HeaderSize && records < enough {
		n := recordbatch.Size(src)
		if n < recordbatch.HeaderSize || n > int64(len(src)) {
			break
		}
		if h := recordbatch.ReadHeader(src); !h.Control() && h.Codec() == recordbatch.CodecNone {
			records += min(int(uint32(h.Records)), int(n-recordbatch.HeaderSize)/minRecordBytes)
		}
		src = src[n:]
	}
	return records
}

// minRecordBytes and minHeaderBytes are the encoded sizes of an empty record and an empty header.
const (
	minRecordBytes = 7
	minHeaderBytes = 2
)

// add adds a batch to f. It decodes records only until len(f.Records) reaches piece.
func (f *Fetched) add(h *recordbatch.Header, body []byte, from int64, open *aborts, decomp kgo.Decompressor, piece int) (err error) {
	after := h.NextOffset()
	if after <= h.BaseOffset {
		return errors.New("its offsets go backwards")
	}
	skip := open.hides(h, body) // called before the offset check, because hides must see every marker
	if after <= from {
		return nil // in a compacted log, a fetch may begin before the requested offset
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

// take decodes records of r until len(f.Records) reaches piece, and leaves the rest to f.More.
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

// MemoryOf returns the approximate memory of a decoded record.
func MemoryOf(r *plan.Raw) int64 {
	n := RecordCost + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		n += len(h.Key) + len(h.Value)
	}
	return int64(n)
}

// aborts tracks the aborted transactions of a fetch while its batches are read in offset order.
type aborts struct {
	left []kmsg.FetchResponseTopicPartitionAbortedTransaction // transactions that have not begun yet, by first offset
	open map[int64]bool                                       // by producer id
}

// hides reports whether a batch must be skipped, because it is a marker or belongs to an aborted transaction.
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

// marker returns the type of a control batch, or -1 if it cannot be read. The key of its first record is an int16
// version followed by the int16 type.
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

// bytes reads a length-prefixed field. It returns nil for the length -1.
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
