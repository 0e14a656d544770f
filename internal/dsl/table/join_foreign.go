// SPDX-License-Identifier: Apache-2.0

package table

import (
	"bytes"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/encoding/rawbytes"
	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
)

// JoinForeign adds a foreign-key join. Each row of t, the left table, subscribes to its foreign key in the partition
// that holds the other table's row. That partition sends a response for each change. A response counts only if the left
// row still has the same foreign key.
func JoinForeign[K, V, K2, V2, R any](t *Table, name string, other *Table, keyOf func(K, V) K2, left bool, join func(V, opt.V[V2]) opt.V[R], options *Options) *Table {
	o := *options
	what, top := fmt.Sprintf("join %q", name), t.changes.T
	needsRows := t.oldUnreliable || t.emitsLate || t.rows == nil
	if t.windowRows && (needsRows || rowLifetime(t) == 0) { // only a deletion ends a subscription
		o.requireExpiry(top, what)
		t, needsRows = materialize(t, name+"-rows", Options{Values: &t.values, Expire: o.Expire, NoExpiry: o.NoExpiry}), false
		if o.Store == "" {
			o.Expire = opt.None[time.Duration]()
		}
	}
	t, other = materializeIf(needsRows, t, name+"-rows"), materializeIf(other.rows == nil, other, name+"-other-rows")
	t.old.require()
	keys, foreign := t.changes.KeySerde(what), keyExtractor[K, V, K2]{keyOf, flow.KeySerde[K2](other.changes, what)}
	subscriptionTopic, responseTopic := plan.GraphOf(top).Repartition(name+"-subscription"), plan.GraphOf(top).Repartition(name+"-answer")
	responses := serdeconv.Erase(responseSerde(serdeconv.Restore[V2](flow.Values(top, other.values, other.changes.Value, what))))

	earlier := EarlierRowsOf(t, name)
	subscribed := flow.InternalSource(top, subscriptionTopic, other.changes.With(subscriptionType), serdeconv.Erase(foreign.keys), subscriptionSerde)
	responded := addResponders[V2](subscribed, other, name+"-subscriptions", subscribed.Keys, &plan.Foreign{Subscriptions: subscriptionTopic, Answers: responseTopic, Suffix: keys.Suffix}, left, earlier.Kept, rowLifetime(t), aboutResponses(keys))
	responded.ReturnSink(responseTopic, serdeconv.Erase(rawBytes), responses, func(r flow.Record, _ int32) int32 { return r.Value.(*response[V2]).partition })
	back := flow.InternalSource(top, responseTopic, responded.Types, serdeconv.Erase(rawBytes), responses)
	back.Node.Returns = true
	subscribed.Node.About, back.Node.About = aboutSubscriptions(keys), aboutResponses(keys)

	stores, types := t.Stores(), t.changes.With(statestore.TypeOf[R]())
	results := back.Then("join-foreign", name, types, func(env plan.Env, _ *plan.Node, next flow.Entry) flow.Entry {
		r, result := &leftRowFinder[K, V, K2]{rows: earlier.Rows(env), decode: rawbytes.Guarded(keys), foreign: foreign}, new(opt.V[R])
		return func(in flow.Record) error {
			a := in.Value.(*response[V2])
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

	subscriptions := t.changes.Then("subscribe", "", subscribed.Types, func(env plan.Env, n *plan.Node, next flow.Entry) flow.Entry {
		s := &subscriptionSender[K, V, K2]{env: env, node: n, left: left, ordered: earlier.Kept(), keys: serdeconv.Restore[K](keys), foreign: foreign, next: flow.Send[K2, subscription](flow.Guard(env, n, next))}
		return flow.TakeChanges(s.process)
	})
	subscriptions.Node.About = subscribed.Node.About
	if left {
		results = flow.Merge(results, unmatched(t, types, earlier, foreign, join))
	} else {
		subscriptions = flow.Merge(subscriptions, resubscribe[K, V, K2, V2](back, subscribed.Types, earlier, stores, keys, foreign))
	}
	subscriptions.Sink(subscriptionTopic, true, subscribed.Keys, subscriptionSerde)
	results.Keys = keys
	return applyJoinOptions(what, o, &Table{changes: results, old: &oldValueNeed{}, oldUnreliable: true, windowRows: t.windowRows})
}

// A subscriptionSender sends subscriptions for the changes of the left table, in one task.
type subscriptionSender[K, V, K2 any] struct {
	env      plan.Env
	node     *plan.Node
	left     bool
	ordered  bool // all results must come from responses, to keep their order
	keys     serde.Serde[K]
	foreign  keyExtractor[K, V, K2]
	next     flow.Next[K2, subscription]
	key      []byte // encoded; reused
	from, to []byte // encoded foreign keys; reused
}

func (s *subscriptionSender[K, V, K2]) process(r processor.Record[K, flow.Change[V]]) error {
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
	send := func(to K2, do instruction) error {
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
		return send(now, subscribeAndRespond)
	}
	return send(now, subscribe)
}

// unmatched emits the results of a left join that need no row of the other table: deletions, and rows without a foreign
// key. It does nothing if the join keeps event-time order, because all results then come from responses.
func unmatched[K, V, K2, V2, R any](t *Table, types flow.Types, earlier *EarlierRows, foreign keyExtractor[K, V, K2], join func(V, opt.V[V2]) opt.V[R]) flow.Stream {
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

// resubscribe handles a left row that withdrew its subscription, but has a foreign key again when the response arrives.
// Applying the response would delete the new row's result. Ignoring it would keep the old result even if the new row
// has no match. So resubscribe subscribes the row again, and asks for a response.
func resubscribe[K, V, K2, V2 any](back flow.Stream, types flow.Types, earlier *EarlierRows, stores []*plan.Store, keys serdecore.Untyped, foreign keyExtractor[K, V, K2]) flow.Stream {
	out := back.Then("subscribe-again", "", types, func(env plan.Env, _ *plan.Node, next flow.Entry) flow.Entry {
		then := &leftRowFinder[K, V, K2]{rows: earlier.Rows(env), decode: rawbytes.Guarded(keys), foreign: foreign}
		now := &leftRowFinder[K, V, K2]{rows: earlier.presentRows(env), decode: then.decode, foreign: foreign}
		send := flow.Send[K2, subscription](next)
		return func(a flow.Record) error {
			if !a.Value.(*response[V2]).withdrawn {
				return nil
			}
			key := *a.Key.(*[]byte)
			_, to, ok, err := then.current(key)
			if err == nil && ok && earlier.Kept() { // the response was out of order
				_, to, ok, err = now.current(key)
			}
			if err != nil || !ok {
				return err
			}
			return send(processor.Record[K2, subscription]{Key: to, Value: subscription{subscribeAndRespond, env.Current().Partition, key}, Timestamp: a.Timestamp, Headers: a.Headers})
		}
	}, stores...)
	out.Node.Shortcut, out.Node.About = true, aboutSubscriptions(keys)
	return out
}

// A leftRowFinder finds the left row that a response is for, in one task.
type leftRowFinder[K, V, K2 any] struct {
	rows    Lookup
	decode  func(key any, src []byte) error
	foreign keyExtractor[K, V, K2]
	key     K      // of the current row
	buf     []byte // the current row's encoded foreign key
}

// current returns the left row of a key, and its foreign key. ok is false if there is no row or no foreign key.
func (r *leftRowFinder[K, V, K2]) current(encoded []byte) (row opt.V[V], other K2, ok bool, err error) {
	if err := r.decode(&r.key, encoded); err != nil {
		return row, other, false, fmt.Errorf("decode the key of a foreign-key join's response: %w", err)
	}
	found, _, err := r.rows(&r.key)
	if row = flow.Row[V](found); err == nil {
		other, ok, err = r.foreign.row(r.key, row, &r.buf)
	}
	return row, other, ok, err
}
