// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"github.com/millrace/millrace/internal/debug/invariant"
	"github.com/millrace/millrace/internal/encoding/rawbytes"
)

// planCopies decides which decoded strings and byte slices need no allocation of their own. That depends on what the
// downstream operators do with them: see [plan.Use].
func (s *source) planCopies() {
	s.plainKeys, s.plainValues = s.keys.Traits().DecodesVerbatim, s.values.Traits().DecodesVerbatim
	s.keepsHeaders = s.node.HeadersKept()
	if s.node.Extracts { // the program's time function sees each record
		return
	}
	s.viewsValues = s.plainValues && !s.rows && s.node.ValuesUnread()
	s.sharesValues = s.plainValues && s.node.ValuesForgotten()
	s.borrowsKeys = s.plainKeys && s.wanted == nil && !s.env.Concurrent() && s.node.KeysBorrowed()
	if invariant.Enabled && s.borrowsKeys {
		s.next = wipingKeys(s.keys.Type.New(), s.next)
	}
}

// borrowsHeaders reports whether the operators either receive copies of the headers or need none.
func (s *source) borrowsHeaders() bool {
	return !s.node.Extracts && s.wanted == nil && (s.keepsHeaders || s.node.HeadersBorrowed())
}

// wipingKeys overwrites each key after its record is processed. Tests thus catch an operator that retains a key
// although its [plan.Use] promises not to.
func wipingKeys(key any, next Entry) Entry {
	target := rawbytes.TargetOf(key)
	return func(r Record) error {
		lent := rawbytes.Clone(rawbytes.BytesAt(r.Key))
		defer clear(lent)
		target.Set(lent)
		r.Key = key
		return next(r)
	}
}
