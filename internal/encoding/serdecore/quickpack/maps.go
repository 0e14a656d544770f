// SPDX-License-Identifier: Apache-2.0

package quickpack

import (
	"bytes"
	"reflect"
	"slices"

	"github.com/tinylib/msgp/msgp"
)

// A mapScratch is the scratch memory for encoding or decoding one map.
type mapScratch struct {
	key, value reflect.Value // addressable; zero between uses
	bytes      []byte        // the encoded entries, in Go's iteration order
	entries    []entry
}

// An entry locates an encoded key and value in mapScratch.bytes.
type entry struct {
	from, to       int
	order, orderTo int // range of the sort key
}

// maxPooled is the maximum size, in bytes, of a mapScratch that is kept for reuse.
const maxPooled = 64 << 10

func (p *Plan) planMap(t reflect.Type) {
	if p.key = p.rules.plan(t.Key()); p.key.mode == asString || p.key.mode == asInt || p.key.mode == asUint || p.key.mode == asByteArray {
		p.planAround(t.Elem(), asMap)
		p.scratch.New = func() any { return &mapScratch{key: reflect.New(t.Key()).Elem(), value: reflect.New(t.Elem()).Elem()} }
	}
}

func (p *Plan) free(r *mapScratch) {
	if cap(r.bytes) <= maxPooled {
		r.key.SetZero()
		r.value.SetZero()
		p.scratch.Put(r)
	}
}

func (p *Plan) appendMap(dst []byte, v reflect.Value) (_ []byte, ok bool) {
	r := p.scratch.Get().(*mapScratch)
	b, entries := r.bytes[:0], r.entries[:0]
	var all reflect.MapIter
	for all.Reset(v); all.Next(); {
		r.key.SetIterKey(&all)
		r.value.SetIterValue(&all)
		e := entry{from: len(b), order: len(b)}
		b, _ = p.key.Append(b, r.key)
		if e.orderTo = len(b); !p.rules.Sorted { // without Sorted, all keys are strings, and sort by their text
			e.order = e.orderTo - r.key.Len()
		}
		if b, ok = p.elem.Append(b, r.value); !ok {
			return dst, false
		}
		e.to = len(b)
		entries = append(entries, e)
	}
	slices.SortFunc(entries, func(x, y entry) int { return bytes.Compare(b[x.order:x.orderTo], b[y.order:y.orderTo]) })
	dst = slices.Grow(msgp.AppendMapHeader(dst, uint32(len(entries))), len(b))
	for _, e := range entries {
		dst = append(dst, b[e.from:e.to]...)
	}
	r.bytes, r.entries = b, entries
	p.free(r)
	return dst, true
}

func (p *Plan) readMap(src []byte, v reflect.Value) (rest []byte, ok bool) {
	n, rest, err := msgp.ReadMapHeaderBytes(src)
	if ok = err == nil && n <= maxPrealloc && 2*int(n) <= len(rest); !ok {
		return nil, false
	}
	v.Set(reflect.MakeMapWithSize(v.Type(), int(n)))
	r := p.scratch.Get().(*mapScratch)
	for i := 0; ok && i < int(n); i++ {
		value := r.value
		if p.elem.mode == asStruct { // a method of a field may keep its address
			value = reflect.New(value.Type()).Elem()
		}
		if rest, ok = p.key.Read(rest, r.key); ok {
			rest, ok = p.elem.Read(rest, value)
		}
		v.SetMapIndex(r.key, value)
		r.value.SetZero()
	}
	p.free(r)
	return rest, ok
}
