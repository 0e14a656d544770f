// SPDX-License-Identifier: Apache-2.0

package order

import (
	"slices"
	"sort"

	"github.com/millrace/millrace/internal/plan"
)

// A Buffer sorts the records of one partition of a repartition topic. It holds them from when they are read until it is
// their turn to be processed. Each writer, which is an upstream task, has a queue, whose records arrive in [Key] order.
// Only one goroutine may use a Buffer at a time. After an error it can only be closed.
type Buffer struct {
	store   store
	queues  []*queue // indexed by writer + 1, so that NoWriter is first
	waiting []*queue // the non-empty queues, sorted by their first records
	count   int
	number  int64 // the [Entry.Number] of the next record that is taken

	// Foreign is set if producers outside the application may write to the partition. Their records carry no Key, so
	// each gets one with the Source and Partition of Foreign, and with its own timestamp and offset.
	Foreign *Key
}

// NewBuffer returns an empty buffer that continues after the records that a cursor marks as processed.
func NewBuffer(space *Space, from *Cursor) *Buffer {
	return &Buffer{store: store{space: space}, number: from.Count}
}

// Len returns the number of records.
func (b *Buffer) Len() int { return b.count }

// Add copies records into the buffer, except those that the cursor done marks as processed. seen is when the records
// were first known to be on the broker. Add removes the header with the [Stamp] from each record.
func (b *Buffer) Add(records []plan.Raw, seen int64, done *Cursor) error {
	var stamp Stamp
	for i := range records {
		r := &records[i]
		stamp.takeFrom(r)
		if stamp.Writer == NoWriter && b.Foreign != nil {
			stamp.Key = Key{Time: r.Timestamp, Source: b.Foreign.Source, Partition: b.Foreign.Partition, Offset: r.Offset}
		}
		q := b.queueOf(stamp.Writer)
		if q.last.Set(&stamp.Key); done.Has(stamp.Writer, r.Offset) {
			continue
		}
		if err := q.push(&b.store, r, &stamp, seen); err != nil {
			return err
		}
		if b.count++; q.count == 1 {
			b.waiting = slices.Insert(b.waiting, 0, q)
			b.sink(0)
		}
	}
	return nil
}

func (b *Buffer) queueOf(writer int32) *queue {
	for int(writer+1) >= len(b.queues) {
		b.queues = append(b.queues, &queue{head: Entry{Stamp: Stamp{Writer: int32(len(b.queues)) - 1}}, last: MinKey})
	}
	return b.queues[writer+1]
}

// sink moves waiting[i] towards the end until the list is sorted again.
func (b *Buffer) sink(i int) {
	q, rest := b.waiting[i], b.waiting[i+1:]
	if len(rest) == 0 || q.before(rest[0]) { // a writer often has several records in a row
		return
	}
	n := sort.Search(len(rest), func(j int) bool { return q.before(rest[j]) })
	copy(b.waiting[i:], rest[:n])
	b.waiting[i+n] = q
}

// Promised returns the highest key that all writers have reached in the records read so far. writers is the number of
// writers.
func (b *Buffer) Promised(writers int32) Key {
	if writers == 0 || b.Foreign != nil || int(writers) >= len(b.queues) {
		return MinKey
	}
	key := MaxKey
	for _, q := range b.queues[1 : writers+1] {
		key = Lower(key, q.last)
	}
	return key
}

// First returns the entry with the lowest key among the first records of the queues. It ignores records whose seen time
// is after seenBy, and returns nil if none is left. The entry is valid until the buffer changes.
func (b *Buffer) First(seenBy int64) *Entry {
	for _, q := range b.waiting {
		if q.head.Seen <= seenBy {
			return &q.head
		}
	}
	return nil
}

// Take removes the record whose entry First has returned. It copies the entry to e and the record to r. The bytes of r
// point into the buffer: see [Buffer.Recycle].
func (b *Buffer) Take(first, e *Entry, r *plan.Raw) error {
	q := b.queues[first.Writer+1]
	*e = *first
	if err := q.pop(&b.store, r); err != nil {
		return err
	}
	if i := slices.Index(b.waiting, q); q.count > 0 {
		b.sink(i)
	} else {
		b.waiting = slices.Delete(b.waiting, i, i+1)
	}
	e.Number, b.number, b.count = b.number, b.number+1, b.count-1
	return nil
}

// Recycle reports that the taken records are processed. Until this call the buffer holds on to their memory. Set reuse
// only if nothing references their bytes any more; the memory is then used again.
func (b *Buffer) Recycle(reuse bool) { b.store.recycle(reuse) }

// Oldest returns the lowest offset and the earliest seen time of the buffered records. Both are math.MaxInt64 if the
// buffer is empty.
func (b *Buffer) Oldest() (offset, seen int64) {
	offset, seen = Always, Always
	for _, q := range b.waiting {
		offset, seen = min(offset, q.head.Offset), min(seen, q.head.Seen)
	}
	return offset, seen
}

// Close frees the memory and deletes the files.
func (b *Buffer) Close() {
	for _, q := range b.queues {
		for i := range q.chunks {
			b.store.release(&q.chunks[i])
		}
	}
	b.queues, b.waiting, b.count = nil, nil, 0
}
