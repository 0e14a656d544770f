// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"context"

	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/state"
)

// Concurrent adds an operator that maps values on other goroutines.
func Concurrent[K, V, V2 any](s Stream, op string, calls plan.Calls, f func(context.Context, K, V) (V2, error)) Stream {
	var keys serdecore.Untyped
	if calls.ByKey {
		keys = s.KeySerde(op + " compares keys by their encoding")
	}
	out := s.Then(op, "", TypesOf[K, V2](), func(env plan.Env, n *plan.Node, next Entry) Entry {
		owner := &caller[K, V, V2]{f: f, next: Send[K, V2](next)}
		add, enc := env.Calls(n), NewEncoder(keys, "key")
		return func(r Record) (err error) {
			var key []byte
			if calls.ByKey {
				if key, err = enc.Encode(r.Key); err != nil {
					_, err = env.Failed(n, plan.Processing, 0, err)
					return err
				}
			}
			c := owner.pool.Get()
			c.caller, c.in = owner, Typed[K, V](r)
			return add(c, key)
		}
	})
	out.Keys, out.Node.Calls = s.Keys, &calls
	return out
}

// A caller is a Concurrent operator in one task.
type caller[K, V, V2 any] struct {
	f    func(context.Context, K, V) (V2, error)
	next Next[K, V2]
	pool plan.Spares[call[K, V, V2]]
}

// A call is a [plan.Call].
type call[K, V, V2 any] struct {
	caller *caller[K, V, V2]
	in     processor.Record[K, V]
	out    V2
}

func (c *call[K, V, V2]) Run(ctx context.Context) (err error) {
	c.out, err = c.caller.f(ctx, c.in.Key, c.in.Value)
	return err
}

func (c *call[K, V, V2]) Forward() error {
	owner, r := c.caller, processor.Record[K, V2]{Key: c.in.Key, Value: c.out, Timestamp: c.in.Timestamp, Headers: c.in.Headers}
	*c = call[K, V, V2]{}
	owner.pool.Put(c)
	return owner.next(r)
}

// ConcurrentRows is Concurrent for a function that also updates the row of its key in a store.
func ConcurrentRows[K, V, S, V2 any](s Stream, op string, calls plan.Calls, rows state.KV[K, S], f func(context.Context, K, V, *opt.V[S]) (V2, error)) Stream {
	def := plan.StoreOf(processor.AddStore(s.T, rows))
	keys, values, _ := statestore.SerdesOf[K, S](rows) // AddStore has reported the error
	def.Rows.Suffix = keys.Suffix
	out := s.Then(op, def.Name, TypesOf[K, V2](), func(env plan.Env, n *plan.Node, next Entry) Entry {
		owner := &rowCaller[K, V, S, V2]{f: f, next: Send[K, V2](next), isNull: values.IsNull, store: statestore.Typed[*statestore.KeyValueStore[K, S]](env.Store(def.Name))}
		add, enc := env.Calls(n), NewEncoder(serdeconv.Erase(keys), "key")
		return func(r Record) error {
			key, err := enc.Encode(r.Key)
			if err != nil {
				_, err = env.Failed(n, plan.Processing, 0, err)
				return err
			}
			if key == nil {
				env.Drop(n, "null key")
				return nil
			}
			c := owner.pool.Get()
			c.caller, c.in = owner, Typed[K, V](r)
			return add(c, key)
		}
	}, def)
	out.Keys, out.Node.Calls = s.Keys, &calls
	return out
}

// A rowCaller is a ConcurrentRows operator in one task.
type rowCaller[K, V, S, V2 any] struct {
	f      func(context.Context, K, V, *opt.V[S]) (V2, error)
	next   Next[K, V2]
	isNull func(S) bool // nil if S has no null
	store  *statestore.KeyValueStore[K, S]
	pool   plan.Spares[rowCall[K, V, S, V2]]
}

// A rowCall is a [plan.RowCall].
type rowCall[K, V, S, V2 any] struct {
	caller *rowCaller[K, V, S, V2]
	in     processor.Record[K, V]
	out    V2
	draft  opt.V[S] // the function's copy of the row, which a failure discards
	// The calls of one key in a batch share one row. The first call keeps the row in its field own, and the field row
	// of each call points there.
	row *row[S]
	own row[S]
}

type row[S any] struct {
	value           opt.V[S]
	timestamp       int64
	stored, changed bool
}

func (c *rowCall[K, V, S, V2]) Load() error {
	v, timestamp, ok, err := c.caller.store.Get(c.in.Key)
	if c.row = &c.own; ok {
		c.own = row[S]{value: opt.Some(v), timestamp: timestamp, stored: true}
	}
	return err
}

func (c *rowCall[K, V, S, V2]) Share(first plan.RowCall) { c.row = first.(*rowCall[K, V, S, V2]).row }

func (c *rowCall[K, V, S, V2]) Run(ctx context.Context) (err error) {
	r := c.row
	c.draft = r.value
	if c.out, err = c.caller.f(ctx, c.in.Key, c.in.Value, &c.draft); err != nil {
		return err
	}
	if !r.value.OK {
		r.timestamp = 0
	}
	// The store treats a null value as a deletion, so do the same here. The key's next call then sees no row, whether
	// it shares this row in the same batch or loads the row from the store in a later batch.
	if isNull := c.caller.isNull; !c.draft.OK || isNull != nil && isNull(c.draft.Value) {
		c.draft = opt.V[S]{}
	}
	r.value, r.timestamp, r.changed = c.draft, max(r.timestamp, c.in.Timestamp), true
	return nil
}

func (c *rowCall[K, V, S, V2]) Save() error {
	switch r := &c.own; {
	case r.changed && r.value.OK:
		return c.caller.store.Put(c.in.Key, r.value.Value, r.timestamp)
	case r.changed && r.stored:
		return c.caller.store.Delete(c.in.Key, r.timestamp)
	}
	return nil
}

func (c *rowCall[K, V, S, V2]) Forward() error {
	owner, r := c.caller, processor.Record[K, V2]{Key: c.in.Key, Value: c.out, Timestamp: c.in.Timestamp, Headers: c.in.Headers}
	*c = rowCall[K, V, S, V2]{}
	owner.pool.Put(c)
	return owner.next(r)
}
