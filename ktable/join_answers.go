// SPDX-License-Identifier: Apache-2.0

package ktable

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
)

// answerAll answers subscriptions with the rows of the other table, and each of its changes to all who have
// subscribed to the key. left says that the join is a left one, ordered that it keeps earlier left rows, and life is lifeOfRows of the left table.
func answerAll[V2 any](asked flow.Stream, other *Untyped, store string, keys serde.Untyped, join *plan.Foreign, left bool, ordered func() bool, life int64) flow.Stream {
	def := addSubscribers(asked.T, store, plan.Rows{Format: plan.SubscriptionRows, Suffix: keys.Suffix, Foreign: join})
	stores, types := other.Stores(), flow.TypesOf[[]byte, answerOf[V2]]()
	right := delayedOf(other)
	if other.lags {
		other.old.requireAll()
	}
	answers := asked.Then("answer", "", types, func(env plan.Env, _ *plan.Node, next flow.Entry) flow.Entry {
		store, rows, send := env.Store(store).(*subscribers), right.rows(env), flow.Send[[]byte, answerOf[V2]](next)
		sweep := newSubscriptionSweep(store, life)
		var place []byte
		return func(r flow.Record) (err error) {
			s := r.Value.(*subscription)
			if place, err = appendForeign(place[:0], &keys, r.Key); err != nil {
				return err
			}
			foreign := len(place)
			place = append(place, s.key...)
			subscribes := s.do == subscribe || s.do == subscribeAnyhow
			err = store.set(place, foreign, s.home, subscribes, r.Timestamp)
			// In an inner join, subscribeAnyhow may have the timestamp of an answer: see askAgain.
			if err == nil && sweep != nil && (s.do == subscribe || left && subscribes) {
				err = sweep.saw(s.home, r.Timestamp)
			}
			if err != nil || s.do == unsubscribe {
				return err
			}
			var row any
			var at int64
			if subscribes || !left { // a left join withdraws rows with a null key too
				row, at, err = rows(r.Key)
			}
			confirms := row == nil && s.do == subscribe
			if err != nil || confirms && !ordered() {
				return err
			}
			a := answerOf[V2]{home: s.home, withdrawn: !subscribes, confirms: confirms, foreign: place[foreignAt:foreign]}
			if subscribes {
				a.row = flow.Row[V2](row)
			}
			return send(processor.Record[[]byte, answerOf[V2]]{Key: s.key, Value: a, Timestamp: later(r.Timestamp, row != nil, at), Headers: r.Headers})
		}
	}, slices.Concat(stores, []*plan.Store{def})...)

	changes := other.changes.Then("answer-all", "", types, func(env plan.Env, n *plan.Node, next flow.Entry) flow.Entry {
		store, send := env.Store(store).(*subscribers), flow.Send[[]byte, answerOf[V2]](flow.Guard(env, n, next))
		var place []byte
		return func(r flow.Record) (err error) {
			if place, err = appendForeign(place[:0], &keys, r.Key); err != nil {
				return err
			}
			return store.each(place, func(s subscriber) error {
				return send(processor.Record[[]byte, answerOf[V2]]{
					Key: s.key, Value: answerOf[V2]{home: s.home, foreign: place[foreignAt:], row: flow.Row[V2](r.Value)},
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
