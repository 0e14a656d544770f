// SPDX-License-Identifier: Apache-2.0

package kstream

import "github.com/millrace/millrace/internal/dsl/flow"

// Branch splits the stream in two: the records for which the predicate returns true, and the others.
func (s *KStream[K, V]) Branch(is func(K, V) bool) (yes, no *KStream[K, V]) {
	branches := s.Split(is)
	return branches[0], branches[1]
}

// Split returns one stream per predicate, and a last stream for the records that match none. Each record goes to the
// stream of the first predicate that returns true.
func (s *KStream[K, V]) Split(cases ...func(K, V) bool) []*KStream[K, V] {
	choose := func(r flow.Record) int {
		for i, is := range cases {
			if is(*r.Key.(*K), *r.Value.(*V)) {
				return i
			}
		}
		return len(cases)
	}
	var branches []*KStream[K, V]
	for _, b := range s.end().Split(len(cases)+1, choose) {
		branches = append(branches, (*KStream[K, V])(flow.NewHandle(b)))
	}
	return branches
}
