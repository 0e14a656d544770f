// SPDX-License-Identifier: Apache-2.0

package table

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
)

// addResponders adds the operators on the other table's side of a foreign-key join. One responds to subscriptions with
// the table's rows. The other sends each change of the table to the subscribers of its key.
//
// The flag left marks a left join. The function ordered reports whether the join keeps earlier versions of the left
// rows. The argument life is the [rowLifetime] of the left table, and about is the [plan.Node.About] of responses.
func addResponders[V2 any](subscribed flow.Stream, other *Table, store string, keys serdecore.Untyped, join *plan.Foreign, left bool, ordered func() bool, life int64, about func(key, value any) (shown, other any)) flow.Stream {
	def := addSubscribers(subscribed.T, store, plan.Rows{Format: plan.SubscriptionRows, Suffix: keys.Suffix, Foreign: join})
	stores, types := other.Stores(), flow.TypesOf[[]byte, response[V2]]()
	right := delayedOf(other)
	if other.emitsLate {
		other.old.requireAll()
	}
	responses := subscribed.Then("answer", "", types, func(env plan.Env, n *plan.Node, next flow.Entry) flow.Entry {
		store, rows, send := env.Store(store).(*subscribers), right.rows(env), flow.Send[[]byte, response[V2]](next)
		here, sweep := flow.PlaceOf(env, n), newSubscriptionSweep(store, life)
		var place []byte
		return func(r flow.Record) (err error) {
			s := r.Value.(*subscription)
			if place, err = appendForeign(place[:0], &keys, r.Key); err != nil {
				return err
			}
			foreign := len(place)
			place = append(place, s.key...)
			subscribes := s.instruction == subscribe || s.instruction == subscribeAndRespond
			err = store.set(place, foreign, s.partition, subscribes, r.Timestamp)
			// The sweep needs timestamps of left rows. In an inner join, subscribeAndRespond may have the timestamp of
			// a response instead: see resubscribe.
			if err == nil && sweep != nil && (s.instruction == subscribe || left && subscribes) {
				err = sweep.saw(s.partition, r.Timestamp)
			}
			if err != nil || s.instruction == unsubscribe {
				return err
			}
			var row any
			var at int64
			if subscribes || !left { // in a left join, a withdrawal may have a null key, which cannot be looked up
				row, at, err = rows(r.Key)
			}
			if row == nil && subscribes && err == nil {
				here.Explain(plan.Unmatched, "the other table has no row for this foreign key; a result follows when it gets one")
			}
			confirms := row == nil && s.instruction == subscribe
			if err != nil || confirms && !ordered() {
				return err
			}
			a := response[V2]{partition: s.partition, withdrawn: !subscribes, confirms: confirms, foreign: place[foreignAt:foreign]}
			if subscribes {
				a.row = flow.Row[V2](row)
			}
			return send(processor.Record[[]byte, response[V2]]{Key: s.key, Value: a, Timestamp: laterTime(r.Timestamp, row != nil, at), Headers: r.Headers})
		}
	}, slices.Concat(stores, []*plan.Store{def})...)

	changes := other.changes.Then("answer-all", "", types, func(env plan.Env, n *plan.Node, next flow.Entry) flow.Entry {
		store, send := env.Store(store).(*subscribers), flow.Send[[]byte, response[V2]](flow.Guard(env, n, next))
		var place []byte
		return func(r flow.Record) (err error) {
			if place, err = appendForeign(place[:0], &keys, r.Key); err != nil {
				return err
			}
			return store.each(place, func(s subscriber) error {
				return send(processor.Record[[]byte, response[V2]]{
					Key: s.key, Value: response[V2]{partition: s.partition, foreign: place[foreignAt:], row: flow.Row[V2](r.Value)},
					Timestamp: r.Timestamp, Headers: r.Headers,
				})
			})
		}
	}, def)
	responses.Node.About, changes.Node.About = about, about
	responses.Node.LooksUp = other.changes.Node
	right.feed(changes.Node, responses.Node)
	return flow.Merge(responses, changes)
}

// A key in the subscription store is:
//
//	length of the foreign key, uint32 | foreign key | key of the left table
//
// The value is the partition of the left row.
const foreignAt = 4

// appendForeign appends the key prefix that all subscriptions to one foreign key share.
func appendForeign(dst []byte, keys *serdecore.Untyped, key any) ([]byte, error) {
	dst, err := keys.Append(append(dst, 0, 0, 0, 0), key)
	if err != nil {
		return dst, fmt.Errorf("encode the foreign key: %w", err)
	}
	binary.BigEndian.PutUint32(dst, uint32(len(dst)-foreignAt))
	return dst, nil
}
