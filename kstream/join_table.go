// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/dsl/table"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
)

// JoinTable joins each record with the table's current row for its key. A record without a row, or with a null key or
// value, is dropped and counted. A change of the table alone has no result. The topics of the stream and the table must
// be co-partitioned: the same number of partitions and the same partitioner.
//
// The stream and the table are read in event-time order, as far as Config.MaxTaskIdle allows; on equal times the table
// comes first. For a table without a declared event time, see [topic.Topic.TimeFromTimestamps]. If the table is
// versioned, a record sees the row as of its own timestamp: see [ktable.Versioned] and [Grace].
func (s *KStream[K, V]) JoinTable[V2, R any](t *ktable.KTable[K, V2], f func(V, V2) R, options ...Option) *KStream[K, R] {
	return streamAt[K, R](joinTable(*s.end(), (*table.Table)(t), "join", statestore.TypeOf[R](), func(result, value, row any) {
		*result.(*R) = f(*value.(*V), *row.(*V2))
	}, false, gather(options), inOrder[K, V]))
}

// LeftJoinTable is like [KStream.JoinTable], but a record without a row, or with a null key, also has a result.
func (s *KStream[K, V]) LeftJoinTable[V2, R any](t *ktable.KTable[K, V2], f func(V, opt.V[V2]) R, options ...Option) *KStream[K, R] {
	return streamAt[K, R](joinTable(*s.end(), (*table.Table)(t), "left-join", statestore.TypeOf[R](), func(result, value, row any) {
		*result.(*R) = f(*value.(*V), flow.Row[V2](row))
	}, true, gather(options), inOrder[K, V]))
}

// missingRow returns the text with which a trace explains that a table has no row for a record.
func missingRow(stores []*plan.Store, asOf bool) string {
	text := "the table has no row for the key"
	if asOf {
		text += " at the record's time"
	}
	if len(stores) > 0 {
		text += fmt.Sprintf(" (store %q)", stores[0].Name)
	}
	return text
}

// joinTable follows KStreamKTableJoin of Kafka Streams.
func joinTable(in flow.Stream, t *table.Table, op string, result *statestore.Type, join func(result, value, row any), left bool, o streamOptions,
	wait func(in flow.Stream, name string, grace time.Duration) flow.Stream,
) flow.Stream {
	if !left {
		needKeys(in)
	}
	switch {
	case in.Rekeyed && left: // a null key has a result too
		in = in.RepartitionAll(o.name).InOrder()
	default:
		in = partitioned(in, []Option{Named(o.name)})
	}
	flow.CheckWindowSizes(in.T, in.Keys.Name, t.Changes().Keys.Name)
	earlier := table.EarlierRowsOf(t, "")
	stores := t.Stores()
	timed, history := t.History()
	if o.grace != 0 {
		flow.Check(in.T, o.checkGrace(history))
		in = wait(in, o.name, o.grace)
		in.Node.LooksUp = t.Changes().Node
	}
	nullKey, nullValue := flow.NullTest(in.KeySerde(op)), flow.NullTest(in.Nulls())
	missing := missingRow(stores, timed)
	out := in.ThenDirect(op, "", in.With(result), func(env plan.Env, n *plan.Node, next flow.Entry) (self flow.Entry) {
		here, find, place := flow.PlaceOf(env, n), earlier.AsOf(env, n), result.New()
		return func(r flow.Record) (err error) {
			if here.Diverts() {
				return here.Trace(r, self)
			}
			here.Enter()
			if nullValue != nil && nullValue(r.Value) {
				env.Drop(n, "null value")
				return nil
			}
			var row any
			if nullKey == nil || !nullKey(r.Key) {
				if row, err = find(r.Key, r.Timestamp); err != nil {
					return err
				}
			} else if !left {
				env.Drop(n, "null key")
				return nil
			}
			if row == nil {
				if here.Explain(plan.Unmatched, missing); !left {
					env.Drop(n, plan.NoRow)
					return nil
				}
			}
			join(place, r.Value, row)
			r.Value = place
			return next(r)
		}
	}, stores...)
	out.Keys, out.Node.Use = in.Keys, plan.Use{Forgets: true, BorrowsHeaders: true}
	out.Node.Lookup = &plan.Lookup{Table: t.Changes().Node, AsOf: timed}
	earlier.ReadBy(out.Node)
	return out
}
