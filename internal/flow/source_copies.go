// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"github.com/millrace/millrace/internal/invariant"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/verbatim"
	"github.com/millrace/millrace/processor"
)

// spareCopies decides which strings and bytes need no allocation of their own, by the [plan.Use] of the steps behind s.
func (s *source[K, V]) spareCopies() {
	s.plainKeys, s.plainValues = verbatim.Decodes(s.keys), verbatim.Decodes(s.values)
	s.keepsHeaders = s.node.HeadersKept()
	if s.node.Extracts { // the program sees each record
		return
	}
	s.viewsValues = s.plainValues && s.node.ValuesUnread()
	s.sharesValues = s.plainValues && s.node.ValuesForgotten()
	s.lendsKeys = s.plainKeys && s.wanted == nil && !s.env.Concurrent() && s.node.KeysBorrowed()
	if invariant.Enabled && s.lendsKeys {
		s.next = spoilingKeys(s.next)
	}
}

// borrowsHeaders reports whether the steps get copies of the headers, or need none.
func (s *source[K, V]) borrowsHeaders() bool {
	return !s.node.Extracts && s.wanted == nil && (s.keepsHeaders || s.node.HeadersBorrowed())
}

// taker returns the quickest form of take.
func (s *source[K, V]) taker() plan.Take {
	if s.lendsKeys && s.viewsValues {
		return takeViews(s.next, s.keepsHeaders)
	}
	return s.take
}

// takeViews returns take for a source that copies neither keys nor values. If it were inlined, the calls in its closure
// would not be.
//
//go:noinline
func takeViews[K, V any](next Next[K, V], keepsHeaders bool) plan.Take {
	return func(r *plan.Raw, partitionTime, streamTime *int64) (bool, error) {
		if r.Key == nil || r.Value == nil {
			return false, nil
		}
		plan.OwnHeaders(r, keepsHeaders)
		*partitionTime, *streamTime = max(*partitionTime, r.Timestamp), max(*streamTime, r.Timestamp)
		return true, next(processor.Record[K, V]{Key: verbatim.View[K](r.Key), Value: verbatim.View[V](r.Value), Timestamp: r.Timestamp, Headers: r.Headers})
	}
}

// spoilingKeys wipes each key after its steps, so that tests show a step that keeps a key against its [plan.Use].
func spoilingKeys[K, V any](next Next[K, V]) Next[K, V] {
	return func(r processor.Record[K, V]) error {
		lent := verbatim.Clone(verbatim.Bytes(&r.Key))
		defer clear(lent)
		r.Key = verbatim.View[K](lent)
		return next(r)
	}
}
