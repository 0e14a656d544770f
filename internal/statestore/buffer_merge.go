// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"slices"
	"unsafe"

	"github.com/millrace/millrace/internal/statestore/keyhash"
	"github.com/millrace/millrace/internal/sys/keysort"
)

// A merged is the result of merging several write buffers: the position of the last change of each key, in key order.
type merged struct {
	buffers    []*WriteBuffer // oldest first
	picks      []pick
	data       int // bytes of the picked records
	tombstones int // among them
}

// add appends the pick p, whose record is r.
func (m *merged) add(p pick, r *bufferRec) {
	m.picks = append(m.picks, p)
	m.data += r.size()
	if r.vlen == tombstone {
		m.tombstones++
	}
}

// A pick refers to a record in one of the write buffers.
type pick struct {
	at     uint32
	buffer uint8
	fresh  bool // the key did not exist before these write buffers
}

// mergeAhead is how many records of each buffer are prefetched. The CPU's own prefetcher can follow only a few buffers
// at once.
const mergeAhead = 4

// mergeBuffers merges write buffers, which are given oldest first. It skips the keys for which the callback returns
// true, and keys that were added and removed again.
func mergeBuffers(buffers []*WriteBuffer, gone func(key []byte) bool) *merged {
	var runs runs
	buffers = allInOrder(buffers)
	n, shared := 0, sharedPrefix(buffers)
	for i, l := range buffers {
		if n += l.Len(); l.Len() > 0 {
			runs = slices.Insert(runs, 0, &run{buffer: uint8(i)})
			runs[0].setKey(l.key(0), shared)
			runs.settle()
		}
	}
	m := &merged{buffers: buffers, picks: make([]pick, 0, n)}
	for len(runs) > 0 {
		key, head, p := runs[0].key, runs[0].head, pick{at: runs[0].at, buffer: runs[0].buffer}
		for more := true; more; more = len(runs) > 0 && runs[0].head == head && bytes.Equal(runs[0].key, key) {
			r, l := runs[0], buffers[runs[0].buffer]
			p.fresh = l.fresh != nil && l.fresh[r.at]
			if r.at++; int(r.at) == l.Len() {
				runs = runs[1:]
			} else {
				l.prefetchRecord(int(r.at) + mergeAhead)
				r.setKey(l.key(int(r.at)), shared)
				runs.settle()
			}
		}
		if r := &buffers[p.buffer].recs[p.at]; (r.vlen != tombstone || !p.fresh) && !gone(key) {
			m.add(p, r)
		}
	}
	return m
}

// allOf returns a merge result with all records of one write buffer.
func allOf(l *WriteBuffer) *merged {
	m := &merged{buffers: []*WriteBuffer{l}, picks: make([]pick, 0, l.Len())}
	for i := range l.recs {
		m.add(pick{at: uint32(i)}, &l.recs[i])
	}
	return m
}

// marksOf merges buffers whose rows have all expired. The result has one record: the store's latest time metadata.
func marksOf(buffers []*WriteBuffer) *merged {
	m := &merged{buffers: buffers}
	for i, l := range slices.Backward(buffers) {
		if l.firstRow() > 0 {
			m.add(pick{buffer: uint8(i)}, &l.recs[0])
			break
		}
	}
	return m
}

// sharedPrefix returns the length of the common prefix of all keys in the buffers. It ignores marksKey, which is the
// key of the store's time metadata.
func sharedPrefix(buffers []*WriteBuffer) int {
	var prefix []byte
	some := false
	for _, l := range buffers {
		first := l.firstRow()
		if first == l.Len() {
			continue
		}
		if !some {
			prefix, some = l.key(first), true
		}
		prefix = prefix[:min(keysort.Alike(prefix, l.key(first)), keysort.Alike(prefix, l.key(l.Len()-1)))]
	}
	return len(prefix)
}

// A run is a cursor in one of the write buffers that are being merged. It points to the buffer's next record.
type run struct {
	key    []byte
	head   uint64 // the 8 bytes after the common prefix, which decide most comparisons
	at     uint32
	buffer uint8
}

// setKey sets the run's key and head. The head of marksKey is 0, so it sorts first.
func (r *run) setKey(key []byte, shared int) {
	r.key, r.head = key, keysort.HeadAt(key, min(shared, len(key)))
}

// before reports whether r comes before other.
func (r *run) before(other *run) bool {
	c := bytes.Compare(r.key, other.key)
	return c < 0 || c == 0 && r.buffer > other.buffer
}

// runs are sorted by key. If keys are equal, the run of the newest buffer comes first.
type runs []*run

// settle moves the first run to its sorted position.
func (rs runs) settle() {
	r, at := rs[0], 0
	for ; at+1 < len(rs); at++ {
		if next := rs[at+1]; r.head < next.head || r.head == next.head && r.before(next) {
			break
		}
		rs[at] = rs[at+1]
	}
	rs[at] = r
}

// bytes estimates the memory of the merged buffer.
func (m *merged) bytes() int64 {
	const index = 8 // per record, on average
	perRecord, records, keys := int64(unsafe.Sizeof(bufferRec{}))+index, int64(0), int64(0)
	for _, l := range m.buffers {
		records, keys = records+int64(l.Len()), keys+l.indexKeys.bytes()
	}
	return int64(m.data) + int64(len(m.picks))*(perRecord+keys/max(records, 1))
}

// buffer copies the changes into one buffer, which gets the time metadata of the newest.
func (m *merged) buffer(seed *keyhash.Seed) *WriteBuffer {
	newest := m.buffers[len(m.buffers)-1]
	l := &WriteBuffer{
		recs: make([]bufferRec, 0, len(m.picks)), data: make([]byte, 0, m.data),
		layout: newest.layout, marks: newest.marks, keepFrom: newestKeepFrom(m.buffers), rows: newest.rows, floor: newest.floor,
		indexKeys: m.pickedKeys(),
	}
	if newest.fresh != nil {
		l.fresh = make([]bool, len(m.picks))
	}
	for i, p := range m.picks {
		m.prefetchAfter(i)
		l.add(m.buffers[p.buffer], int(p.at))
		if l.fresh != nil {
			l.fresh[i] = p.fresh
		}
	}
	if newest.index.size > 0 {
		l.allowIndex(seed)
	}
	return l
}

// pickAhead is how many picked records are prefetched.
const pickAhead = 8

// prefetchAfter prefetches a record that is picked soon after pick i. That helps if the records of a buffer are not
// laid out in key order, as in the store of a join.
func (m *merged) prefetchAfter(i int) {
	if i += pickAhead; i < len(m.picks) {
		m.buffers[m.picks[i].buffer].prefetchRecord(int(m.picks[i].at))
	}
}

// writes returns the changes as a batch for the backing store.
func (m *merged) writes() *Writes {
	return &Writes{merged: *m, bytes: int64(m.data - m.tombstones*stampLen)}
}

// write returns a picked record as a write to the backing store.
func (m *merged) write(p pick) Write {
	l := m.buffers[p.buffer]
	body, ok := l.body(int(p.at))
	return Write{Key: l.key(int(p.at)), Value: body, Delete: !ok}
}
