// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"cmp"

	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/plan"
)

// tombstones says where a source sends tombstones if its value type cannot represent them. If neither field is set, the
// source drops them.
type tombstones struct {
	next    Entry
	blocked error // set if an operator needs the tombstones, but they cannot reach it
}

func tombstonesOf(env plan.Env, g *plan.Graph, source *plan.Node, types Types) tombstones {
	targets, err := g.TombstoneTargets(source)
	if err = cmp.Or(err, g.NullValueError(source)); err != nil || len(targets) == 0 {
		return tombstones{blocked: err}
	}
	outs := make([]any, len(targets))
	for i, target := range targets {
		outs[i] = env.Tombstones(source, target)
	}
	return tombstones{next: withoutSchemaHeaders(source, Fan(env, source, types, outs))}
}

// matter reports whether an operator could use the source's tombstones.
func (t *tombstones) matter() bool { return t.next != nil || t.blocked != nil }

// writesTombstones lets the sink of a repartition topic pass tombstones on to the topic's source.
func writesTombstones(sink *plan.Node, keys serdecore.Untyped) {
	sink.Delete = func(env plan.Env, _ []any) any {
		return output(env, sink, keys, serdecore.Untyped{}, env.Output(sink), nil)
	}
}

// TakesTombstones makes the last node of s receive tombstones. Its records must be the rows of a table.
func (s Stream) TakesTombstones() {
	s.Node.Delete = func(env plan.Env, outs []any) any { return Fan(env, s.Node, s.Types, outs) }
}
