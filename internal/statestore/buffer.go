// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"sort"
	"unsafe"

	"github.com/millrace/millrace/internal/debug/invariant"
	"github.com/millrace/millrace/internal/statestore/prefetch"
)

// A WriteBuffer holds the encoded changes of one store between two commits, with each key once. [Core.Seal] creates it.
// It is immutable and safe for concurrent use.
type WriteBuffer struct {
	records               // in key order, unless the next field is set
	sorted  *sortedBuffer // sorted copy, built on demand; nil if recs is already in key order
	index   bufferIndex
	keys    bufferKeys // only the store's worker uses it

	tombstones int       // number of tombstones in recs
	layout     layout    // converts keys for the changelog; nil: they need no conversion
	marks      marks     // the store's time metadata, if its rows expire
	keepFrom   []byte    // all rows before this key have expired; nil: none have
	rows       rowLayout // layout of the keys if the store's rows expire; else nil
	floor      int64     // rows up to this time have expired
	fresh      []bool    // for each record, whether its key is new in this buffer; nil if unknown
	indexKeys  rowKeys   // of the records, if the store has secondary indexes
}

// records are encoded changes.
type records struct {
	recs []bufferRec
	data []byte // of each record: key | timestamp int64 | value
}

// bufferRec is the position of a change in a buffer's data.
type bufferRec struct {
	off  int    // of the key
	klen uint32 // bytes of the key
	vlen int32  // bytes of the value, or the constant tombstone
}

// size returns the bytes of the record in data.
func (r *bufferRec) size() int { return int(r.klen) + stampLen + max(int(r.vlen), 0) }

const (
	tombstone = int32(-1)
	stampLen  = 8 // the timestamp before each value

	placeBytes = int64(unsafe.Sizeof(bufferRec{})) + 1 // memory per record in the slices recs and fresh
)

// Len returns the number of changed keys.
func (l *WriteBuffer) Len() int { return len(l.recs) }

// Times returns two times as of this buffer. The first is an upper bound of the times of all rows that were ever put or
// removed. The second is the time up to which rows have expired. ok is false if the store's rows do not expire.
func (l *WriteBuffer) Times() (newest, gone int64, ok bool) {
	return l.marks.reach, l.floor, l.rows != nil
}

// Each calls fn for every change, until fn fails. It passes the puts in key order, then the deletions in reverse order,
// and last the store's time metadata (see marks). In a window store with duplicates, new rows may come in insertion
// order instead.
//
// The puts come first because, without transactions, a crash may leave half a commit in the changelog. The restored
// store then has too many rows rather than too few, for example when sessions are merged.
//
// The slices in c never change. Retaining one retains the memory of the whole buffer.
func (l *WriteBuffer) Each(fn func(c Change) error) error {
	gone := make([]int, 0, l.tombstones)
	var keys []byte // the changelog keys, which are never longer than the stored keys
	if l.layout != nil {
		n := 0
		for i := range l.recs {
			n += int(l.recs[i].klen)
		}
		keys = make([]byte, 0, n)
	}
	emit := func(i int) (err error) {
		key := l.key(i)
		if l.layout != nil {
			from := len(keys)
			if keys, err = l.layout.AppendChangelog(keys, key); err != nil {
				return fmt.Errorf("key %x: %w", key, err)
			}
			key = keys[from:len(keys):len(keys)]
		}
		return fn(Change{Key: key, Value: l.value(i), Timestamp: l.stamp(i)})
	}
	first := l.firstRow()
	for i := first; i < l.Len(); i++ {
		if l.recs[i].vlen == tombstone {
			gone = append(gone, i)
		} else if err := emit(i); err != nil {
			return err
		}
	}
	for _, i := range slices.Backward(gone) {
		if err := emit(i); err != nil {
			return err
		}
	}
	if first == 0 {
		return nil
	}
	return fn(Change{Key: marksRecord, Value: l.value(0), Timestamp: l.stamp(0)})
}

// value returns the encoded value of record i, or nil for a tombstone.
func (l *WriteBuffer) value(i int) []byte {
	r := &l.recs[i]
	if r.vlen == tombstone {
		return nil
	}
	end := r.off + r.size()
	return l.data[end-int(r.vlen) : end : end]
}

func (l *records) key(i int) []byte {
	r := &l.recs[i]
	end := r.off + int(r.klen)
	return l.data[r.off:end:end]
}

// add appends a copy of another write buffer's record.
func (l *WriteBuffer) add(from *WriteBuffer, i int) {
	r := from.recs[i]
	l.recs = append(l.recs, bufferRec{off: len(l.data), klen: r.klen, vlen: r.vlen})
	l.data = append(l.data, from.data[r.off:r.off+r.size()]...)
}

// prefetchRecord prefetches record i, if it exists.
func (l *WriteBuffer) prefetchRecord(i int) {
	if i < len(l.recs) {
		r := &l.recs[i]
		prefetch.Text(l.data[r.off : r.off+r.size()])
	}
}

func (l *records) stamp(i int) int64 {
	r := &l.recs[i]
	return int64(binary.BigEndian.Uint64(l.data[r.off+int(r.klen):]))
}

// body returns the timestamp and value in their stored form, or false for a tombstone.
func (l *records) body(i int) ([]byte, bool) {
	r := &l.recs[i]
	if r.vlen == tombstone {
		return nil, false
	}
	start := r.off + int(r.klen)
	end := start + stampLen + int(r.vlen)
	return l.data[start:end:end], true
}

// firstRow returns the position of the first row: 1 if the buffer begins with the record of the store's time metadata
// (see marks), else 0.
func (l *WriteBuffer) firstRow() int {
	if l.rows != nil && l.Len() > 0 && bytes.Equal(l.key(0), marksKey) {
		return 1
	}
	return 0
}

// seek returns the position of the first record whose key is not less than key. nil is less than every
// key.
func (l *WriteBuffer) seek(key []byte) int {
	if key == nil {
		return 0
	}
	invariant.Check(l.sorted == nil, "a search in a write buffer that is not in key order")
	return sort.Search(len(l.recs), func(i int) bool { return bytes.Compare(l.key(i), key) >= 0 })
}

// within returns the positions [lo, hi) of the keys of [lower, upper); nil leaves an end open.
func (l *WriteBuffer) within(lower, upper []byte) (lo, hi int) {
	n := len(l.recs)
	if n == 0 || bytes.Compare(l.key(n-1), lower) < 0 {
		return n, n
	}
	if lo = l.seek(lower); upper == nil {
		return lo, n
	}
	// Most ranges are short, so a galloping search finds their end among records that are already in the CPU cache.
	beyond := func(i int) bool { return bytes.Compare(l.key(i), upper) >= 0 }
	from, step := lo, 1
	for ; from+step <= n && !beyond(from+step-1); step *= 2 {
		from += step
	}
	return lo, from + sort.Search(min(step-1, n-from), func(i int) bool { return beyond(from + i) })
}

// bytes returns the write buffer's memory.
func (l *WriteBuffer) bytes() int64 {
	return int64(cap(l.data)) + int64(cap(l.recs))*int64(unsafe.Sizeof(bufferRec{})) + int64(l.index.size)*4 + l.keysBytes() + l.sortedBytes() + int64(cap(l.fresh)) +
		l.indexKeys.bytes()
}

// hides reports whether the row under key has expired as of the write buffer.
func (l *WriteBuffer) hides(key []byte) bool {
	return l.rows != nil && expiredRow(l.rows, key, l.floor)
}
