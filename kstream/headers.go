// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/flow"
	"github.com/millrace/millrace/processor"
)

// MapHeaders gives each record the headers that f returns. f makes them with With, Without or append, which copy; it must
// not assign to the elements of those that it is given.
//
//	orders.MapHeaders(func(_ string, o Order, h processor.Headers) processor.Headers {
//		return h.With("region", []byte(o.Region)).Without("token")
//	})
func (s *KStream[K, V]) MapHeaders[H ~[]processor.Header](f func(K, V, processor.Headers) H) *KStream[K, V] {
	needFunction(s.end.T, "MapHeaders", f != nil)
	out := thenWithHeaders(s, "map-headers", func(here flow.Place, next flow.Next[K, V]) flow.Next[K, V] {
		return func(r processor.Record[K, V]) error {
			here.Enter()
			r.Headers = f(r.Key, r.Value, slices.Clip(r.Headers))
			return next(r)
		}
	})
	return of(flow.Same(out, s.end))
}

// MapValuesWithHeaders is [KStream.MapValuesWithKey] for a function that reads the headers as well.
func (s *KStream[K, V]) MapValuesWithHeaders[V2 any](f func(K, V, processor.Headers) V2) *KStream[K, V2] {
	needFunction(s.end.T, "MapValuesWithHeaders", f != nil)
	out := thenWithHeaders(s, "map-values", func(here flow.Place, next flow.Next[K, V2]) flow.Next[K, V] {
		return func(r processor.Record[K, V]) error {
			here.Enter()
			return next(processor.Record[K, V2]{Key: r.Key, Value: f(r.Key, r.Value, slices.Clip(r.Headers)), Timestamp: r.Timestamp, Headers: r.Headers})
		}
	})
	out.Keys, out.Node.Use.TakesHeaders = s.end.Keys, true
	return of(out)
}

// FilterWithHeaders is [KStream.Filter] for a function that reads the headers as well. The type parameter has the method
// compiled only where it is called.
func (s *KStream[K, V]) FilterWithHeaders[B interface{ bool }](keep func(K, V, processor.Headers) B) *KStream[K, V] {
	needFunction(s.end.T, "FilterWithHeaders", keep != nil)
	out := thenWithHeaders(s, "filter", func(here flow.Place, next flow.Next[K, V]) flow.Next[K, V] {
		return func(r processor.Record[K, V]) error {
			here.Enter()
			if !keep(r.Key, r.Value, slices.Clip(r.Headers)) {
				return nil
			}
			return next(r)
		}
	})
	return of(flow.Same(out, s.end))
}

// thenWithHeaders is then for an operator that shows headers to the program.
func thenWithHeaders[K, V, V2 any](s *KStream[K, V], op string, build func(here flow.Place, next flow.Next[K, V2]) flow.Next[K, V]) flow.Stream[K, V2] {
	out := then(s, op, build)
	out.Node.Use.BorrowsHeaders = false
	return out
}

// needFunction notes an error if an operator was given no function.
func needFunction(t *processor.Topology, what string, given bool) {
	if !given {
		flow.Check(t, fmt.Errorf("%s: the function is nil", what))
	}
}
