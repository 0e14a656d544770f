// SPDX-License-Identifier: Apache-2.0

package slab_test

import (
	"math/rand/v2"
	"reflect"
	"runtime"
	"slices"
	"strconv"
	"testing"

	"github.com/millrace/millrace/internal/statestore/slab"
	"github.com/millrace/millrace/internal/testkit"
)

type pointing struct {
	flag bool
	n    *int
	text string
}

func TestASliceIsAGoSlice(t *testing.T) {
	t.Run("pointers", func(t *testing.T) {
		compare(t, func(n int) pointing { return pointing{true, &n, strconv.Itoa(n)} })
	})
	t.Run("odd size", func(t *testing.T) { compare(t, func(n int) [3]byte { return [3]byte{1, byte(n), byte(n >> 8)} }) })
	t.Run("no size", func(t *testing.T) { compare(t, func(int) struct{} { return struct{}{} }) })
}

// A run is a Slice beside its model. That has only the numbers of the values, 0 for the zero value, so that nothing but the
// Slice keeps them from the garbage collector.
type run[T any] struct {
	rnd   *rand.Rand
	value func(n int) T
	of    *slab.Type
	s     slab.Slice
	model []int
}

func compare[T any](t *testing.T, value func(n int) T) {
	r := &run[T]{rnd: testkit.Rand(t), value: value, of: slab.TypeOf[T](), model: make([]int, 3)}
	r.s = r.of.Make(3)
	for step := 1; step <= 2000; step++ {
		if r.step(1000 + step); step%100 == 0 {
			runtime.GC()
		}
		if r.s.Len() != len(r.model) || r.s.Bytes() != int64(r.s.Cap())*int64(reflect.TypeFor[T]().Size()) {
			t.Fatalf("step %d: %d values of %d in %d bytes, want %d values", step, r.s.Len(), r.s.Cap(), r.s.Bytes(), len(r.model))
		}
		for i, got := range slab.Elements[T](r.s.UpTo(r.s.Cap())) { // the room beyond the end keeps no value alive
			var want T
			if i < len(r.model) && r.model[i] > 0 {
				want = value(r.model[i])
			}
			if !reflect.DeepEqual(got, want) {
				t.Fatalf("step %d: value %d of %d is %v, want %v", step, i, len(r.model), got, want)
			}
		}
	}
}

// step makes a random change. n is the number of a new value.
func (r *run[T]) step(n int) {
	v, i := r.value(n), r.rnd.IntN(len(r.model)+1)
	j := i + r.rnd.IntN(len(r.model)-i+1)
	switch op := r.rnd.IntN(12); {
	case op < 2:
		r.s.Append(slab.RefTo(&v))
		r.model = append(r.model, n)
	case op < 5:
		*slab.As[T](r.s.Insert(i)) = v
		r.model = slices.Insert(r.model, i, n)
	case op == 5 && len(r.model) < 50:
		r.s.AppendAll(r.s.UpTo(j).From(i))
		r.model = append(r.model, r.model[i:j]...)
	case op < 7:
		r.s.Delete(i, j)
		r.model = slices.Delete(r.model, i, j)
	case op == 7:
		r.s, r.model = r.s.From(i/4).Clone(j), r.model[i/4:]
	case op == 8:
		r.s.Grow(i)
	case op == 9:
		r.s.UpTo(min(j, i+2)).From(i).Clear()
		clear(r.model[i:min(j, i+2)])
	case i < j && j < len(r.model):
		through := r.of.New()
		r.of.Move(through, r.s.At(i))
		r.of.Copy(r.s.At(j), through)
		r.model[i], r.model[j] = 0, r.model[i]
	}
}

func TestNoPlaceBeyondTheEndIsReturned(t *testing.T) {
	s := slab.TypeOf[string]().Make(4).UpTo(2)
	for name, call := range map[string]func(){
		"At(-1)": func() { s.At(-1) }, "At(Len)": func() { s.At(2) }, "From(Len+1)": func() { s.From(3) },
		"UpTo(Cap+1)": func() { s.UpTo(s.Cap() + 1) }, "Delete(0, Len+1)": func() { s.Delete(0, 3) },
	} {
		t.Run(name, func(t *testing.T) {
			defer func() {
				if recover() == nil {
					t.Error("no panic")
				}
			}()
			call()
		})
	}
}
