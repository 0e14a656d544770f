// SPDX-License-Identifier: Apache-2.0

package table

import (
	"cmp"
	"fmt"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/dsl/topicdef"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
)

// FromTopic adds a table that is read from a topic, with a store of that name.
func FromTopic(t *processor.Topology, name string, in *topicdef.Untyped, types flow.Types, options *Options) *Table {
	o := *options
	o.reject(t, "the table of a topic", "Emit", "Retention")
	values := in.Values
	if o.Values != nil {
		values = valuesOf(t, o, types.Value, fmt.Sprintf("store %q", name))
	} else if in.Err() == nil {
		values = flow.Values(t, values, types.Value, fmt.Sprintf("store %q", name))
	}
	flow.CheckTopic(t, in)
	rows := rowSource(t, in, types)
	rows.Node.DeclaresTime = rows.Node.DeclaresTime || o.History.OK || o.Expire.OK
	rows.Node.Table = !rows.Node.Keyless // Table makes the topic compacted, and a compacted topic rejects null keys
	flow.DeclarePartitioner(plan.GraphOf(t), rows.Node, o.Partitioner)
	table := storeTable(rows, name, values, o)
	if table.own.Java.Same && values.Name == in.Values.Plain().Name {
		table.own.Java.Source = in.Name
	}
	return table
}

// rowSource adds a source that reads the records of a topic as rows, with the event time that the topic declares.
func rowSource(t *processor.Topology, in *topicdef.Untyped, types flow.Types) flow.Stream {
	reading := flow.ReadingOf(in, types)
	reading.Rows = true
	return flow.Source(t, reading)
}

// FromStream adds a table of a stream's records, with a store of that name. The stream must be partitioned by its key.
func FromStream(in flow.Stream, name string, options *Options) *Table {
	o := *options
	o.reject(in.T, "the table of a stream: give kstream.PartitionedBy to the stream's source", "PartitionedBy")
	o.Values = cmp.Or(o.Values, &in.Values)
	nulls := in.Nulls()
	rows := in.Then("to-rows", "", in.Types, func(_ plan.Env, _ *plan.Node, next flow.Entry) flow.Entry {
		return func(r flow.Record) error {
			if nulls.IsNull(r.Value) {
				r.Value = nil
			}
			return next(r)
		}
	})
	rows.Keys, rows.Node.Use.BorrowsHeaders = in.Keys, true
	rows.TakesTombstones()
	return storeTable(rows, name, valuesOf(in.T, o, in.Value, fmt.Sprintf("store %q", name)), o)
}

// storeTable writes rows to a store and emits their changes. As in KTableSource of Kafka Streams, an update with an
// older timestamp still replaces the row.
//
// The old row is read only if a downstream operator needs it, or if rows expire. In the second case the new row gets
// the higher of the two timestamps.
func storeTable(in flow.Stream, name string, values serdecore.Untyped, o Options) *Table {
	o.reject(in.T, "a table that is not an aggregation", "DeleteIf")
	what := fmt.Sprintf("store %q", name)
	if flow.Windowed(in.Key.Reflect()) {
		o.requireExpiry(in.T, what)
	}
	if o.History.OK {
		return versionedRows(in, name, values, o)
	}
	keys := in.KeySerde(what)
	def, need := addKeyValueStore(in.T, name, in.Key.Codec(keys), in.Value.Codec(values)), &oldValueNeed{detectsDeletions: true}
	withExpiry, expires := addExpiry(in, def, in.Value, o.Expire, nil), o.Expire.OK
	out := in.Then("table", name, in.Types, func(env plan.Env, n *plan.Node, next flow.Entry) flow.Entry {
		store, reads, old := storeOf(env, name), oldReads{need: need}, in.Value.New()
		return func(r flow.Record) error {
			if keys.IsNull(r.Key) {
				env.Drop(n, "null key")
				return nil
			}
			if r.Old = nil; expires || reads.next(r.Value == nil || values.IsNull(r.Value)) {
				e, err := store.Entry(r.Key)
				if err != nil {
					return err
				}
				r.Old = flow.Keep(in.Value, old, store.Value(e))
				store.Set(e, r.Value, laterTime(r.Timestamp, expires && e.OK, e.Timestamp))
			} else if err := store.Put(r.Key, r.Value, r.Timestamp); err != nil {
				return err
			}
			return next(r)
		}
	}, def)
	out.Keys, out.Node.Use.BorrowsHeaders = keys, true
	return withExpiry(&Table{changes: out, values: values, old: need, rows: storeRows(name, in.Value), stores: []*plan.Store{def}, own: def})
}
