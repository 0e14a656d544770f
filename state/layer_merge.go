// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"hash/maphash"
	"slices"
	"unsafe"
)

// A merged says where the last change of each key lies in several layers, in key order.
type merged struct {
	layers []*Layer // oldest first
	picks  []pick
	data   int // bytes of the picked records
}

// A pick is a record of one of the layers.
type pick struct {
	at    uint32
	layer uint8
	fresh bool // the key did not exist before these layers
}

// mergeLayers merges layers, which are given oldest first. It skips keys for which gone returns true, and keys that were
// added and removed again.
func mergeLayers(layers []*Layer, gone func(key []byte) bool) merged {
	var runs runs
	n := 0
	for i, l := range layers {
		if n += l.Len(); l.Len() > 0 {
			runs = slices.Insert(runs, 0, &run{key: l.key(0), layer: uint8(i)})
			runs.settle()
		}
	}
	m := merged{layers: layers, picks: make([]pick, 0, n)}
	for len(runs) > 0 {
		key, p := runs[0].key, pick{at: runs[0].at, layer: runs[0].layer}
		for more := true; more; more = len(runs) > 0 && bytes.Equal(runs[0].key, key) {
			r, l := runs[0], layers[runs[0].layer]
			p.fresh = l.fresh != nil && l.fresh[r.at]
			if r.at++; int(r.at) == l.Len() {
				runs = runs[1:]
			} else {
				r.key = l.key(int(r.at))
				runs.settle()
			}
		}
		if r := &layers[p.layer].recs[p.at]; (r.vlen != tombstone || !p.fresh) && !gone(key) {
			m.picks = append(m.picks, p)
			m.data += r.size()
		}
	}
	return m
}

// A run is the next record of a layer that is being merged.
type run struct {
	key   []byte
	at    uint32
	layer uint8
}

// runs are in order of their keys, and of equal keys the newest layer comes first.
type runs []*run

// settle moves the first run to its place.
func (rs runs) settle() {
	r := rs[0]
	lo, hi := 1, len(rs) // to find the first run that comes after r
	for mid := 1; lo < hi; mid = (lo + hi) / 2 {
		if c := bytes.Compare(r.key, rs[mid].key); c < 0 || c == 0 && r.layer > rs[mid].layer {
			hi = mid
		} else {
			lo = mid + 1
		}
	}
	for i := 1; i < lo; i++ {
		rs[i-1] = rs[i]
	}
	rs[lo-1] = r
}

// bytes returns about the memory of the merged layer.
func (m merged) bytes() int64 {
	const index = 8 // per record, on average
	return int64(m.data) + int64(len(m.picks))*(int64(unsafe.Sizeof(layerRec{}))+index)
}

// layer copies the changes into one layer, which is of the time of the newest.
func (m merged) layer(seed maphash.Seed) *Layer {
	newest := m.layers[len(m.layers)-1]
	l := &Layer{
		recs: make([]layerRec, len(m.picks)), data: make([]byte, 0, m.data),
		layout: newest.layout, marks: newest.marks, keepFrom: newestKeepFrom(m.layers), rows: newest.rows, floor: newest.floor,
	}
	if newest.fresh != nil {
		l.fresh = make([]bool, len(m.picks))
	}
	for i, p := range m.picks {
		from := m.layers[p.layer]
		r := from.recs[p.at]
		l.recs[i] = layerRec{off: len(l.data), klen: r.klen, vlen: r.vlen}
		l.data = append(l.data, from.data[r.off:r.off+r.size()]...)
		if l.fresh != nil {
			l.fresh[i] = p.fresh
		}
	}
	if newest.index != nil {
		l.makeIndex(seed)
	}
	return l
}

// writes returns the changes as a base takes them.
func (m merged) writes() *Writes {
	w := &Writes{list: make([]Write, 0, len(m.picks)+1)}
	for _, p := range m.picks {
		m.layers[p.layer].addTo(w, int(p.at))
	}
	return w
}
