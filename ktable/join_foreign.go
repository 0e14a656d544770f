// SPDX-License-Identifier: Apache-2.0

package ktable

import (
	"bytes"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/flow"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/verbatim"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
)

// JoinForeign joins each row of t with a row of another table whose key keyOf finds in it, as an order has the
// key of its customer. The result has the keys of t. It changes with both rows. Its timestamp is that of the other row's
// change, or, after a change of t, the later of the two. A row whose foreign key is null makes no result.
//
//	orders.JoinForeign("order-customers", customers,
//		func(_ string, o Order) string { return o.Customer },
//		func(o Order, c Customer) Invoice { ... })
//
// Rows go to the partition of the other one and back, through the topics <application id>-<name>-subscription-repartition
// and <application id>-<name>-answer-repartition. The store <name>-subscriptions has the keys of t by foreign key. So
// the two tables may have any number of partitions. With [Store] the result has a store of its own. A table that is such a
// join without one, or a left table that sends its changes at commits, is kept in the store <name>-rows or <name>-other-rows.
//
// If a stream is joined with the result, or its changes go to an operator that depends on order, the results come in the order of
// event time. Rows of t then stay in the store <name>-earlier-rows until their changes are answered.
//
// A left table of windows needs the option [Expire] or [NoExpiry], unless it has a [Store], or is an aggregation over time windows
// or sessions that sends each update. Its rows are then kept in <name>-rows, and a row that expires deletes its result.
func (t *KTable[K, V]) JoinForeign[K2, V2, R any](name string, other *KTable[K2, V2], keyOf func(K, V) K2, f func(V, V2) R, options ...Option) *KTable[K, R] {
	join := func(v V, v2 opt.V[V2]) opt.V[R] {
		if !v2.OK {
			return opt.None[R]()
		}
		return opt.Some(f(v, v2.Value))
	}
	return joinForeign(t, name, other, keyOf, false, join, gather(options))
}

// LeftJoinForeign is JoinForeign with a result for each row of t, whether or not it has a foreign key, and the
// other table a row for it.
func (t *KTable[K, V]) LeftJoinForeign[K2, V2, R any](name string, other *KTable[K2, V2], keyOf func(K, V) K2, f func(V, opt.V[V2]) R, options ...Option) *KTable[K, R] {
	join := func(v V, v2 opt.V[V2]) opt.V[R] { return opt.Some(f(v, v2)) }
	return joinForeign(t, name, other, keyOf, true, join, gather(options))
}

// joinForeign subscribes each row of t, the left table, to its foreign key, in the partition that has the row of
// the other table. From there each change comes back as an answer. An answer counts if the left row still has the
// foreign key that it is for.
func joinForeign[K, V, K2, V2, R any](t *KTable[K, V], name string, other *KTable[K2, V2], keyOf func(K, V) K2, left bool, join func(V, opt.V[V2]) opt.V[R], o tableOptions) *KTable[K, R] {
	what, top := fmt.Sprintf("join %q", name), t.changes.T
	needsRows := t.vague || t.lags || t.rows == nil
	if t.endless && (needsRows || lifeOfRows(t) == 0) { // only a deletion ends its subscriptions
		o.requireExpiry(top, what)
		t, needsRows = kept(t, name+"-rows", tableOptions{values: t.values, life: o.life, forever: o.forever}), false
		if o.store == "" {
			o.life = opt.None[time.Duration]()
		}
	}
	t, other = keptIf(needsRows, t, name+"-rows"), keptIf(other.rows == nil, other, name+"-other-rows")
	t.old.require()
	keys, foreign := flow.KeySerde(t.changes, what), keying[K, V, K2]{keyOf, flow.KeySerde(other.changes, what)}
	ask, answer := top.Graph().Repartition(name+"-subscription"), top.Graph().Repartition(name+"-answer")
	answers := answerSerde(flow.Values(top, other.values, what))

	earlier := EarlierRowsOf(t, name)
	asked := flow.Source(top, ask, true, foreign.keys, subscriptionSerde)
	answered := answerAll(asked, other, name+"-subscriptions", foreign.keys, &plan.Foreign{Subscriptions: ask, Answers: answer, Suffix: keys.Suffix}, left, earlier.Kept, lifeOfRows(t))
	flow.ReturnSink(answered, answer, rawBytes, answers, func(_ []byte, a answerOf[V2], _ int32) int32 { return a.home })
	back := flow.Source(top, answer, true, rawBytes, answers)
	back.Node.Returns = true

	_, stores := t.Lookup()
	results := flow.Then(back, "join-foreign", name, func(env plan.Env, _ *plan.Node, next flow.Next[K, flow.Change[R]]) flow.Next[[]byte, answerOf[V2]] {
		r := &answering[K, V, K2]{rows: earlier.Rows(env), keys: verbatim.Guarded(keys), foreign: foreign}
		return func(a processor.Record[[]byte, answerOf[V2]]) error {
			key, row, _, ok, err := r.current(a.Key)
			if err != nil || a.Value.confirms || ok == a.Value.withdrawn || ok && !bytes.Equal(r.buf, a.Value.foreign) {
				return err
			}
			c := flow.Change[R]{}
			if row.OK {
				c.New = join(row.Value, a.Value.row)
			}
			return next(processor.Record[K, flow.Change[R]]{Key: key, Value: c, Timestamp: a.Timestamp, Headers: a.Headers})
		}
	}, stores...)
	earlier.ReadBy(results.Node)

	subscriptions := flow.Then(t.changes, "subscribe", "", func(env plan.Env, n *plan.Node, next flow.Next[K2, subscription]) flow.Next[K, flow.Change[V]] {
		s := &subscribing[K, V, K2]{env: env, node: n, left: left, ordered: earlier.Kept(), keys: keys, foreign: foreign, next: flow.Guard(env, n, next)}
		return s.process
	})
	if left {
		results = flow.Merge(results, unmatched(t, earlier, foreign, join))
	} else {
		subscriptions = flow.Merge(subscriptions, askAgain(back, earlier, stores, keys, foreign))
	}
	flow.Sink(subscriptions, ask, true, foreign.keys, subscriptionSerde)
	results.Keys = keys
	return result(what, o, &KTable[K, R]{changes: results, old: &oldNeed{}, vague: true, endless: t.endless})
}

// subscribing sends subscriptions for the changes of the left table, in one task.
type subscribing[K, V, K2 any] struct {
	env      plan.Env
	node     *plan.Node
	left     bool
	ordered  bool // all results have to come by way of answers
	keys     serde.Serde[K]
	foreign  keying[K, V, K2]
	next     flow.Next[K2, subscription]
	key      []byte // encoded; reused
	from, to []byte // encoded foreign keys; reused
}

func (s *subscribing[K, V, K2]) process(r processor.Record[K, flow.Change[V]]) error {
	was, out, err := s.foreign.row(r.Key, r.Value.Old, &s.from)
	if err != nil {
		return err
	}
	now, in, err := s.foreign.row(r.Key, r.Value.New, &s.to)
	if err != nil {
		return err
	}
	if !s.left && !in && r.Value.New.OK {
		s.env.Drop(s.node, "null foreign key")
	}
	if !out && !in && (!s.left || !s.ordered || !r.Value.Old.OK && !r.Value.New.OK) {
		return nil
	}
	if s.key, err = s.keys.Append(s.key[:0], r.Key); err != nil {
		return err
	}
	send := func(to K2, do order) error {
		return s.next(processor.Record[K2, subscription]{Key: to, Value: subscription{do, s.env.Current().Partition, s.key}, Timestamp: r.Timestamp, Headers: r.Headers})
	}
	moved := out && in && !bytes.Equal(s.from, s.to)
	switch {
	case !in && (!s.left || s.ordered):
		return send(was, withdraw)
	case !in:
		return send(was, unsubscribe)
	case moved:
		if err := send(was, unsubscribe); err != nil {
			return err
		}
	}
	if moved || s.left {
		return send(now, subscribeAnyhow)
	}
	return send(now, subscribe)
}

// unmatched makes the results of a left join that need no other row: of rows without a foreign key, and deletions. In a join
// that is ordered, the answers to their withdrawals make them.
func unmatched[K, V, K2, V2, R any](t *KTable[K, V], earlier *EarlierRows[K, V], foreign keying[K, V, K2], join func(V, opt.V[V2]) opt.V[R]) flow.Stream[K, flow.Change[R]] {
	out := flow.Then(t.changes, "unmatched", "", func(_ plan.Env, _ *plan.Node, next flow.Next[K, flow.Change[R]]) flow.Next[K, flow.Change[V]] {
		if earlier.Kept() {
			return func(processor.Record[K, flow.Change[V]]) error { return nil }
		}
		foreign, buf := foreign, []byte(nil)
		return func(r processor.Record[K, flow.Change[V]]) error {
			_, matches, err := foreign.row(r.Key, r.Value.New, &buf)
			if err != nil || matches || !r.Value.New.OK && !r.Value.Old.OK {
				return err
			}
			c := flow.Change[R]{}
			if r.Value.New.OK {
				c.New = join(r.Value.New.Value, opt.None[V2]())
			}
			return next(processor.Record[K, flow.Change[R]]{Key: r.Key, Value: c, Timestamp: r.Timestamp, Headers: r.Headers})
		}
	})
	out.Node.Shortcut = true
	return out
}

// askAgain subscribes left rows that came back before the end of their last subscription was answered: the answer
// would delete the result of the new row, and without it the last result would stay if the new row has none.
func askAgain[K, V, K2, V2 any](back flow.Stream[[]byte, answerOf[V2]], earlier *EarlierRows[K, V], stores []*plan.Store, keys serde.Serde[K], foreign keying[K, V, K2]) flow.Stream[K2, subscription] {
	out := flow.Then(back, "subscribe-again", "", func(env plan.Env, _ *plan.Node, next flow.Next[K2, subscription]) flow.Next[[]byte, answerOf[V2]] {
		then := &answering[K, V, K2]{rows: earlier.Rows(env), keys: verbatim.Guarded(keys), foreign: foreign}
		now := &answering[K, V, K2]{rows: earlier.presentRows(env), keys: then.keys, foreign: foreign}
		return func(a processor.Record[[]byte, answerOf[V2]]) error {
			if !a.Value.withdrawn {
				return nil
			}
			_, _, to, ok, err := then.current(a.Key)
			if err == nil && ok && earlier.Kept() { // the answer was out of order
				_, _, to, ok, err = now.current(a.Key)
			}
			if err != nil || !ok {
				return err
			}
			return next(processor.Record[K2, subscription]{Key: to, Value: subscription{subscribeAnyhow, env.Current().Partition, a.Key}, Timestamp: a.Timestamp, Headers: a.Headers})
		}
	}, stores...)
	out.Node.Shortcut = true
	return out
}

// answering finds the left rows that answers are for, in one task.
type answering[K, V, K2 any] struct {
	rows    Rows[K, V]
	keys    serde.Serde[K]
	foreign keying[K, V, K2]
	buf     []byte // the encoded foreign key of the current row
}

// current returns the left row of a key and its foreign key; ok is false if it has none.
func (r *answering[K, V, K2]) current(encoded []byte) (key K, row opt.V[V], other K2, ok bool, err error) {
	if key, err = r.keys.Decode(encoded); err != nil {
		return key, row, other, false, fmt.Errorf("decode the key of an answer: %w", err)
	}
	if row, _, err = r.rows(key); err == nil {
		other, ok, err = r.foreign.row(key, row, &r.buf)
	}
	return key, row, other, ok, err
}
