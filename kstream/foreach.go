// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
)

// Foreach calls the function do for each record, for its side effects, and returns no stream. After a crash, the
// function may be called again for the same record. A trial does not call it.
func (s *KStream[K, V]) Foreach(do func(processor.Record[K, V])) {
	foreach(s.end(), func(r flow.Record) { do(flow.Typed[K, V](r)) })
}

func foreach(s *flow.Stream, do func(flow.Record)) {
	out := s.Then("foreach", "", s.Types, func(env plan.Env, n *plan.Node, _ flow.Entry) flow.Entry {
		return unlessMuted(env, n, func(r flow.Record) error {
			do(r)
			return nil
		})
	})
	out.Node.Use.TakesHeaders, out.Node.SideEffects = true, true
	whenMuted(&out, discard)
}

// unlessMuted wraps a side effect, so that it is skipped while the application reprocesses from a later time.
func unlessMuted(env plan.Env, n *plan.Node, effect flow.Entry) flow.Entry {
	muted := env.Muted(n)
	if muted == nil {
		return effect
	}
	return func(r flow.Record) error {
		if muted(r.Timestamp) {
			return nil
		}
		return effect(r)
	}
}
