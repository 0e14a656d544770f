// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
)

// Peek calls a function for each record and forwards the record unchanged. Use it to log, count or debug. After a
// crash, the function may be called again for the same record. A trial does not call it.
func (s *KStream[K, V]) Peek(look func(processor.Record[K, V])) *KStream[K, V] {
	out := filtered(s.end(), "peek", func(r flow.Record) bool {
		look(flow.Typed[K, V](r))
		return true
	})
	out.Node.Use = plan.Use{TakesHeaders: true} // the function has side effects, and may retain the record
	whenMuted(out, flow.PassOn)
	return (*KStream[K, V])(flow.NewHandle(out))
}
