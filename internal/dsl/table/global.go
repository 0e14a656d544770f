// SPDX-License-Identifier: Apache-2.0

package table

import (
	"fmt"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/dsl/topicdef"
	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/sys/opaque"
	"github.com/millrace/millrace/processor"
)

// A Global is a global table: every instance holds all of its rows.
type Global struct {
	ownStore // makes a ktable.GlobalTable a processor.StoreRef
	topology *processor.Topology
	name     string
	keys     serdecore.Untyped
}

type ownStore = opaque.Value[*plan.Store]

// NewGlobal adds a global table that is read from a topic, with a store of that name.
func NewGlobal[K, V any](t *processor.Topology, name string, in *topicdef.Untyped, options *Options) *Global {
	def, keys, values := addGlobal(t, name, in, flow.TypesOf[K, V](), *options)
	def.Open = func(base statestore.BackingStore, o statestore.Options) statestore.Core {
		return openGlobal(name, serdeconv.Restore[K](keys), serdeconv.Restore[V](values), base, o)
	}
	def.Global = true
	return &Global{opaque.New(def), t, name, keys}
}

// addGlobal adds the source and the store of a global table.
func addGlobal(t *processor.Topology, name string, in *topicdef.Untyped, types flow.Types, o Options) (def *plan.Store, keys, values serdecore.Untyped) {
	what := fmt.Sprintf("store %q", name)
	o.reject(t, "a global table", "Versioned", "DeleteIf", "Emit", "Retention", "PartitionedBy", "Values", "Store")
	if flow.Windowed(types.Key.Reflect()) {
		o.requireExpiry(t, what+" (ktable.GlobalWith takes options)")
	}
	flow.CheckTopic(t, in)
	if len(in.Values.Stored().Encoding()) > 1 {
		plan.GraphOf(t).Fail(plan.Site(), "store %q: a global table has no upgrades: its rows come from topic %q, whose records carry no version", name, in.Name)
	}
	rows := rowSource(t, in, types)
	rows.Node.Global = true
	rows.Node.Table = !rows.Node.Keyless && !o.AllowRetention
	keys, values = rows.KeySerde(what), in.Values.Kept(plan.GraphOf(t).Schemas, false)
	def = addKeyValueStore(t, name, types.Key.Codec(keys), types.Value.Codec(values))
	addExpiry(rows, def, types.Value, o.Expire, nil)
	expires, life := o.Expire.OK, o.Expire.Value.Milliseconds()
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
			timestamp := laterTime(r.Timestamp, e.OK, e.Timestamp)
			if timestamp <= env.StreamTime()-life { // it has expired already
				r.Value = nil
			}
			store.Set(e, r.Value, timestamp)
			return nil
		}
	}, def)
	return def, keys, values
}

// OwnStore returns the store that holds the rows.
func (g *Global) OwnStore() *plan.Store { return plan.StoreOf(g) }

// Keys returns the serde of the table's keys.
func (g *Global) Keys() serdecore.Untyped { return g.keys }

// GlobalRows returns the function with which one task looks up rows of g. K and V must be the types of g.
func GlobalRows[K, V any](g *Global, env plan.Env) Rows[K, V] {
	return env.Global(g.name).(*globalStore[K, V]).rows()
}

// GlobalView returns the committed rows of g, for scans. K and V must be the types of g.
func GlobalView[K, V any](g *Global, env plan.Env) statestore.View[K, V] {
	return statestore.Typed[*statestore.KeyValueStore[K, V]](env.Global(g.name).(*globalStore[K, V]).KeyValueCore).Committed()
}
