// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
)

// Peek calls look for each record and lets it pass: to log, count or debug.
// After a crash a record may be looked at again.
func (s *KStream[K, V]) Peek(look func(processor.Record[K, V])) *KStream[K, V] {
	out := filtered(s.end(), "peek", func(r flow.Record) bool {
		look(flow.Typed[K, V](r))
		return true
	})
	out.Node.Use = plan.Use{TakesHeaders: true} // the function is called for what it does on the side
	return (*KStream[K, V])(flow.NewHandle(out))
}
