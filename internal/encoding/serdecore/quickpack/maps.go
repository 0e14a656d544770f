// SPDX-License-Identifier: Apache-2.0

package quickpack

import (
	"bytes"
	"reflect"
	"slices"

	"github.com/tinylib/msgp/msgp"
)

// A mapRoom is the scratch memory for writing or reading one map at a time.
type mapRoom struct {
	key, value reflect.Value // addressable; zero between uses
	bytes      []byte        // of the entries, in the order in which Go hands them out
	entries    []entry
}

// An entry is where a key and its value lie in a mapRoom.
type entry struct {
	from, to       int
	order, orderTo int // the bytes that it is sorted by
}

// mostKept is the maximum size, in bytes, of a mapRoom that is kept for reuse.
const mostKept = 64 << 10

func (p *Plan) planMap(t reflect.Type) {
	if p.key = p.rules.plan(t.Key()); p.key.way == asString || p.key.way == asInt || p.key.way == asUint || p.key.way == asByteArray {
		p.planAround(t.Elem(), asMap)
		p.rooms.New = func() any { return &mapRoom{key: reflect.New(t.Key()).Elem(), value: reflect.New(t.Elem()).Elem()} }
	}
}

func (p *Plan) free(r *mapRoom) {
	if cap(r.bytes) <= mostKept {
		r.key.SetZero()
		r.value.SetZero()
		p.rooms.Put(r)
	}
}

func (p *Plan) appendMap(dst []byte, v reflect.Value) (_ []byte, ok bool) {
	r := p.rooms.Get().(*mapRoom)
	b, entries := r.bytes[:0], r.entries[:0]
	var all reflect.MapIter
	for all.Reset(v); all.Next(); {
		r.key.SetIterKey(&all)
		r.value.SetIterValue(&all)
		e := entry{from: len(b), order: len(b)}
		b, _ = p.key.Append(b, r.key)
		if e.orderTo = len(b); !p.rules.Sorted { // all keys are strings then, which the library sorts by their text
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
	if ok = err == nil && n <= mostClaimed && 2*int(n) <= len(rest); !ok {
		return nil, false
	}
	v.Set(reflect.MakeMapWithSize(v.Type(), int(n)))
	r := p.rooms.Get().(*mapRoom)
	for i := 0; ok && i < int(n); i++ {
		value := r.value
		if p.elem.way == asStruct { // a method of a field may keep its address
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
