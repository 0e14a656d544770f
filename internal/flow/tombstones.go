// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"cmp"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
)

// A Tombstone is the value of the records that an entry of [plan.Node.Delete] takes.
type Tombstone = Change[struct{}]

// tombstones is where a source sends the tombstones that its value type cannot carry. With neither field set, it drops them.
type tombstones[K any] struct {
	next    Next[K, Tombstone]
	blocked error // why they cannot reach a table, or another operator that could use them
}

func tombstonesOf[K any](env plan.Env, g *plan.Graph, source *plan.Node) tombstones[K] {
	targets, err := g.TombstoneTargets(source)
	if err = cmp.Or(err, g.NullValueError(source)); err != nil || len(targets) == 0 {
		return tombstones[K]{blocked: err}
	}
	outs := make([]any, len(targets))
	for i, target := range targets {
		outs[i] = env.Tombstones(source, target)
	}
	return tombstones[K]{next: withoutSchemaHeaders(source, Fan[K, Tombstone](env, source, outs))}
}

// matter reports whether an operator could use the source's tombstones.
func (t *tombstones[K]) matter() bool { return t.next != nil || t.blocked != nil }

// writesTombstones lets the sink of a repartition topic pass tombstones on to the topic's source.
func writesTombstones[K any](sink *plan.Node, keys serde.Serde[K]) {
	sink.Delete = func(env plan.Env, _ []any) any {
		return output[K, Tombstone](env, sink, keys, serde.Serde[struct{}]{}, env.Output(sink), nil)
	}
}

// TakesTombstones makes the last node of s, whose records are the rows of a table, a target of tombstones.
func TakesTombstones[K, V any](s Stream[K, opt.V[V]]) {
	s.Node.Delete = func(env plan.Env, outs []any) any {
		next := Fan[K, opt.V[V]](env, s.Node, outs)
		return func(r processor.Record[K, Tombstone]) error {
			return next(processor.Record[K, opt.V[V]]{Key: r.Key, Timestamp: r.Timestamp, Headers: r.Headers})
		}
	}
}
