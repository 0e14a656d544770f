// SPDX-License-Identifier: Apache-2.0

package ktable

import (
	"fmt"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/plan"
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
	keys serde.Untyped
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
	def, keys, values := addGlobal(t, name, topic.Erase(in), flow.TypesOf[K, V](), options)
	def.Open = func(base state.Base, o state.Options) state.Core {
		return openGlobal(name, serde.Restore[K](keys), serde.Restore[V](values), base, o)
	}
	return &GlobalTable[K, V]{name: name, keys: keys, own: def}
}

// addGlobal adds the source and the store of a global table.
func addGlobal(t *processor.Topology, name string, in *topic.Untyped, types flow.Types, options []GlobalOption) (def *plan.Store, keys, values serde.Untyped) {
	var o globalOptions
	for _, option := range options {
		option.applyGlobal(&o)
	}
	what := fmt.Sprintf("store %q", name)
	o.refuse(t, "a global table", "Versioned", "DeleteIf", "Emit", "Retention", "PartitionedBy", "Values", "Store")
	if flow.Windowed(types.Key.Reflect()) {
		o.requireExpiry(t, what+" (ktable.GlobalWith takes options)")
	}
	flow.CheckTopic(t, in)
	if len(in.Values.Stored().Encoding()) > 1 {
		plan.GraphOf(t).Fail(plan.Site(), "store %q: a global table has no upgrades: its rows come from topic %q, which does not mark their versions", name, in.Name)
	}
	rows := rowSource(t, in, types)
	rows.Node.Global = true
	rows.Node.Table = !rows.Node.Keyless && !o.allowRetention
	keys, values = rows.KeySerde(what), in.Values.Kept(plan.GraphOf(t).Schemas, false)
	def = keyValue(t, name, types.Key.Codec(keys), types.Value.Codec(values))
	expiry(rows, def, types.Value, o.life, nil)
	expires, life := o.life.OK, o.life.Value.Milliseconds()
	rows.Then("global-table", name, types, func(env plan.Env, n *plan.Node, _ flow.Entry) flow.Entry {
		store := storeOf(env, name)
		return func(r flow.Record) error {
			if keys.IsNull(r.Key) {
				env.Drop(n, "null key")
				return nil
			}
			if !expires {
				return store.Put(r.Key, r.Value, r.Timestamp)
			}
			e, err := store.Entry(r.Key)
			if err != nil {
				return err
			}
			timestamp := later(r.Timestamp, e.OK, e.Timestamp)
			if timestamp <= env.StreamTime()-life { // it has expired already
				r.Value = nil
			}
			store.Set(e, r.Value, timestamp)
			return nil
		}
	}, def)
	return def, keys, values
}

// OwnStore is the store that has the rows, for package query.
func (g *GlobalTable[K, V]) OwnStore() *plan.Store { return g.own }

// Lookup is how a task looks rows up, and the encoding of their keys, for the DSL
// packages of this module.
func (g *GlobalTable[K, V]) Lookup() (rows func(plan.Env) Rows[K, V], keys serde.Serde[K]) {
	return func(env plan.Env) Rows[K, V] { return env.Global(g.name).(*globalStore[K, V]).rows() }, serde.Restore[K](g.keys)
}
