// SPDX-License-Identifier: Apache-2.0

package ktable

import (
	"bytes"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/encoding/rawbytes"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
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
	return Typed[K, R](joinForeign(t.table, name, other.table, keyOf, false, join, gather(options)))
}

// LeftJoinForeign is JoinForeign with a result for each row of t, whether or not it has a foreign key, and the
// other table a row for it.
func (t *KTable[K, V]) LeftJoinForeign[K2, V2, R any](name string, other *KTable[K2, V2], keyOf func(K, V) K2, f func(V, opt.V[V2]) R, options ...Option) *KTable[K, R] {
	join := func(v V, v2 opt.V[V2]) opt.V[R] { return opt.Some(f(v, v2)) }
	return Typed[K, R](joinForeign(t.table, name, other.table, keyOf, true, join, gather(options)))
}

// joinForeign subscribes each row of t, the left table, to its foreign key, in the partition that has the row of
// the other table. From there each change comes back as an answer. An answer counts if the left row still has the
// foreign key that it is for.
func joinForeign[K, V, K2, V2, R any](t *Untyped, name string, other *Untyped, keyOf func(K, V) K2, left bool, join func(V, opt.V[V2]) opt.V[R], o tableOptions) *Untyped {
	what, top := fmt.Sprintf("join %q", name), t.changes.T
	needsRows := t.vague || t.lags || t.rows == nil
	if t.endless && (needsRows || lifeOfRows(t) == 0) { // only a deletion ends its subscriptions
		o.requireExpiry(top, what)
		t, needsRows = kept(t, name+"-rows", tableOptions{values: &t.values, life: o.life, forever: o.forever}), false
		if o.store == "" {
			o.life = opt.None[time.Duration]()
		}
	}
	t, other = keptIf(needsRows, t, name+"-rows"), keptIf(other.rows == nil, other, name+"-other-rows")
	t.old.require()
	keys, foreign := t.changes.KeySerde(what), keying[K, V, K2]{keyOf, flow.KeySerde[K2](other.changes, what)}
	ask, answer := plan.GraphOf(top).Repartition(name+"-subscription"), plan.GraphOf(top).Repartition(name+"-answer")
	answers := serde.Erase(answerSerde(serde.Restore[V2](flow.Values(top, other.values, other.changes.Value, what))))

	earlier := EarlierRowsOf(t, name)
	asked := flow.InternalSource(top, ask, other.changes.With(subscriptionType), serde.Erase(foreign.keys), subscriptionSerde)
	answered := answerAll[V2](asked, other, name+"-subscriptions", asked.Keys, &plan.Foreign{Subscriptions: ask, Answers: answer, Suffix: keys.Suffix}, left, earlier.Kept, lifeOfRows(t))
	answered.ReturnSink(answer, serde.Erase(rawBytes), answers, func(r flow.Record, _ int32) int32 { return r.Value.(*answerOf[V2]).home })
	back := flow.InternalSource(top, answer, answered.Types, serde.Erase(rawBytes), answers)
	back.Node.Returns = true

	stores, types := t.Stores(), t.changes.With(state.TypeOf[R]())
	results := back.Then("join-foreign", name, types, func(env plan.Env, _ *plan.Node, next flow.Entry) flow.Entry {
		r, result := &answering[K, V, K2]{rows: earlier.Rows(env), decode: rawbytes.Guarded(keys), foreign: foreign}, new(opt.V[R])
		return func(in flow.Record) error {
			a := in.Value.(*answerOf[V2])
			row, _, ok, err := r.current(*in.Key.(*[]byte))
			if err != nil || a.confirms || ok == a.withdrawn || ok && !bytes.Equal(r.buf, a.foreign) {
				return err
			}
			if result.OK = false; row.OK {
				*result = join(row.Value, a.row)
			}
			return next(flow.Record{Key: &r.key, Value: flow.Pointer(result), Timestamp: in.Timestamp, Headers: in.Headers})
		}
	}, stores...)
	earlier.ReadBy(results.Node)

	subscriptions := t.changes.Then("subscribe", "", asked.Types, func(env plan.Env, n *plan.Node, next flow.Entry) flow.Entry {
		s := &subscribing[K, V, K2]{env: env, node: n, left: left, ordered: earlier.Kept(), keys: serde.Restore[K](keys), foreign: foreign, next: flow.Send[K2, subscription](flow.Guard(env, n, next))}
		return flow.TakeChanges(s.process)
	})
	if left {
		results = flow.Merge(results, unmatched(t, types, earlier, foreign, join))
	} else {
		subscriptions = flow.Merge(subscriptions, askAgain[K, V, K2, V2](back, asked.Types, earlier, stores, keys, foreign))
	}
	subscriptions.Sink(ask, true, asked.Keys, subscriptionSerde)
	results.Keys = keys
	return result(what, o, &Untyped{changes: results, old: &oldNeed{}, vague: true, endless: t.endless})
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
func unmatched[K, V, K2, V2, R any](t *Untyped, types flow.Types, earlier *EarlierRows, foreign keying[K, V, K2], join func(V, opt.V[V2]) opt.V[R]) flow.Stream {
	out := t.changes.Then("unmatched", "", types, func(_ plan.Env, _ *plan.Node, next flow.Entry) flow.Entry {
		if earlier.Kept() {
			return func(flow.Record) error { return nil }
		}
		foreign, buf, result := foreign, []byte(nil), new(opt.V[R])
		return func(r flow.Record) error {
			row := flow.Row[V](r.Value)
			_, matches, err := foreign.row(*r.Key.(*K), row, &buf)
			if err != nil || matches || !row.OK && r.Old == nil {
				return err
			}
			if result.OK = false; row.OK {
				*result = join(row.Value, opt.V[V2]{})
			}
			r.Value, r.Old = flow.Pointer(result), nil
			return next(r)
		}
	})
	out.Node.Shortcut = true
	return out
}

// askAgain subscribes left rows that came back before the end of their last subscription was answered: the answer
// would delete the result of the new row, and without it the last result would stay if the new row has none.
func askAgain[K, V, K2, V2 any](back flow.Stream, types flow.Types, earlier *EarlierRows, stores []*plan.Store, keys serde.Untyped, foreign keying[K, V, K2]) flow.Stream {
	out := back.Then("subscribe-again", "", types, func(env plan.Env, _ *plan.Node, next flow.Entry) flow.Entry {
		then := &answering[K, V, K2]{rows: earlier.Rows(env), decode: rawbytes.Guarded(keys), foreign: foreign}
		now := &answering[K, V, K2]{rows: earlier.presentRows(env), decode: then.decode, foreign: foreign}
		send := flow.Send[K2, subscription](next)
		return func(a flow.Record) error {
			if !a.Value.(*answerOf[V2]).withdrawn {
				return nil
			}
			key := *a.Key.(*[]byte)
			_, to, ok, err := then.current(key)
			if err == nil && ok && earlier.Kept() { // the answer was out of order
				_, to, ok, err = now.current(key)
			}
			if err != nil || !ok {
				return err
			}
			return send(processor.Record[K2, subscription]{Key: to, Value: subscription{subscribeAnyhow, env.Current().Partition, key}, Timestamp: a.Timestamp, Headers: a.Headers})
		}
	}, stores...)
	out.Node.Shortcut = true
	return out
}

// answering finds the left rows that answers are for, in one task.
type answering[K, V, K2 any] struct {
	rows    Lookup
	decode  func(key any, src []byte) error
	foreign keying[K, V, K2]
	key     K      // of the current row
	buf     []byte // its encoded foreign key
}

// current returns the left row of a key and its foreign key; ok is false if it has none.
func (r *answering[K, V, K2]) current(encoded []byte) (row opt.V[V], other K2, ok bool, err error) {
	if err := r.decode(&r.key, encoded); err != nil {
		return row, other, false, fmt.Errorf("decode the key of an answer: %w", err)
	}
	found, _, err := r.rows(&r.key)
	if row = flow.Row[V](found); err == nil {
		other, ok, err = r.foreign.row(r.key, row, &r.buf)
	}
	return row, other, ok, err
}
