// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"iter"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/processor"
)

// FlatMap turns each record into any number of records, whose keys and values f yields in order. All have the timestamp
// and headers of the input record. The key changes, so a grouping or join that follows repartitions the stream: see
// [Named].
func (s *KStream[K, V]) FlatMap[K2, V2 any](f func(K, V) iter.Seq2[K2, V2]) *KStream[K2, V2] {
	out := streamAt[K2, V2](flattened(*s.end(), "flat-map", func(r processor.Record[K, V], next flow.Next[K2, V2]) error {
		for k, v := range f(r.Key, r.Value) {
			if err := next(processor.Record[K2, V2]{Key: k, Value: v, Timestamp: r.Timestamp, Headers: r.Headers}); err != nil {
				return err
			}
		}
		return nil
	}))
	out.end().Rekeyed = true
	return out
}

// FlatMapValues turns each value into any number of values, in order, and keeps the key. f may return nil.
func (s *KStream[K, V]) FlatMapValues[V2 any](f func(V) []V2) *KStream[K, V2] {
	out := streamAt[K, V2](flattened(*s.end(), "flat-map-values", func(r processor.Record[K, V], next flow.Next[K, V2]) error {
		for _, v := range f(r.Value) {
			if err := next(processor.Record[K, V2]{Key: r.Key, Value: v, Timestamp: r.Timestamp, Headers: r.Headers}); err != nil {
				return err
			}
		}
		return nil
	}))
	out.end().Keys = s.end().Keys
	return out
}

// FlatMapSeq is like [KStream.FlatMapValues], for a function that returns an iterator.
func (s *KStream[K, V]) FlatMapSeq[V2 any](f func(V) iter.Seq[V2]) *KStream[K, V2] {
	out := streamAt[K, V2](flattened(*s.end(), "flat-map-values", func(r processor.Record[K, V], next flow.Next[K, V2]) error {
		for v := range f(r.Value) {
			if err := next(processor.Record[K, V2]{Key: r.Key, Value: v, Timestamp: r.Timestamp, Headers: r.Headers}); err != nil {
				return err
			}
		}
		return nil
	}))
	out.end().Keys = s.end().Keys
	return out
}
