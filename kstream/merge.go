// SPDX-License-Identifier: Apache-2.0

package kstream

import "github.com/millrace/millrace/internal/dsl/flow"

// Merge combines the records of s and others into one stream. Each stream keeps its order. The order between streams is
// not defined.
func (s *KStream[K, V]) Merge(others ...*KStream[K, V]) *KStream[K, V] {
	ends := []*flow.Stream{s.end()}
	for _, o := range others {
		ends = append(ends, o.end())
	}
	return (*KStream[K, V])(flow.NewHandle(merge(ends)))
}

func merge(streams []*flow.Stream) *flow.Stream {
	ends := make([]flow.Stream, len(streams))
	for i, s := range streams {
		ends[i] = *s
	}
	return new(flow.Merge(ends...))
}
