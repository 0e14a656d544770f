// SPDX-License-Identifier: Apache-2.0

package kstream

import "github.com/millrace/millrace/internal/dsl/flow"

// Filter keeps the records for which keep returns true.
func (s *KStream[K, V]) Filter(keep func(K, V) bool) *KStream[K, V] {
	return (*KStream[K, V])(flow.NewHandle(filtered(s.end(), "filter", func(r flow.Record) bool { return keep(*r.Key.(*K), *r.Value.(*V)) })))
}
