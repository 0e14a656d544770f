// SPDX-License-Identifier: Apache-2.0

package order

import (
	"encoding/binary"
	"errors"

	"github.com/millrace/millrace/internal/plan"
)

// An Entry is the metadata that a buffer keeps for a record.
type Entry struct {
	Stamp
	Offset, Timestamp int64
	Seen              int64 // when the record was first known to be on the broker: see [Bound]
	// Number counts the records of the partition in processing order. It replaces the offset where an operator must
	// recognize a record that is processed again.
	Number int64
}

// A queue holds the records of one writer (an upstream task), encoded in chunks of memory. Chunks may spill to disk,
// but the first and the last are always in memory.
type queue struct {
	head  Entry // of the first record
	count int
	last  Key // the key of the record that was read last, whether processed or not

	chunks []chunk
	read   int // read position in the first chunk, just after the first record's entry
}

// minChunk is the size of the first chunk of a queue. Each further chunk doubles the size, up to [Space.Chunk].
const minChunk = 512

// entryBytes is the size of the encoded [Entry] before each record. Varints would be shorter, but would take a sixth of
// the buffer's CPU time. The layout may change freely, because spilled chunks do not outlive their process.
const entryBytes = 57

func putEntry(b *[entryBytes]byte, r *plan.Raw, stamp *Stamp, seen int64) {
	le, k := binary.LittleEndian, &stamp.Key
	le.PutUint64(b[0:], uint64(r.Offset))
	le.PutUint64(b[8:], uint64(r.Timestamp))
	le.PutUint64(b[16:], uint64(seen))
	le.PutUint64(b[24:], uint64(k.Time))
	le.PutUint64(b[32:], uint64(k.Offset))
	le.PutUint64(b[40:], k.Path)
	le.PutUint32(b[48:], uint32(k.Source))
	le.PutUint32(b[52:], uint32(k.Partition))
	b[56] = stamp.flags()
}

func (e *Entry) read(b *[entryBytes]byte) {
	le, k := binary.LittleEndian, &e.Key
	e.Offset, e.Timestamp, e.Seen = int64(le.Uint64(b[0:])), int64(le.Uint64(b[8:])), int64(le.Uint64(b[16:]))
	k.Time, k.Offset, k.Path = int64(le.Uint64(b[24:])), int64(le.Uint64(b[32:])), le.Uint64(b[40:])
	k.Source, k.Partition = int32(le.Uint32(b[48:])), int32(le.Uint32(b[52:]))
	e.setFlags(uint64(b[56]))
}

// maxFraming and maxHeaderFraming are the most bytes that the encoding adds to a record and to a header.
const maxFraming, maxHeaderFraming = entryBytes + 3*binary.MaxVarintLen32, 2 * binary.MaxVarintLen32

func (q *queue) push(s *store, r *plan.Raw, stamp *Stamp, seen int64) error {
	size := maxFraming + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		size += maxHeaderFraming + len(h.Key) + len(h.Value)
	}
	if err := q.reserve(s, size); err != nil {
		return err
	}
	tail := &q.chunks[len(q.chunks)-1]
	b := tail.bytes[:len(tail.bytes)+entryBytes]
	putEntry((*[entryBytes]byte)(b[len(tail.bytes):]), r, stamp, seen)
	b = appendBytes(appendBytes(b, r.Key), r.Value)
	b = binary.AppendUvarint(b, uint64(len(r.Headers)))
	for _, h := range r.Headers {
		b = appendBytes(appendBytes(b, []byte(h.Key)), h.Value)
	}
	tail.bytes = b
	if q.count++; q.count == 1 {
		q.readHead()
	}
	return nil
}

// reserve ensures that the last chunk has size free bytes.
func (q *queue) reserve(s *store, size int) error {
	n, next := len(q.chunks), minChunk
	if n > 0 {
		tail := &q.chunks[n-1]
		if len(tail.bytes)+size <= cap(tail.bytes) {
			return nil
		}
		next = 2 * cap(tail.bytes)
		if n > 1 {
			if err := s.spillIfFull(tail); err != nil {
				return err
			}
		}
	}
	q.chunks = append(q.chunks, s.allocate(max(size, min(next, s.space.Chunk))))
	return nil
}

func (q *queue) readHead() {
	q.head.read((*[entryBytes]byte)(q.chunks[0].bytes[q.read:]))
	q.read += entryBytes
}

// pop moves the first record to r.
func (q *queue) pop(s *store, r *plan.Raw) error {
	in := reader{from: q.chunks[0].bytes, at: q.read}
	r.Key, r.Value, r.Headers = in.bytes(), in.bytes(), nil
	r.Timestamp, r.Offset, r.Epoch = q.head.Timestamp, q.head.Offset, -1
	for n := in.uvarint(); n > 0 && !in.failed; n-- {
		r.Headers = append(r.Headers, plan.Header{Key: string(in.bytes()), Value: in.bytes()})
	}
	if in.failed || in.left() > 0 && in.left() < entryBytes {
		return errors.New("a record in the reordering buffer is corrupt")
	}
	if q.read = in.at; in.left() == 0 {
		s.spent = append(s.spent, q.chunks[0].block)
		s.release(&q.chunks[0])
		q.chunks, q.read = q.chunks[1:], 0
	}
	if q.count--; q.count == 0 {
		return nil
	}
	if err := s.load(&q.chunks[0]); err != nil {
		return err
	}
	q.readHead()
	return nil
}

// before reports whether the first record of q comes before the first record of other.
func (q *queue) before(other *queue) bool {
	a, b := &q.head, &other.head
	return a.Key.Before(&b.Key) || a.Writer < b.Writer && !b.Key.Before(&a.Key)
}
