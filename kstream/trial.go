// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/plan"
)

// whenMuted makes the last operator of s build another entry while a trial mutes it: see [plan.Node.Muted].
func whenMuted(s *flow.Stream, instead flow.Build) {
	n, types, build := s.Node, s.Types, s.Node.Make
	n.Make = func(env plan.Env, outs []any) (any, error) {
		if n.Muted() {
			return instead(env, n, flow.Fan(env, n, types, outs)), nil
		}
		return build(env, outs)
	}
}

// discard builds an operator that drops all records.
func discard(plan.Env, *plan.Node, flow.Entry) flow.Entry {
	return func(flow.Record) error { return nil }
}
