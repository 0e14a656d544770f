// SPDX-License-Identifier: Apache-2.0

package ktable

import (
	"fmt"

	"github.com/millrace/millrace/internal/flow"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/topic"
)

// A GlobalTable is a table that every instance of an application holds whole: streams
// join it by any key, without being partitioned as it is. It is for tables that are
// small, or change rarely. It sends no changes on.
type GlobalTable[K, V any] struct {
	name string
	keys serde.Serde[K]
	own  *plan.Store
}

// Global makes a global table of a topic, with a store of that name: each record sets
// the row of its key, a null value deletes it. Records with a null key are dropped and
// counted. The topic must exist when the application starts, is read by nothing else
// in it, and is the store's changelog. So it must keep its rows: the application does not
// start if the topic's retention deletes records, except with [AllowRetention].
//
// An instance reads all partitions, to where they end, before its tasks begin, and goes
// on reading. A record of a stream meets every row that was written before it was
// fetched, whatever their times. While a producer's transaction is open, a partition ends before its
// first record, also for what others have written since. A record that cannot be decoded
// meets Config.OnDecodeError. Partitions that the topic is given later are found within
// Config.TopicsInterval.
func Global[K, V any](t *processor.Topology, name string, in topic.Topic[K, V]) *GlobalTable[K, V] {
	return GlobalWith(t, name, in)
}

// A GlobalOption is an option of [GlobalWith].
type GlobalOption interface{ applyGlobal(*globalOptions) }

type globalOptions struct {
	tableOptions
	allowRetention bool
}

type allowRetention struct{}

func (allowRetention) applyGlobal(o *globalOptions) { o.allowRetention = true }

// AllowRetention accepts a topic whose retention deletes records: for rows that are written again before that, or
// that may be lost. Without [Expire] an instance keeps the rows that it has read, and one with an empty store has only those
// that are still in the topic. If Millrace creates the topic, it is not compacted.
func AllowRetention() GlobalOption { return allowRetention{} }

// GlobalWith is Global with options: [AllowRetention], [Expire], [NoExpiry]. A table whose keys are windows needs one of the
// last two. Rows expire by the highest time in all partitions of the topic, whatever the time of a stream that joins them.
func GlobalWith[K, V any](t *processor.Topology, name string, in topic.Topic[K, V], options ...GlobalOption) *GlobalTable[K, V] {
	var o globalOptions
	for _, option := range options {
		option.applyGlobal(&o)
	}
	what := fmt.Sprintf("store %q", name)
	o.refuse(t, "a global table", "Versioned", "DeleteIf", "Emit", "Retention", "PartitionedBy", "Values", "Store")
	if isWindow[K]() {
		o.requireExpiry(t, what+" (ktable.GlobalWith takes options)")
	}
	flow.CheckTopic(t, in)
	if len(serde.EncodingOf(serde.Stored(in.ValueSerde()))) > 1 {
		t.Graph().Fail(plan.Site(), "store %q: a global table has no upgrades: its rows come from topic %q, which does not mark their versions", name, in.Name())
	}
	rows := rowSource(t, in)
	rows.Node.Global = true
	rows.Node.Table = !rows.Node.Keyless && !o.allowRetention
	keys := flow.KeySerde(rows, what)
	values := serde.Kept(in.ValueSerde(), t.Graph().Schemas, false)
	def := keyValue(t, name, keys, values)
	def.Open = func(base state.Base, o state.Options) state.Core { return openGlobal(name, keys, values, base, o) }
	expiry[K, opt.V[V], V](rows, def, o.life, nil)
	expires, life := o.life.OK, o.life.Value.Milliseconds()
	flow.Then(rows, "global-table", name, func(env plan.Env, n *plan.Node, _ flow.Next[K, opt.V[V]]) flow.Next[K, opt.V[V]] {
		store := state.Typed[*state.KeyValueStore[K, V]](env.Store(name))
		return func(r processor.Record[K, opt.V[V]]) error {
			if keys.IsNull != nil && keys.IsNull(r.Key) {
				env.Drop(n, "null key")
				return nil
			}
			if !expires {
				return put(store, r.Key, r.Value, r.Timestamp)
			}
			c, err := store.Cell(r.Key)
			if err != nil {
				return err
			}
			timestamp := later(r.Timestamp, c.OK, c.Timestamp)
			if timestamp <= env.StreamTime()-life { // it has expired already
				r.Value = opt.None[V]()
			}
			set(store, c, r.Value, timestamp)
			return nil
		}
	}, def)
	return &GlobalTable[K, V]{name: name, keys: keys, own: def}
}

// OwnStore is the store that has the rows, for package query.
func (g *GlobalTable[K, V]) OwnStore() *plan.Store { return g.own }

// Lookup is how a task looks rows up, and the encoding of their keys, for the DSL
// packages of this module.
func (g *GlobalTable[K, V]) Lookup() (rows func(plan.Env) Rows[K, V], keys serde.Serde[K]) {
	return func(env plan.Env) Rows[K, V] { return env.Global(g.name).(*globalStore[K, V]).rows() }, g.keys
}
