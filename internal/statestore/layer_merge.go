// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"slices"
	"unsafe"

	"github.com/millrace/millrace/internal/statestore/keyhash"
	"github.com/millrace/millrace/internal/sys/keysort"
)

// A merged says where the last change of each key lies in several layers, in key order.
type merged struct {
	layers     []*Layer // oldest first
	picks      []pick
	data       int // bytes of the picked records
	tombstones int // among them
}

// add picks the record r.
func (m *merged) add(p pick, r *layerRec) {
	m.picks = append(m.picks, p)
	m.data += r.size()
	if r.vlen == tombstone {
		m.tombstones++
	}
}

// A pick is a record of one of the layers.
type pick struct {
	at    uint32
	layer uint8
	fresh bool // the key did not exist before these layers
}

// mergeAhead is how many records of each layer are on their way to the processor's cache. By itself it follows only a few layers.
const mergeAhead = 4

// mergeLayers merges layers, which are given oldest first. It skips keys for which gone returns true, and keys that were
// added and removed again.
func mergeLayers(layers []*Layer, gone func(key []byte) bool) *merged {
	var runs runs
	layers = allInOrder(layers)
	n, shared := 0, sharedPrefix(layers)
	for i, l := range layers {
		if n += l.Len(); l.Len() > 0 {
			runs = slices.Insert(runs, 0, &run{layer: uint8(i)})
			runs[0].setKey(l.key(0), shared)
			runs.settle()
		}
	}
	m := &merged{layers: layers, picks: make([]pick, 0, n)}
	for len(runs) > 0 {
		key, head, p := runs[0].key, runs[0].head, pick{at: runs[0].at, layer: runs[0].layer}
		for more := true; more; more = len(runs) > 0 && runs[0].head == head && bytes.Equal(runs[0].key, key) {
			r, l := runs[0], layers[runs[0].layer]
			p.fresh = l.fresh != nil && l.fresh[r.at]
			if r.at++; int(r.at) == l.Len() {
				runs = runs[1:]
			} else {
				l.warmRecord(int(r.at) + mergeAhead)
				r.setKey(l.key(int(r.at)), shared)
				runs.settle()
			}
		}
		if r := &layers[p.layer].recs[p.at]; (r.vlen != tombstone || !p.fresh) && !gone(key) {
			m.add(p, r)
		}
	}
	return m
}

// allOf picks each record of a layer.
func allOf(l *Layer) *merged {
	m := &merged{layers: []*Layer{l}, picks: make([]pick, 0, l.Len())}
	for i := range l.recs {
		m.add(pick{at: uint32(i)}, &l.recs[i])
	}
	return m
}

// marksOf merges layers whose rows have all expired, without a look at these.
func marksOf(layers []*Layer) *merged {
	m := &merged{layers: layers}
	for i, l := range slices.Backward(layers) {
		if l.firstRow() > 0 {
			m.add(pick{layer: uint8(i)}, &l.recs[0])
			break
		}
	}
	return m
}

// sharedPrefix returns the length of the prefix that all keys of the layers have, but for those of marks.
func sharedPrefix(layers []*Layer) int {
	var prefix []byte
	some := false
	for _, l := range layers {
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

// A run is the next record of a layer that is being merged.
type run struct {
	key   []byte
	head  uint64 // the bytes behind the shared prefix, which decide most comparisons
	at    uint32
	layer uint8
}

// setKey sets the run's key. That of marks gets the head 0, and is the least of all.
func (r *run) setKey(key []byte, shared int) {
	r.key, r.head = key, keysort.HeadAt(key, min(shared, len(key)))
}

// before reports whether r comes before other.
func (r *run) before(other *run) bool {
	c := bytes.Compare(r.key, other.key)
	return c < 0 || c == 0 && r.layer > other.layer
}

// runs are in order of their keys, and of equal keys the newest layer comes first.
type runs []*run

// settle moves the first run to its place.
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

// bytes returns about the memory of the merged layer.
func (m *merged) bytes() int64 {
	const index = 8 // per record, on average
	return int64(m.data) + int64(len(m.picks))*(int64(unsafe.Sizeof(layerRec{}))+index)
}

// layer copies the changes into one layer, which is of the time of the newest.
func (m *merged) layer(seed *keyhash.Seed) *Layer {
	newest := m.layers[len(m.layers)-1]
	l := &Layer{
		recs: make([]layerRec, 0, len(m.picks)), data: make([]byte, 0, m.data),
		layout: newest.layout, marks: newest.marks, keepFrom: newestKeepFrom(m.layers), rows: newest.rows, floor: newest.floor,
	}
	if newest.fresh != nil {
		l.fresh = make([]bool, len(m.picks))
	}
	for i, p := range m.picks {
		m.warmAfter(i)
		l.add(m.layers[p.layer], int(p.at))
		if l.fresh != nil {
			l.fresh[i] = p.fresh
		}
	}
	if newest.index.size > 0 {
		l.allowIndex(seed)
	}
	return l
}

// pickAhead is how many picked records are on their way to the processor's cache.
const pickAhead = 8

// warmAfter asks for a record that is picked soon after pick i. The data of a journal's layer are not in key order.
func (m *merged) warmAfter(i int) {
	if i += pickAhead; i < len(m.picks) {
		m.layers[m.picks[i].layer].warmRecord(int(m.picks[i].at))
	}
}

// writes returns the changes as a base takes them.
func (m *merged) writes() *Writes {
	return &Writes{merged: *m, bytes: int64(m.data - m.tombstones*stampLen)}
}

// write returns a picked record as a base takes it.
func (m *merged) write(p pick) Write {
	l := m.layers[p.layer]
	body, ok := l.body(int(p.at))
	return Write{Key: l.key(int(p.at)), Value: body, Delete: !ok}
}
