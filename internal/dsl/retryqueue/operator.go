// SPDX-License-Identifier: Apache-2.0

// Package retryqueue implements the error policy RetryLater. It keeps the records on which an operator fails in a
// store, and passes them to the operator again after a wall-clock delay.
//
// The operator is unaware of this. Its entry function is wrapped, and it is built with a [plan.Env] whose Failed method
// queues the record.
//
// The store has one row per record and nothing else, so a changelog that ends in the middle of a commit is consistent.
// The order of the rows, by due time and within a key, is kept in memory and rebuilt by one scan when the task starts.
package retryqueue

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/serde"
)

// SetPolicy sets the error policy of n, and adds the store that RetryLater needs.
func SetPolicy(g *plan.Graph, n *plan.Node, p *plan.Policy) {
	if n.Policy != nil && n.Policy.Later != nil {
		g.Fail(plan.Site(), "%s: the operator already has a policy with RetryLater", n.Op)
		return
	}
	if n.Policy = p; p == nil || p.Later == nil {
		return
	}
	store := storeName(n)
	taken := slices.IndexFunc(g.Nodes, func(other *plan.Node) bool {
		return slices.ContainsFunc(other.Stores, func(s *plan.Store) bool { return s.Name == store })
	})
	switch err := p.Later.Check(); {
	case err != nil:
		g.Fail(plan.Site(), "%s: %w", n.Op, err)
	case n.Calls != nil:
		g.Fail(plan.Site(), "%s: RetryLater does not support concurrent operators: use Retry, which does not block their other calls", n.Op)
	case n.RetryLater == nil:
		g.Fail(plan.Site(), "%s: RetryLater supports only the operators TryMap, TryMapValues, TryFlatMapValues, TryFilter, TryForeach and Process…", n.Op)
	case taken >= 0:
		g.Fail(plan.Site(), "%s: RetryLater: the operator at %s already uses the store %q: give the new operator's policy another store with StoredIn",
			n.Op, g.Nodes[taken].Site, store)
	default:
		n.RetryLater(store)
	}
}

func storeName(n *plan.Node) string {
	switch l := n.Policy.Later; {
	case l.Named:
		return l.Store
	case n.Name != "":
		return n.Name + "-retries"
	}
	return "retries"
}

// Allow makes RetryLater available for n, whose input is in. The operator must report each failure to Env.Failed, with
// the number of the attempt, before its entry function returns.
func Allow(in flow.Stream, n *plan.Node) {
	n.RetryLater = func(store string) {
		what := fmt.Sprintf("RetryLater: store %q", store)
		keys, values, build := in.KeySerde(what), in.ValueSerde(what), n.Make
		n.Use.BorrowsHeaders = false
		addStore(plan.GraphOf(in.T), n, store, keys.Suffix, rows(keys.Name, values.Name))
		n.Make = func(env plan.Env, outs []any) (any, error) {
			s := &operator{keys: keys, values: values, key: in.Key.New(), value: in.Value.New(), buf: []byte{}, here: flow.PlaceOf(env, n)}
			s.queue = newQueue(env, n, store, s)
			entry, err := build(s.queue, outs)
			if err != nil {
				return nil, err
			}
			s.entry = entry.(flow.Entry)
			return s.process, s.queue.load()
		}
	}
}

func addStore(g *plan.Graph, n *plan.Node, name string, suffix int, values serde.Serde[[]byte]) {
	n.Stores = append(n.Stores, g.AddStore(&plan.Store{
		Name: name, Site: plan.Site(), Drains: true, Rows: plan.Rows{Format: plan.RetryRows, Suffix: suffix},
		Open: func(base statestore.BackingStore, opt statestore.Options) statestore.Core {
			return statestore.NewKeyValueCore(name, statestore.CodecOf(serde.Int64), statestore.CodecOf(values), base, opt)
		},
	}))
}

// An operator wraps the entry function of one node in one task, and encodes and decodes its records.
type operator struct {
	keys, values serdecore.Untyped
	key, value   any // decoding targets for a retried record
	here         flow.Place
	entry        flow.Entry
	queue        *queue
	record       flow.Record // the current record, if it is not a retry
	buf          []byte
}

func (s *operator) process(r flow.Record) error {
	s.record = r
	if len(s.queue.last) == 0 || s.keys.IsNull(r.Key) {
		return s.entry(r)
	}
	s.here.Enter()
	if key, err := s.keys.Append(s.buf[:0], r.Key); err == nil { // a key that cannot be encoded has no waiting records
		if s.buf = key; s.queue.last[string(key)] != nil {
			if s.here.Tracing() {
				s.here.Waits(r, "it waits behind an earlier record of its key, which is retried later")
			}
			return s.queue.queueBehind()
		}
	}
	return s.entry(r)
}

func (s *operator) encode() (r plan.Raw, err error) {
	r.Timestamp, r.Headers = s.record.Timestamp, s.record.Headers
	if r.Key, err = s.keys.Encode(s.record.Key); err == nil {
		r.Value, err = s.values.Encode(s.record.Value)
	}
	return r, err
}

func (s *operator) try(raw *plan.Raw) (err error) {
	r := flow.Record{Key: s.key, Value: s.value, Timestamp: raw.Timestamp, Headers: raw.Headers}
	if err = s.keys.Decode(r.Key, raw.Key); err == nil {
		err = s.values.Decode(r.Value, raw.Value)
	}
	if err != nil {
		return s.queue.giveUp(fmt.Errorf("decode the record to retry: %w", err))
	}
	return s.entry(r)
}
