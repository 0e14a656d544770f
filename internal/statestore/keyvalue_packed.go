// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"encoding/binary"
	"sync/atomic"

	"github.com/millrace/millrace/internal/statestore/pack"
)

// A packedView has [packed] rows for the readers of a committed view. They take no lock, so the rows never change once the scan
// has ended. A commit marks its keys instead, and readers look for those in layers and base.
type packedView struct {
	rows     *markedRows                // nil: there are none
	ready    atomic.Pointer[markedRows] // the same, once the scan has ended
	rowBytes int64                      // usual key and value of a row in the last scan
	unpaid   atomic.Int64               // calls of [RawView.Get] until these have cost as much as that scan
	filling  bool                       // from PackEarly to the next PackView
}

// markedRows are packed rows with the keys that have changed since their scan began.
type markedRows struct {
	packed
	early    bool            // the rows were packed as the base got them, before any lookup needed them
	expected int64           // rows, by the base's estimate
	marks    []atomic.Uint32 // a bit for each class of hashes
	marked   int64           // bits that are set
}

const (
	viewSteps      = 64 // of the scan, in one call
	viewMarkBits   = 8  // per row
	viewStaleShare = 16 // rows are packed anew once one of so many has changed
	viewRowsPerGet = 8  // that a scan takes in the time of one lookup
)

// PackEarly has a store that is still empty pack the rows that it writes to its base, and reports whether it does so.
// The next call of [KeyValueCore.PackView] only gives them to the readers. They give way to [KeyValueCore.Reserve], and are
// dropped if one does not fit.
func (s *KeyValueCore) PackEarly() bool {
	if s.packing.entryBytes == 0 || !s.emptyBase() {
		return false
	}
	s.packedView.rows, s.packedView.filling = &markedRows{packed: packed{rows: pack.New(s.seed)}, early: true}, true
	return true
}

// PackView is for a caller whose readers often use [RawView.Get]. If the committed rows fit into most bytes and into the store's
// share of the memory, it packs them for [RawView.Packed], some 250,000 in one call. It returns true while more calls are
// needed. A later call packs the rows anew if many have changed, and Get has often been called since. After a failure of the
// base there are no packed rows, and the next read or write there returns the error.
func (s *KeyValueCore) PackView(most int64) (more bool) {
	defer s.memory()
	if s.packedView.filling {
		s.endEarly()
		return false
	}
	most = min(most, s.packCeiling()) // the estimate may be too high
	return s.beginView(most) && s.scanView(most)
}

// Packed is [RawView.Get] for the rows of [KeyValueCore.PackView]. known is false if they do not tell. The caller does not
// change value.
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
		return nil, 0, false, known && !ok // Get names the damage
	}
	return body[stampLen:], int64(binary.BigEndian.Uint64(body)), true, true
}

// follows reports whether the rows get the writes to the base. Readers do not see them yet.
func (v *packedView) follows() bool { return v.filling && v.rows != nil }

// endEarly gives rows that follow the base to the readers.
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

// beginView begins a scan if that is worth it, and reports whether one goes on.
func (s *stack) beginView(most int64) bool {
	v := &s.packedView
	if v.rows != nil && (v.rows.scanning || v.rows.marked*viewStaleShare < v.rows.expected) {
		return v.rows.scanning
	}
	if v.unpaid.Load() > 0 {
		return false
	}
	s.dropView()
	base, counted := s.base.(Counted)
	if !counted || s.packing.entryBytes == 0 || !v.fit(base.About(), most) || s.apply() != nil {
		return false
	}
	v.rows = &markedRows{packed: packed{rows: pack.New(s.seed), scanning: true}}
	v.rows.expect(base.About())
	return true
}

func (r *markedRows) expect(rows int64) {
	r.expected, r.marks = rows, make([]atomic.Uint32, rows*viewMarkBits/32+1)
}

// fit reports whether so many rows would take at most so many bytes.
func (v *packedView) fit(rows, most int64) bool { return rows*(v.rowBytes+pack.RowBytes) <= most }

// scanView takes the next steps of the scan, and reports whether it goes on.
func (s *stack) scanView(most int64) bool {
	v := &s.packedView
	for i := 0; i < viewSteps && v.rows.scanning; i++ {
		err := v.rows.scan(s.base, s.seed, s.packLimit())
		v.unpaid.Store(v.rows.scanned / viewRowsPerGet)
		if v.rowBytes = v.rows.scannedBytes / max(v.rows.scanned, 1); err != nil || !v.fit(v.rows.expected, most) {
			s.dropView()
			return false
		}
	}
	if !v.rows.scanning {
		v.ready.Store(v.rows)
	}
	return v.rows.scanning
}

// markView marks the keys of a layer, before readers see it.
func (s *stack) markView(l *Layer) {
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

// dropView drops the packed rows of the view. Early ones leave the store no claim on memory.
func (s *stack) dropView() {
	v := &s.packedView
	if v.rows != nil && v.rows.early {
		s.share.ForgetPeak()
	}
	v.rows = nil
	v.ready.Store(nil)
}
