// SPDX-License-Identifier: Apache-2.0

package agg

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/dsl/aggtraits"
	"github.com/millrace/millrace/internal/dsl/deepcopy"
	"github.com/millrace/millrace/internal/dsl/exactsum"
	"github.com/millrace/millrace/opt"
)

// A part is the aggregator of one field of a [Struct]. Its methods take pointers to the field, and all but clone and
// share need an aggregate that the caller owns.
type part[V any] interface {
	init(p any)
	add(p any, v V)
	clone(p any)
	share(p any)
	merge(p, other any)
	// change removes the value "out" and adds the value "in". If sum is not nil, it is as in [aggtraits.Traits.Exact].
	change(p any, sum *exactsum.Sum, out, in opt.V[V])
}

// A typedPart is the part for a field of type A.
type typedPart[V, A any] struct {
	adder   Any[V, A]
	merger  WithMerge[V, A]  // nil if the aggregator cannot merge
	remover WithRemove[V, A] // nil if it cannot remove
	traits  *aggtraits.Traits[V, A]
	copy    func(p any) // nil if assignment copies the aggregate
}

func newPart[V, A any](a Any[V, A]) (t *typedPart[V, A], err error) {
	t = &typedPart[V, A]{adder: a, traits: aggtraits.Of[V, A](a)}
	t.merger, _ = a.(WithMerge[V, A])
	t.remover, _ = a.(WithRemove[V, A])
	if t.traits.InPlace {
		t.copy = func(p any) { *p.(*A) = a.Own(*p.(*A)) }
	} else {
		t.copy, err = reflectedCopy(reflect.TypeFor[A]())
	}
	return t, err
}

func (t *typedPart[V, A]) init(p any) { *p.(*A) = t.adder.Init() }

func (t *typedPart[V, A]) add(p any, v V) { *p.(*A) = t.adder.AddOwned(*p.(*A), v) }

func (t *typedPart[V, A]) clone(p any) {
	if t.copy != nil {
		t.copy(p)
	}
}

func (t *typedPart[V, A]) share(p any) {
	if t.traits.Share != nil {
		*p.(*A) = t.traits.Share(*p.(*A))
	}
}

func (t *typedPart[V, A]) merge(p, other any) { *p.(*A) = t.merger.CombineOwned(*p.(*A), *other.(*A)) }

func (t *typedPart[V, A]) change(p any, sum *exactsum.Sum, out, in opt.V[V]) {
	a := p.(*A)
	switch {
	case sum != nil && t.traits.Exact != nil:
		*a = t.traits.Exact(*a, sum, out, in)
	case out.OK && in.OK && !t.traits.InPlace: // a sum may overflow between the two steps
		*a = t.remover.Replace(*a, out.Value, in.Value)
	default:
		if out.OK {
			*a = t.remover.SubtractOwned(*a, out.Value)
		}
		if in.OK {
			*a = t.adder.AddOwned(*a, in.Value)
		}
	}
}

// reflectedCopy returns the deep copy for the aggregates of an aggregator that has not declared one with [InPlace].
func reflectedCopy(t reflect.Type) (deep func(p any), err error) {
	deep = deepcopy.InPlace(t, t, func(any) {
		err = fmt.Errorf("%v has unexported slices, maps or pointers: declare its copy with agg.InPlace", t)
	})
	if deep != nil {
		deep(reflect.New(t).Interface()) // calls the function above if reflection cannot copy a t
	}
	return deep, err
}

// findField returns the index and the name of the field of s that p points to. The indexes in taken are not available.
func findField(s reflect.Value, p any, taken []int) (index int, name string, err error) {
	for f, v := range s.Fields() {
		if v.Addr().Type() != reflect.TypeOf(p) || v.Addr().Pointer() != reflect.ValueOf(p).Pointer() {
			continue
		}
		switch name = s.Type().String() + "." + f.Name; {
		case !f.IsExported() || f.Tag.Get("msgpack") == "-":
			err = fmt.Errorf("%s would not be stored: it must be exported, and not tagged \"-\"", name)
		case slices.Contains(taken, f.Index[0]):
			err = fmt.Errorf("%s has two aggregators", name)
		}
		return f.Index[0], name, err
	}
	return 0, "", fmt.Errorf("the %T that was passed to Set does not point to a field of %v", p, s.Type())
}

// fieldPointers returns pointers to some fields of the struct that p points to.
func fieldPointers(p any, indexes []int) []any {
	pointers := make([]any, len(indexes))
	for i, index := range indexes {
		pointers[i] = reflect.ValueOf(p).Elem().Field(index).Addr().Interface()
	}
	return pointers
}
