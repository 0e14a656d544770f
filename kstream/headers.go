// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/processor"
)

// MapHeaders replaces the headers of each record with those that f returns. f must not assign to the elements of the
// headers that it receives. With, Without and append are safe, because they copy.
//
//	orders.MapHeaders(func(_ string, o Order, h processor.Headers) processor.Headers {
//		return h.With("region", []byte(o.Region)).Without("token")
//	})
func (s *KStream[K, V]) MapHeaders[H ~[]processor.Header](f func(K, V, processor.Headers) H) *KStream[K, V] {
	needFunction(s.end().T, "MapHeaders", f != nil)
	out := s.end().Then("map-headers", "", s.end().Types, func(_ plan.Env, _ *plan.Node, next flow.Entry) flow.Entry {
		return func(r flow.Record) error {
			r.Headers = f(*r.Key.(*K), *r.Value.(*V), slices.Clip(r.Headers))
			return next(r)
		}
	})
	out.Node.Use = plan.Use{Forgets: true}
	return streamAt[K, V](out.Like(*s.end()))
}

// MapValuesWithHeaders is like [KStream.MapValuesWithKey], but f also receives the headers.
func (s *KStream[K, V]) MapValuesWithHeaders[V2 any](f func(K, V, processor.Headers) V2) *KStream[K, V2] {
	needFunction(s.end().T, "MapValuesWithHeaders", f != nil)
	out := s.end().Map("map-values", nil, statestore.TypeOf[V2](), func(r flow.Record, _, value any) {
		*value.(*V2) = f(*r.Key.(*K), *r.Value.(*V), slices.Clip(r.Headers))
	})
	out.Node.Use = plan.Use{Forgets: true, TakesHeaders: true}
	return streamAt[K, V2](out)
}

// FilterWithHeaders is like [KStream.Filter], but keep also receives the headers.
func (s *KStream[K, V]) FilterWithHeaders(keep func(K, V, processor.Headers) bool) *KStream[K, V] {
	needFunction(s.end().T, "FilterWithHeaders", keep != nil)
	out := filtered(s.end(), "filter", func(r flow.Record) bool { return keep(*r.Key.(*K), *r.Value.(*V), slices.Clip(r.Headers)) })
	out.Node.Use = plan.Use{Forgets: true}
	return (*KStream[K, V])(flow.NewHandle(out))
}

// needFunction reports a topology error if an operator's function is nil.
func needFunction(t *processor.Topology, what string, given bool) {
	if !given {
		flow.Check(t, fmt.Errorf("%s: the function is nil", what))
	}
}
