// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/sys/pointers"
)

// Map replaces the key and the value of each record. The key changes, so a grouping or join that follows repartitions
// the stream: see [Named].
func (s *KStream[K, V]) Map[K2, V2 any](f func(K, V) (K2, V2)) *KStream[K2, V2] {
	return streamAt[K2, V2](s.end().Map("map", statestore.TypeOf[K2](), statestore.TypeOf[V2](), func(r flow.Record, key, value any) {
		*key.(*K2), *value.(*V2) = f(*r.Key.(*K), *r.Value.(*V))
	}))
}

// MapValues replaces the value of each record, and keeps the key.
func (s *KStream[K, V]) MapValues[V2 any](f func(V) V2) *KStream[K, V2] {
	out := mapValues(*s.end(), statestore.TypeOf[V2](), func(r flow.Record, _, value any) { *value.(*V2) = f(*r.Value.(*V)) })
	out.Node.Use.BorrowsKeys = true
	return streamAt[K, V2](out)
}

// MapValuesWithKey is like [KStream.MapValues], but f also receives the key. f must not modify what the key points to.
func (s *KStream[K, V]) MapValuesWithKey[V2 any](f func(K, V) V2) *KStream[K, V2] {
	return streamAt[K, V2](mapValues(*s.end(), statestore.TypeOf[V2](), func(r flow.Record, _, value any) { *value.(*V2) = f(*r.Key.(*K), *r.Value.(*V)) }))
}

// SelectKey replaces the key of each record, and keeps the value. A grouping or join that follows repartitions the
// stream: see [Named].
func (s *KStream[K, V]) SelectKey[K2 any](f func(K, V) K2) *KStream[K2, V] {
	return streamAt[K2, V](selectKey(*s.end(), f))
}

func selectKey[K, V, K2 any](s flow.Stream, f func(K, V) K2) flow.Stream {
	return s.Map("select-key", statestore.TypeOf[K2](), nil, func(r flow.Record, key, _ any) { *key.(*K2) = f(*r.Key.(*K), *r.Value.(*V)) })
}

func mapValues(s flow.Stream, value *statestore.Type, f func(r flow.Record, key, value any)) flow.Stream {
	out := s.Map("map-values", nil, value, f)
	out.Node.Use.DigestsValues = pointers.None(value.Reflect())
	return out
}
