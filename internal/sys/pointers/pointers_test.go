// SPDX-License-Identifier: Apache-2.0

package pointers

import (
	"reflect"
	"testing"
	"time"
	"unsafe"

	"github.com/millrace/millrace/opt"
)

func mayPointInto[T any](v T, src []byte) bool {
	all, ok := Of(reflect.TypeFor[T]())
	return !ok || all.Into(&v, src)
}

func TestAValueThatPointsIntoItsBytesIsFound(t *testing.T) {
	type order struct {
		id   [16]byte
		at   time.Time
		name string
		note opt.V[[]byte]
		code *[2]byte
	}
	src := []byte("0123456789")
	for name, c := range map[string]struct{ got, want bool }{
		"a number":            {mayPointInto(7, src), false},
		"copies":              {mayPointInto(order{id: [16]byte{1}, at: time.Now(), name: string(src), note: opt.Some([]byte("01")), code: new([2]byte)}, src), false},
		"the bytes":           {mayPointInto(src, src), true},
		"the last byte":       {mayPointInto(order{note: opt.Some(src[9:])}, src), true},
		"a string":            {mayPointInto(order{name: unsafe.String(&src[3], 2)}, src), true},
		"an array's address":  {mayPointInto(order{code: (*[2]byte)(src[4:])}, src), true},
		"a list of slices":    {mayPointInto([][]byte{src}, src), true},
		"an array of slices":  {mayPointInto([1][]byte{src}, src), true},
		"a pointer to slices": {mayPointInto(&order{note: opt.Some(src)}, src), true},
		"a map":               {mayPointInto(map[int][]byte{1: src}, src), true},
		"an interface":        {mayPointInto[any](src, src), true},
	} {
		if c.got != c.want {
			t.Errorf("%s: got %t", name, c.got)
		}
	}
}

func TestOnlyNumbersAndWhatIsMadeOfThemHaveNoPointer(t *testing.T) {
	type numbers struct {
		OK   bool
		Sums [2]struct{ N complex128 }
	}
	if !None(reflect.TypeFor[numbers]()) || None(reflect.TypeFor[string]()) || None(reflect.TypeFor[time.Time]()) || None(reflect.TypeFor[[1]*int]()) || None(reflect.TypeFor[any]()) {
		t.Error(None(reflect.TypeFor[numbers]()), None(reflect.TypeFor[string]()), None(reflect.TypeFor[time.Time]()), None(reflect.TypeFor[[1]*int]()), None(reflect.TypeFor[any]()))
	}
}

func TestValuesWithoutSlicesMapsAndPointersAreImmutable(t *testing.T) {
	type product struct {
		Names [2]string
		Since opt.V[time.Time]
		Price float64
	}
	if !Immutable(reflect.TypeFor[product]()) || Immutable(reflect.TypeFor[*product]()) || Immutable(reflect.TypeFor[opt.V[[]byte]]()) || Immutable(reflect.TypeFor[[1]map[int]int]()) || Immutable(reflect.TypeFor[any]()) {
		t.Error(Immutable(reflect.TypeFor[product]()), Immutable(reflect.TypeFor[*product]()), Immutable(reflect.TypeFor[opt.V[[]byte]]()), Immutable(reflect.TypeFor[[1]map[int]int]()), Immutable(reflect.TypeFor[any]()))
	}
}
