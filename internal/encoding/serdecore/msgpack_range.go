// SPDX-License-Identifier: Apache-2.0

package serdecore

import (
	"fmt"
	"reflect"
	"slices"
	"sync"

	"github.com/tinylib/msgp/msgp"
)

// The msgpack library silently truncates an integer to the size of its variable. So this file checks that each integer
// in the input fits its Go type.

// A ranges describes the valid range of each integer in a type. A nil *ranges allows all values.
type ranges struct {
	integer   reflect.Value // a zero value of the type, if it is an integer
	key, elem *ranges
	byName    map[string]*ranges // of a struct
	inOrder   []*ranges
}

// rangesByType holds the results of rangesOf.
var rangesByType sync.Map

func rangesOf(t reflect.Type) *ranges {
	r, ok := rangesByType.Load(t)
	if !ok {
		r, _ = rangesByType.LoadOrStore(t, makeRanges(t, map[reflect.Type]*ranges{}))
	}
	return r.(*ranges)
}

func makeRanges(t reflect.Type, made map[reflect.Type]*ranges) *ranges {
	t = pointee(t)
	if r, ok := made[t]; ok || packsItself(t) {
		return r
	}
	r := &ranges{}
	made[t] = r
	switch t.Kind() {
	case reflect.Pointer:
		made[t] = makeRanges(t, made)
	case reflect.Map:
		r.key, r.elem = makeRanges(t.Key(), made), makeRanges(t.Elem(), made)
	case reflect.Slice, reflect.Array:
		r.elem = makeRanges(t.Elem(), made)
	case reflect.Struct:
		written, embedded := packFields(t)
		r.byName = map[string]*ranges{}
		for _, f := range slices.Concat(embedded, written) {
			if r.byName[f.name] = makeRanges(f.t, made); f.alias != "" {
				r.byName[f.alias] = r.byName[f.name]
			}
		}
		for _, f := range written {
			r.inOrder = append(r.inOrder, makeRanges(f.t, made))
		}
	default:
		if zero := reflect.Zero(t); zero.CanInt() || zero.CanUint() {
			r.integer = zero
		}
	}
	return made[t]
}

// check returns the length of the first value in src, or an error if an integer in it overflows its Go type. The caller
// must have validated src with [skip].
func (r *ranges) check(src []byte) (int, error) {
	if r == nil {
		return skip(src)
	}
	it, err := next(src)
	if err == nil && r.integer.IsValid() {
		err = r.fits(src)
	}
	var name []byte
	pos := it.size
	for i := 0; err == nil && i < it.values; i++ {
		inner := r.elem
		switch {
		case it.isMap && i%2 == 0:
			inner = r.key
			name, _, _ = msgp.ReadMapKeyZC(src[pos:]) // used only for structs, where the library has rejected non-string keys
		case it.isMap && r.byName != nil:
			inner = r.byName[string(name)]
		case i < len(r.inOrder):
			inner = r.inOrder[i]
		}
		var n int
		if n, err = inner.check(src[pos:]); err != nil && it.isMap && r.byName != nil {
			err = fmt.Errorf("field %s: %w", name, err)
		}
		pos += n
	}
	return pos, err
}

// fits checks the integer at the start of src. Values of other kinds are left to the library.
func (r *ranges) fits(src []byte) error {
	if kind := msgp.NextType(src); kind != msgp.IntType && kind != msgp.UintType {
		return nil
	}
	signed, _, tooLarge := msgp.ReadInt64Bytes(src)
	unsigned, _, negative := msgp.ReadUint64Bytes(src)
	switch {
	case r.integer.CanInt() && tooLarge == nil && !r.integer.OverflowInt(signed):
		return nil
	case r.integer.CanUint() && negative == nil && !r.integer.OverflowUint(unsigned):
		return nil
	case tooLarge == nil:
		return fmt.Errorf("%d does not fit into %v", signed, r.integer.Type())
	}
	return fmt.Errorf("%d does not fit into %v", unsigned, r.integer.Type())
}
