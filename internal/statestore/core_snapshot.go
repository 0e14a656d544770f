// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/millrace/millrace/internal/statestore/slab"
)

// A scan must not see later changes, so it reads a copy of the dirty rows in its range. A user's scan often ends after a
// few rows. So in a store that expects scans, it copies the rows in pages as it reaches them. The store copies all the
// rest before it changes a key that the scan has yet to copy, and before a commit or rollback.

// The number of rows in a snapshot's first page, and the factor by which each further page is longer.
const firstPage, pageGrowth = 8, 4

// A page is a copy of dirty keys and their values.
type page struct {
	records // in key order, with empty values
	values  slab.Slice
}

// A snapshot holds the dirty rows of one key range, as they were when a scan began.
type snapshot struct {
	page          // the rows that the scan is reading
	ahead    page // the next rows, if the store has had to copy them early
	copied   int  // rows in all pages so far
	store    *core
	uncopied bool     // the store may have further rows, and lists the snapshot in core.snapshots
	left     keyRange // where these rows are
	order    Order
	accept   func(key []byte) bool
}

// snapshot returns the dirty rows in r, which is one range of sp. It returns nil if there are none.
func (s *core) snapshot(r keyRange, sp *span, o Order) *snapshot {
	if sp.unchanged {
		return nil
	}
	rows, paged := sp.maxRows, s.expectsScans && sp.maxRows == 0
	if paged {
		rows = firstPage
	}
	keys := s.acceptedKeys(r, sp.accept, rows, o)
	if len(keys) == 0 {
		return nil
	}
	p := &snapshot{store: s, left: r, order: o, accept: sp.accept}
	if paged && len(keys) >= rows {
		p.uncopied, s.snapshots = true, append(s.snapshots, p)
	}
	p.page = p.copyPage(keys)
	return p
}

// acceptedKeys is dirtyKeys without the keys that accept rejects. accept may be nil.
func (s *core) acceptedKeys(r keyRange, accept func([]byte) bool, rows int, o Order) []dirtyKey {
	keys := s.dirtyKeys(r, &span{accept: accept, maxRows: rows}, o)
	if s.order.found = keys; accept != nil {
		keys = slices.DeleteFunc(keys, func(d dirtyKey) bool { return !accept(d.key) })
	}
	return keys
}

// copyPage copies the rows of the next keys, which are in scan order.
func (p *snapshot) copyPage(keys []dirtyKey) page {
	if p.copied += len(keys); p.order == Backward {
		slices.Reverse(keys)
	}
	rows := p.store.copyDirty(keys)
	switch {
	case !p.uncopied:
	case p.order == Backward:
		p.left.upper = rows.key(0)
	default:
		p.left.lower = append(bytes.Clone(rows.key(len(keys)-1)), 0)
	}
	return rows
}

// copyNext copies at least the given number of further rows. If that number is 0, or there are fewer, it copies all.
func (p *snapshot) copyNext(rows int) page {
	keys := p.store.acceptedKeys(p.left, p.accept, rows, p.order)
	if rows == 0 || len(keys) < rows {
		p.close()
	}
	return p.copyPage(keys)
}

// turn replaces the page by the next one, and reports whether that has any rows.
func (p *snapshot) turn() bool {
	if p.uncopied {
		p.ahead = p.copyNext(pageGrowth * p.copied)
	}
	p.page, p.ahead = p.ahead, page{}
	return len(p.recs) > 0
}

// close tells the store that the snapshot needs no further rows.
func (p *snapshot) close() {
	if p.uncopied {
		p.uncopied = false
		p.store.snapshots = slices.DeleteFunc(p.store.snapshots, func(other *snapshot) bool { return other == p })
	}
}

// beforeChange completes the snapshots that have yet to copy key, or all snapshots if key is nil.
func (s *core) beforeChange(key []byte) {
	for _, p := range slices.Backward(s.snapshots) { // a complete snapshot removes itself
		if key == nil || p.left.has(key) {
			p.ahead = p.copyNext(0)
		}
	}
}

// copyDirty copies the rows of dirty keys.
func (s *core) copyDirty(keys []dirtyKey) page {
	size := 0
	for _, d := range keys {
		size += len(d.key) + stampLen
	}
	recs, data, values := make([]bufferRec, len(keys)), make([]byte, 0, size), s.values.slab.Make(len(keys))
	for i, d := range keys {
		recs[i] = bufferRec{off: len(data), klen: uint32(len(d.key))}
		var timestamp int64
		if j := &s.journal; j.len() > 0 {
			s.values.slab.Copy(values.At(i), j.values.At(d.pos))
			timestamp = j.rows.stamp(d.pos)
		} else if e := s.young.at(s.dirty[d.pos]); e.OK {
			s.values.slab.Copy(values.At(i), e.lend())
			timestamp = e.Timestamp
		} else {
			recs[i].vlen = tombstone
		}
		data = binary.BigEndian.AppendUint64(append(data, d.key...), uint64(timestamp)) // Seal reuses the memory of keys
	}
	return page{records{recs, data}, values}
}
