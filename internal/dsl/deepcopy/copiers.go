// SPDX-License-Identifier: Apache-2.0

package deepcopy

import (
	"fmt"
	"reflect"
	"sync"

	"google.golang.org/protobuf/proto"
)

// elements, slice, mapping and pointer each return a copier for their kind of container. They take the copier of the
// elements, which is nil if assignment suffices.

func elements(each copier) copier {
	return func(v reflect.Value, depth int) {
		for i := 0; each != nil && i < v.Len(); i++ {
			each(v.Index(i), depth+1)
		}
	}
}

func slice(each copier) copier {
	all := elements(each)
	return func(v reflect.Value, depth int) {
		if v.IsNil() {
			return
		}
		fresh := reflect.MakeSlice(v.Type(), v.Len(), v.Len()+1) // an append often follows
		reflect.Copy(fresh, v)
		all(fresh, depth)
		v.Set(fresh)
	}
}

func mapping(each copier) copier {
	return func(v reflect.Value, depth int) {
		if v.IsNil() {
			return
		}
		t := v.Type()
		fresh, key, value := reflect.MakeMapWithSize(t, v.Len()), reflect.New(t.Key()).Elem(), reflect.New(t.Elem()).Elem()
		for entry := v.MapRange(); entry.Next(); {
			key.SetIterKey(entry)
			value.SetIterValue(entry)
			if each != nil {
				each(value, depth+1)
			}
			fresh.SetMapIndex(key, value)
		}
		v.Set(fresh)
	}
}

func pointer(target copier) copier {
	return func(v reflect.Value, depth int) {
		if !v.IsNil() {
			v.Set(copyOf(v.Elem(), target, depth))
		}
	}
}

// copyOf returns a pointer to a copy of v.
func copyOf(v reflect.Value, detach copier, depth int) reflect.Value {
	fresh := reflect.New(v.Type())
	fresh.Elem().Set(v)
	if detach != nil {
		detach(fresh.Elem(), depth+1)
	}
	return fresh
}

func message(v reflect.Value, _ int) {
	if m, _ := reflect.TypeAssert[proto.Message](v); !v.IsNil() {
		v.Set(reflect.ValueOf(proto.Clone(m)))
	}
}

// dynamicCopiers caches the copiers that dynamic builds, by the value's type and the type keeper.
var dynamicCopiers sync.Map

// dynamic returns a copier for an interface value. It copies the parts of the value that a value of type keeper can
// refer to.
func dynamic(keeper reflect.Type) copier {
	return func(v reflect.Value, depth int) {
		if v.IsNil() {
			return
		}
		t := v.Elem().Type()
		if depth > maxDepth {
			panic(cycleError(t))
		}
		key := [2]reflect.Type{t, keeper}
		if keeper.Kind() == reflect.Interface && t.Implements(keeper) { // a keeper can hold the whole value
			key[1] = t
		}
		known, ok := dynamicCopiers.Load(key)
		if !ok {
			known, _ = dynamicCopiers.LoadOrStore(key, plan(t, key[1], nil))
		}
		if detach, _ := known.(copier); detach != nil {
			v.Set(copyOf(v.Elem(), detach, depth).Elem())
		}
	}
}

func cycleError(t reflect.Type) error {
	return fmt.Errorf("a value of type %v refers to itself: an aggregation takes only values without cycles", t)
}

// roundTrip copies a value whose pointer is an M by encoding and decoding it.
func roundTrip[M any](encode func(M) ([]byte, error), decode func(M, []byte) error) copier {
	return func(v reflect.Value, _ int) {
		if v.IsZero() {
			return
		}
		m, _ := reflect.TypeAssert[M](v.Addr())
		b, err := encode(m)
		if err == nil {
			v.SetZero()
			err = decode(m, b)
		}
		if err != nil {
			panic(fmt.Errorf("copy a value of type %v: %w", v.Type(), err))
		}
	}
}
