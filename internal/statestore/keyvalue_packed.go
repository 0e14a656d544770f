// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"encoding/binary"
	"sync/atomic"

	"github.com/millrace/millrace/internal/statestore/pack"
)

// A packedView is an in-memory copy of a store's encoded rows (see [packed]), for goroutines that read committed data.
// A scan of the backing store fills it. Readers take no lock, so the rows are immutable once they are published. A
// commit therefore does not update them, but marks its keys as changed. Readers look marked keys up in the write
// buffers and the backing store.
type packedView struct {
	rows     *markedRows                // nil: there are none
	ready    atomic.Pointer[markedRows] // the same rows, published once the scan has ended
	rowBytes int64                      // average size of key and value in the last scan
	unpaid   atomic.Int64               // a new scan waits for this many more calls of [RawView.Get]
	filling  bool                       // true from PackEarly to the next PackView
}

// markedRows are packed rows with the keys that have changed since their scan began.
type markedRows struct {
	packed
	early    bool            // the rows come from PackEarly, and not from a scan
	expected int64           // the backing store's estimate of the number of rows
	marks    []atomic.Uint32 // one bit for each bucket of hashes, set if a key in it has changed
	marked   int64           // bits that are set
}

const (
	viewSteps      = 64 // scan steps per call of PackView
	viewMarkBits   = 8  // size of markedRows.marks, in bits per row
	viewStaleShare = 16 // the rows are packed again once one in this many has changed
	viewRowsPerGet = 8  // rows that a scan reads in the time of one lookup
)

// PackEarly makes an empty store copy its rows into memory as it writes them to the backing store, and reports whether
// it will. The next call of [KeyValueCore.PackView] then needs no scan. The copy is dropped if a row does not fit, or
// if [KeyValueCore.Reserve] needs its memory.
func (s *KeyValueCore) PackEarly() bool {
	if s.packing.entryBytes == 0 || !s.emptyBase() {
		return false
	}
	s.packedView.rows, s.packedView.filling = &markedRows{packed: packed{rows: pack.New(s.seed)}, early: true}, true
	return true
}

// PackView copies the committed rows into memory for [RawView.Packed], for a store whose readers often call
// [RawView.Get]. It does so only if the rows fit in maxBytes and in the store's share of memory. It copies about
// 250,000 rows per call, and returns true while more calls are needed. A later call packs the rows again if many have
// changed and Get has been called often since. If the scan fails, PackView keeps no rows, and leaves it to the next
// read or write to report the error.
func (s *KeyValueCore) PackView(maxBytes int64) (more bool) {
	defer s.memory()
	if s.packedView.filling {
		s.endEarly()
		return false
	}
	maxBytes = min(maxBytes, s.packCeiling()) // the estimate may be too high
	return s.beginView(maxBytes) && s.scanView(maxBytes)
}

// Packed is [RawView.Get] for the rows of [KeyValueCore.PackView]. If the last result is false, the caller must use Get
// instead. The caller must not modify the value.
func (v RawView) Packed(key []byte) (value []byte, timestamp int64, ok, known bool) {
	rows := v.stack.packedView.ready.Load()
	if rows == nil {
		return nil, 0, false, false
	}
	hash := v.stack.hash(key)
	if word, bit := rows.markOf(hash); word.Load()&bit != 0 {
		return nil, 0, false, false
	}
	body, ok, known := rows.find(hash, key)
	if len(body) < stampLen {
		return nil, 0, false, known && !ok // Get reports the corruption
	}
	return body[stampLen:], int64(binary.BigEndian.Uint64(body)), true, true
}

// follows reports whether the rows are being filled from writes to the backing store, after PackEarly. Readers do not
// see these rows yet.
func (v *packedView) follows() bool { return v.filling && v.rows != nil }

// endEarly publishes the rows that PackEarly has collected.
func (s *stack) endEarly() {
	v := &s.packedView
	if v.follows() && s.apply() != nil {
		s.dropView()
	}
	if v.follows() {
		v.rows.expect(int64(v.rows.rows.Len()))
		v.ready.Store(v.rows)
	}
	v.filling = false
}

// beginView starts a scan if that is worthwhile, and reports whether a scan is in progress.
func (s *stack) beginView(maxBytes int64) bool {
	v := &s.packedView
	if v.rows != nil && (v.rows.scanning || v.rows.marked*viewStaleShare < v.rows.expected) {
		return v.rows.scanning
	}
	if v.unpaid.Load() > 0 {
		return false
	}
	s.dropView()
	base, counted := s.base.(Counted)
	if !counted || s.packing.entryBytes == 0 || !v.fit(base.About(), maxBytes) || s.apply() != nil {
		return false
	}
	v.rows = &markedRows{packed: packed{rows: pack.New(s.seed), scanning: true}}
	v.rows.expect(base.About())
	return true
}

func (r *markedRows) expect(rows int64) {
	r.expected, r.marks = rows, make([]atomic.Uint32, rows*viewMarkBits/32+1)
}

// fit reports whether the given number of rows would fit in maxBytes.
func (v *packedView) fit(rows, maxBytes int64) bool {
	return rows*(v.rowBytes+pack.RowBytes) <= maxBytes
}

// scanView takes the next steps of the scan, and reports whether it goes on.
func (s *stack) scanView(maxBytes int64) bool {
	v := &s.packedView
	for i := 0; i < viewSteps && v.rows.scanning; i++ {
		err := v.rows.scan(s.base, s.seed, s.packLimit())
		v.unpaid.Store(v.rows.scanned / viewRowsPerGet)
		if v.rowBytes = v.rows.scannedBytes / max(v.rows.scanned, 1); err != nil || !v.fit(v.rows.expected, maxBytes) {
			s.dropView()
			return false
		}
	}
	if !v.rows.scanning {
		v.ready.Store(v.rows)
	}
	return v.rows.scanning
}

// markView marks the keys of a write buffer as changed. It is called before readers see that buffer.
func (s *stack) markView(l *WriteBuffer) {
	rows := s.packedView.rows
	for i := 0; rows != nil && !s.packedView.filling && i < l.Len(); i++ {
		if word, bit := rows.markOf(s.hash(l.key(i))); word.Or(bit)&bit == 0 {
			rows.marked++
		}
	}
}

func (r *markedRows) markOf(hash uint64) (word *atomic.Uint32, bit uint32) {
	return &r.marks[uint64(uint32(hash))*uint64(len(r.marks))>>32], 1 << (hash >> 32 % 32)
}

func (v *packedView) bytes() int64 {
	if v.rows == nil {
		return 0
	}
	return v.rows.rows.Bytes() + 4*int64(len(v.rows.marks))
}

// dropView drops the packed rows of the view. If they came from PackEarly, it also resets the store's peak size, so
// that they do not raise its future share of memory.
func (s *stack) dropView() {
	v := &s.packedView
	if v.rows != nil && v.rows.early {
		s.share.ForgetPeak()
	}
	v.rows = nil
	v.ready.Store(nil)
}
