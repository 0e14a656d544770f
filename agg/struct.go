// SPDX-License-Identifier: Apache-2.0

package agg

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"sync"

	"github.com/millrace/millrace/internal/dsl/aggtraits"
	"github.com/millrace/millrace/internal/dsl/exactsum"
	"github.com/millrace/millrace/opt"
)

// Struct runs several aggregators over the same values. Each keeps its aggregate in a field of the struct S. Struct
// calls define once, to learn the aggregator of each field:
//
//	agg.Struct(func(s *Stats, f *agg.Fields[Ride]) {
//		f.Set(&s.Rides, agg.Count[Ride]())
//		f.Set(&s.Best, agg.TopBy(5, driver, cents))
//		f.Set(&s.Fares, agg.Quantiles(cents, 0.95))
//	})
//
// Other fields keep their zero values. The aggregator can merge, remove values or take values in any order if the
// aggregators of all fields can. A missing ability is not a compile error: an aggregation that needs it reports the
// field when the topology is checked.
func Struct[S, V any](define func(s *S, f *Fields[V])) Full[V, S] {
	f := &Fields[V]{of: reflect.ValueOf(new(S)).Elem(), ignoresOrder: true, shares: true}
	switch {
	case define == nil:
		f.fail("the function is nil")
	case f.of.Kind() != reflect.Struct:
		f.fail("%v is not a struct", f.of.Type())
	default:
		if define(f.of.Addr().Interface().(*S), f); len(f.fields) == 0 && f.err == nil {
			f.fail("no field of %v has an aggregator: call Set", f.of.Type())
		}
	}
	w := &workspaces[S]{indexes: f.indexes}
	g := &adder[V, S]{
		init: func() S { return w.update(zero[S](), f.init) },
		add:  func(s S, v V) S { return w.update(s, func(at []any) { f.add(at, v) }) },
	}
	if f.inPlace {
		g.clone = func(s S) S { return w.update(s, f.clone) }
	}
	if f.inPlace && f.shares {
		g.share = func(s S) S { return w.update(s, f.share) }
	}
	traits := aggtraits.Of[V, S](g)
	*traits = aggtraits.Traits[V, S]{
		InPlace: f.inPlace, Share: g.share, IgnoresOrder: f.ignoresOrder, Narrow: f.narrow, Drifts: f.drifts,
		Err: f.err, JSONErr: f.jsonErr, MergeErr: f.mergeErr, RemoveErr: f.removeErr,
	}
	if f.rounds {
		traits.Exact = func(s S, sum *exactsum.Sum, out, in opt.V[V]) S {
			return w.update(g.Own(s), func(at []any) { f.exact(at, sum, out, in) })
		}
	}
	change := func(s S, out V, in opt.V[V]) S {
		return w.update(s, func(at []any) { f.change(at, opt.Some(out), in) })
	}
	return Full[V, S]{
		g,
		&merger[S]{func(a, b S) S { return w.merge(a, b, f.merge) }, g.clone},
		&remover[V, S]{
			func(s S, v V) S { return change(s, v, opt.V[V]{}) }, g.clone,
			func(s S, out, in V) S { return change(s, out, opt.Some(in)) },
		},
	}
}

// Fields collects the aggregators of a [Struct], for values of type V.
type Fields[V any] struct {
	of      reflect.Value // the struct whose fields are passed to Set
	indexes []int         // of each element of fields, in the struct
	fields  []part[V]

	// These are the traits of the whole aggregator.
	inPlace, shares, ignoresOrder, narrow, drifts, rounds bool
	err, jsonErr, mergeErr, removeErr                     error
}

// Set makes a the aggregator of a field. The field must be an exported field of the struct itself. For a field of an
// inner struct, nest a second [Struct].
func (f *Fields[V]) Set[A any](field *A, a Any[V, A]) {
	index, name, err := findField(f.of, field, f.indexes)
	if err != nil {
		f.fail("%w", err)
		return
	}
	if a == nil {
		f.fail("%s: the aggregator is nil", name)
		return
	}
	traits := aggtraits.Of[V, A](a)
	part, err := newPart(a)
	if err := errors.Join(traits.Err, err); err != nil {
		f.fail("%s: %w", name, err)
	}
	if part.merger == nil || traits.MergeErr != nil {
		f.mergeErr = cmp.Or(f.mergeErr, fmt.Errorf("agg.Struct: the aggregator of %s cannot merge", name))
	}
	if part.remover == nil || traits.RemoveErr != nil {
		f.removeErr = cmp.Or(f.removeErr, fmt.Errorf("agg.Struct: the aggregator of %s cannot remove values", name))
	}
	f.indexes, f.fields = append(f.indexes, index), append(f.fields, part)
	f.inPlace, f.shares = f.inPlace || part.copy != nil, f.shares && (part.copy == nil || traits.Share != nil)
	f.ignoresOrder, f.narrow = f.ignoresOrder && traits.IgnoresOrder, f.narrow || traits.Narrow
	f.drifts, f.rounds = f.drifts || traits.Drifts, f.rounds || traits.Exact != nil
	f.jsonErr = cmp.Or(f.jsonErr, traits.JSONErr)
}

func (f *Fields[V]) fail(format string, args ...any) {
	f.err = errors.Join(f.err, fmt.Errorf("agg.Struct: "+format, args...))
}

// In the following methods, at[i] points to the field of f.fields[i] in one struct.

func (f *Fields[V]) init(at []any) {
	for i, field := range f.fields {
		field.init(at[i])
	}
}

func (f *Fields[V]) add(at []any, v V) {
	for i, field := range f.fields {
		field.add(at[i], v)
	}
}

func (f *Fields[V]) clone(at []any) {
	for i, field := range f.fields {
		field.clone(at[i])
	}
}

func (f *Fields[V]) share(at []any) {
	for i, field := range f.fields {
		field.share(at[i])
	}
}

func (f *Fields[V]) merge(at, other []any) {
	if f.mergeErr != nil {
		panic(f.mergeErr)
	}
	for i, field := range f.fields {
		field.merge(at[i], other[i])
	}
}

func (f *Fields[V]) change(at []any, out, in opt.V[V]) {
	if f.removeErr != nil {
		panic(f.removeErr)
	}
	for i, field := range f.fields {
		field.change(at[i], nil, out, in)
	}
}

func (f *Fields[V]) exact(at []any, sum *exactsum.Sum, out, in opt.V[V]) {
	for i, field := range f.fields {
		field.change(at[i], sum.Field(i), out, in)
	}
}

// workspaces lends structs together with pointers to their fields, so that an update needs neither reflection nor an
// allocation.
type workspaces[S any] struct {
	indexes []int
	pool    sync.Pool
}

type workspace[S any] struct {
	value  S
	fields []any
}

func (w *workspaces[S]) get(s S) *workspace[S] {
	ws, ok := w.pool.Get().(*workspace[S])
	if !ok {
		ws = new(workspace[S])
		ws.fields = fieldPointers(&ws.value, w.indexes)
	}
	ws.value = s
	return ws
}

func (w *workspaces[S]) put(ws *workspace[S]) (s S) {
	s, ws.value = ws.value, s
	w.pool.Put(ws)
	return s
}

// update returns s after f has modified its fields.
func (w *workspaces[S]) update(s S, f func(at []any)) S {
	ws := w.get(s)
	f(ws.fields)
	return w.put(ws)
}

// merge returns a after f has merged the fields of b into it.
func (w *workspaces[S]) merge(a, b S, f func(at, other []any)) S {
	into, from := w.get(a), w.get(b)
	f(into.fields, from.fields)
	w.put(from)
	return w.put(into)
}
