// SPDX-License-Identifier: Apache-2.0

package table

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
)

// addResponders answers subscriptions with the rows of the other table, and each of its changes to all who have
// subscribed to the key. left says that the join is a left one, ordered that it keeps earlier left rows, and life is lifeOfRows of the left table.
func addResponders[V2 any](asked flow.Stream, other *Table, store string, keys serde.Untyped, join *plan.Foreign, left bool, ordered func() bool, life int64) flow.Stream {
	def := addSubscribers(asked.T, store, plan.Rows{Format: plan.SubscriptionRows, Suffix: keys.Suffix, Foreign: join})
	stores, types := other.Stores(), flow.TypesOf[[]byte, response[V2]]()
	right := delayedOf(other)
	if other.emitsLate {
		other.old.requireAll()
	}
	answers := asked.Then("answer", "", types, func(env plan.Env, _ *plan.Node, next flow.Entry) flow.Entry {
		store, rows, send := env.Store(store).(*subscribers), right.rows(env), flow.Send[[]byte, response[V2]](next)
		sweep := newSubscriptionSweep(store, life)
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
			// In an inner join, subscribeAnyhow may have the timestamp of an answer: see askAgain.
			if err == nil && sweep != nil && (s.instruction == subscribe || left && subscribes) {
				err = sweep.saw(s.partition, r.Timestamp)
			}
			if err != nil || s.instruction == unsubscribe {
				return err
			}
			var row any
			var at int64
			if subscribes || !left { // a left join withdraws rows with a null key too
				row, at, err = rows(r.Key)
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
	answers.Node.LooksUp = other.changes.Node
	right.feed(changes.Node, answers.Node)
	return flow.Merge(answers, changes)
}

// A key of the store of subscriptions:
//
//	length of the foreign key, uint32 | foreign key | key of the left table
//
// The value is the partition of the left row.
const foreignAt = 4

// appendForeign appends the part of a store's key that all subscriptions to a foreign key have.
func appendForeign(dst []byte, keys *serde.Untyped, key any) ([]byte, error) {
	dst, err := keys.Append(append(dst, 0, 0, 0, 0), key)
	if err != nil {
		return dst, fmt.Errorf("encode the foreign key: %w", err)
	}
	binary.BigEndian.PutUint32(dst, uint32(len(dst)-foreignAt))
	return dst, nil
}
