// SPDX-License-Identifier: Apache-2.0

package ktable

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/flow"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/topic"
)

// From makes a table of a topic, with a store of that name: each record sets the
// row of its key, a null value deletes it. Records with a null key are dropped
// and counted. The topic must exist when the application starts. Rows have the event time
// that it declares: see [topic.Topic.Time].
func From[K, V any](t *processor.Topology, name string, in topic.Topic[K, V]) *KTable[K, V] {
	return FromWith(t, name, in)
}

// FromWith is From with options: [Versioned], [Expire], [NoExpiry], [Values], [PartitionedBy].
func FromWith[K, V any](t *processor.Topology, name string, in topic.Topic[K, V], options ...Option) *KTable[K, V] {
	o := gather(options)
	o.refuse(t, "the table of a topic", "Emit", "Retention")
	values := in.ValueSerde()
	if o.values != nil {
		values = valuesOf[V](t, o, fmt.Sprintf("store %q", name))
	} else if in.Err() == nil {
		values = flow.Values(t, values, fmt.Sprintf("store %q", name))
	}
	flow.CheckTopic(t, in)
	rows := rowSource(t, in)
	rows.Node.DeclaresTime = rows.Node.DeclaresTime || o.history.OK || o.life.OK
	rows.Node.Table = !rows.Node.Keyless // a compacted topic rejects null keys
	flow.DeclarePartitioner(t.Graph(), rows.Node, o.partitioner)
	table := rowsOf(rows, name, values, o)
	if table.own.Java.Same && values.Name == serde.Plain(in.ValueSerde()).Name {
		table.own.Java.Source = in.Name()
	}
	return table
}

// rowSource adds a source that reads the records of a topic as rows, with the event time that the topic declares.
func rowSource[K, V any](t *processor.Topology, in topic.Topic[K, V]) flow.Stream[K, opt.V[V]] {
	field, declared := in.EventTime()
	timing := flow.Timing[K, opt.V[V]]{FieldID: flow.FieldID(field), Declared: declared}
	if field != nil {
		timing.Field = func(row opt.V[V]) time.Time { return field(row.Value) }
	}
	return flow.SourceAt(t, in.Name(), false, in.KeySerde(), serde.Wrap(in.ValueSerde(), rowSerde[V]), timing, nil)
}

// FromStream makes a table of a stream's records, with a store of that name. It is
// what kstream.KStream.ToTable stands on: the stream is partitioned by its key.
func FromStream[K, V any](in flow.Stream[K, V], name string, options ...Option) *KTable[K, V] {
	o := gather(options)
	o.refuse(in.T, "the table of a stream: give kstream.PartitionedBy to the stream's source", "PartitionedBy")
	if o.values == nil {
		o.values = in.Values
	}
	isNull := flow.NullValue(in)
	rows := flow.Then(in, "to-rows", "", func(_ plan.Env, _ *plan.Node, next flow.Next[K, opt.V[V]]) flow.Next[K, V] {
		return func(r processor.Record[K, V]) error {
			return next(processor.Record[K, opt.V[V]]{
				Key: r.Key, Value: opt.V[V]{Value: r.Value, OK: isNull == nil || !isNull(r.Value)}, Timestamp: r.Timestamp, Headers: r.Headers,
			})
		}
	})
	rows.Keys, rows.Node.Use.BorrowsHeaders = in.Keys, true
	flow.TakesTombstones(rows)
	return rowsOf(rows, name, valuesOf[V](in.T, o, fmt.Sprintf("store %q", name)), o)
}

// rowSerde reads and writes rows: no value is a null, whatever nulls V itself has.
func rowSerde[V any](values serde.Serde[V]) serde.Serde[opt.V[V]] {
	return serde.Serde[opt.V[V]]{
		Name:   values.Name,
		Append: func(dst []byte, v opt.V[V]) ([]byte, error) { return values.Append(dst, v.Value) },
		Decode: func(src []byte) (opt.V[V], error) {
			if src == nil {
				return opt.None[V](), nil
			}
			v, err := values.Decode(src)
			return opt.V[V]{Value: v, OK: err == nil && (values.IsNull == nil || !values.IsNull(v))}, err // JSON has a null as text, too
		},
		IsNull: func(v opt.V[V]) bool { return !v.OK },
	}
}

// rowsOf keeps rows in a store and sends on their changes. It follows KTableSource
// of Kafka Streams: a row that comes with an older timestamp counts all the same.
// The old row is read only if a later step needs it, or if rows expire: such a row keeps its highest timestamp.
func rowsOf[K, V any](in flow.Stream[K, opt.V[V]], name string, values serde.Serde[V], o tableOptions) *KTable[K, V] {
	o.refuse(in.T, "a table that aggregates nothing", "DeleteIf")
	what := fmt.Sprintf("store %q", name)
	if isWindow[K]() {
		o.requireExpiry(in.T, what)
	}
	if o.history.OK {
		return versionedRows(in, name, values, o)
	}
	keys := flow.KeySerde(in, what)
	def, need := keyValue(in.T, name, keys, values), &oldNeed{foresees: true}
	withExpiry, expires := expiry[K, opt.V[V], V](in, def, o.life, nil), o.life.OK
	out := flow.Then(in, "table", name, func(env plan.Env, n *plan.Node, next flow.Next[K, flow.Change[V]]) flow.Next[K, opt.V[V]] {
		store, reads := state.Typed[*state.KeyValueStore[K, V]](env.Store(name)), oldReads{need: need}
		return func(r processor.Record[K, opt.V[V]]) error {
			if keys.IsNull != nil && keys.IsNull(r.Key) {
				env.Drop(n, "null key")
				return nil
			}
			var old opt.V[V]
			if expires || reads.next(!r.Value.OK || values.IsNull != nil && values.IsNull(r.Value.Value)) {
				c, err := store.Cell(r.Key)
				if err != nil {
					return err
				}
				old = opt.V[V]{Value: c.Value, OK: c.OK}
				set(store, c, r.Value, later(r.Timestamp, expires && c.OK, c.Timestamp))
			} else if err := put(store, r.Key, r.Value, r.Timestamp); err != nil {
				return err
			}
			return next(processor.Record[K, flow.Change[V]]{
				Key: r.Key, Value: flow.Change[V]{Old: old, New: r.Value}, Timestamp: r.Timestamp, Headers: r.Headers,
			})
		}
	}, def)
	out.Keys, out.Node.Use.BorrowsHeaders = keys, true
	return withExpiry(&KTable[K, V]{changes: out, values: values, old: need, rows: storeRows[K, V](name), stores: []*plan.Store{def}, own: def})
}

// set puts a row, or deletes it.
func set[K, V any](store *state.KeyValueStore[K, V], c *state.Cell[V], row opt.V[V], timestamp int64) {
	if row.OK {
		store.Set(c, row.Value, timestamp)
	} else {
		store.Unset(c, timestamp)
	}
}

// keyValue registers a key-value store.
func keyValue[K, V any](t *processor.Topology, name string, keys serde.Serde[K], values serde.Serde[V]) *plan.Store {
	return t.Graph().AddStore(&plan.Store{
		Name: name, Site: plan.Site(), Rows: plan.Rows{Suffix: keys.Suffix}, Java: plan.Java{Same: true},
		Open: func(base state.Base, opt state.Options) state.Core {
			return state.NewKeyValueCore(name, state.CodecOf(keys), state.CodecOf(values), base, opt)
		},
	})
}
