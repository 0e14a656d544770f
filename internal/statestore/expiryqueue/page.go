// SPDX-License-Identifier: Apache-2.0

package expiryqueue

import (
	"encoding/binary"
	"slices"

	"github.com/millrace/millrace/internal/sys/keysort"
)

const pageBytes = 100 // overhead of a page, including its heap and map entries

// A page holds the keys of one time, each prefixed with its length as a uvarint.
type page struct {
	keys []byte
	n    int
}

func (p *page) bytes() int64 { return pageBytes + int64(cap(p.keys)) }

// add adds a key, and returns by how many bytes the page has grown.
func (p *page) add(key []byte) int64 {
	was := p.bytes()
	p.keys = append(binary.AppendUvarint(p.keys, uint64(len(key))), key...)
	p.n++
	return p.bytes() - was
}

// at returns the key at a position, and the position of the next.
func (p *page) at(i uint32) (key []byte, next uint32) {
	n, head := binary.Uvarint(p.keys[i:])
	i += uint32(head)
	next = i + uint32(n)
	return p.keys[i:next:next], next
}

// each calls fn once for each distinct key, in key order. The other callback receives the keys earlier, in batches, to
// prefetch them. The first argument is a scratch slice with capacity for [Ahead] keys.
func (p *page) each(keys [][]byte, soon func(keys [][]byte), fn func(key []byte)) {
	key := func(i uint32) []byte {
		key, _ := p.at(i)
		return key
	}
	room := keysort.NewScratch()
	defer room.Free()
	items := room.For(p.n)
	for i := uint32(0); len(items) < p.n; _, i = p.at(i) {
		items = append(items, keysort.Item{Index: i})
	}
	for some := range slices.Chunk(keysort.LastOfEach(keysort.Sort(items, key), key), Ahead) {
		keys = keys[:0]
		for _, it := range some {
			keys = append(keys, key(it.Index))
		}
		soon(keys)
		for _, key := range keys {
			fn(key)
		}
	}
	clear(keys[:Ahead]) // they would keep the page alive
}
