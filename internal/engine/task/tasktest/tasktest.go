// SPDX-License-Identifier: Apache-2.0

// Package tasktest provides minimal nodes, plans and outputs for tests of tasks and of the code that runs them.
package tasktest

import (
	"errors"
	"fmt"
	"strconv"
	"testing"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/serde"
)

// A Record is the value that the nodes pass to each other.
type Record struct {
	Key, Value string
	Time       int64
}

// An Entry is the function through which a node receives records.
type Entry = func(Record) error

// Source reads a topic. It cannot decode the value "garbage".
func Source(topic string) *plan.Node {
	return &plan.Node{
		Kind: plan.Source, Op: "source", Site: "test:1", Topic: topic,
		Input: func(_ plan.Env, outs []any) (plan.Input, error) {
			var got Record
			return plan.Input{
				Decode: func(r *plan.Raw, _ plan.PartitionTime) (int64, error) {
					if string(r.Value) == "garbage" {
						return 0, fmt.Errorf("decode the value: garbage")
					}
					got = Record{string(r.Key), string(r.Value), r.Timestamp}
					return r.Timestamp, nil
				},
				Run: func() error { return each(outs, got) },
			}, nil
		},
	}
}

func each(outs []any, r Record) error {
	for _, o := range outs {
		if err := o.(Entry)(r); err != nil {
			return err
		}
	}
	return nil
}

// Operator returns a node whose entry is made by build. next passes a record to the node's children.
func Operator(op string, build func(env plan.Env, next Entry) Entry, stores ...*plan.Store) *plan.Node {
	return &plan.Node{
		Kind: plan.Operator, Op: op, Site: "test:2", Stores: stores,
		Make: func(env plan.Env, outs []any) (any, error) {
			return build(env, func(r Record) error { return each(outs, r) }), nil
		},
	}
}

// PassOn builds an operator that changes nothing.
func PassOn(_ plan.Env, next Entry) Entry { return next }

// Sink writes a topic.
func Sink(topic string, internal bool) *plan.Node {
	n := &plan.Node{Kind: plan.Sink, Op: "sink", Site: "test:3", Topic: topic, Internal: internal}
	n.Make = func(env plan.Env, _ []any) (any, error) {
		out := env.Output(n)
		return func(r Record) error {
			err := out([]byte(r.Key), []byte(r.Value), r.Time, nil)
			if errors.Is(err, plan.ErrTooLarge) {
				_, err = env.Failed(n, plan.Producing, 0, err)
			}
			return err
		}, nil
	}
	return n
}

// CountStore is a store of counts.
func CountStore(name string) *plan.Store {
	return &plan.Store{Name: name, Site: "test:4", Open: func(b statestore.BackingStore, o statestore.Options) statestore.Core {
		return statestore.NewKeyValueCore(name, statestore.CodecOf(serde.String), statestore.CodecOf(serde.Int64), b, o)
	}}
}

// Count builds an operator that counts records per key in each of the named stores, and forwards each new count.
func Count(names ...string) func(env plan.Env, next Entry) Entry {
	return func(env plan.Env, next Entry) Entry {
		var stores []*statestore.KeyValueStore[string, int64]
		for _, n := range names {
			stores = append(stores, statestore.Typed[*statestore.KeyValueStore[string, int64]](env.Store(n)))
		}
		return func(r Record) error {
			var n int64
			for _, s := range stores {
				c, err := s.Cell(r.Key)
				if err != nil {
					return err
				}
				n = c.Value + 1
				s.Set(c, n, r.Time)
			}
			return next(Record{r.Key, strconv.FormatInt(n, 10), r.Time})
		}
	}
}

// Counting returns the plan in -> count -> out, with stores of the given names.
func Counting(t testing.TB, names ...string) *plan.Plan {
	t.Helper()
	g := plan.NewGraph("app")
	var stores []*plan.Store
	for _, n := range names {
		stores = append(stores, g.AddStore(CountStore(n)))
	}
	in := g.Add(Source("in"))
	c := g.Add(Operator("count", Count(names...), stores...), in)
	g.Add(Sink("out", false), c)
	return Build(t, g)
}

// Joined returns the plan a, b -> merge -> out. By default, merge forwards its records unchanged.
func Joined(t testing.TB, merge ...func(plan.Env, Entry) Entry) *plan.Plan {
	t.Helper()
	g := plan.NewGraph("app")
	a, b := g.Add(Source("a")), g.Add(Source("b"))
	op := PassOn
	if len(merge) > 0 {
		op = merge[0]
	}
	g.Add(Sink("out", false), g.Add(Operator("merge", op), a, b))
	return Build(t, g)
}

// Build returns the plan of a graph.
func Build(t testing.TB, g *plan.Graph) *plan.Plan {
	t.Helper()
	p, err := g.Build()
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// Records returns records with the given keys, at offsets from 0.
func Records(keys ...string) []plan.Raw {
	var recs []plan.Raw
	for i, k := range keys {
		recs = append(recs, plan.Raw{Key: []byte(k), Value: []byte("v"), Timestamp: int64(i), Offset: int64(i), Epoch: 3})
	}
	return recs
}

// Outputs records everything that a task writes.
type Outputs struct {
	Got []string // "topic key=value"
}

// Output implements task.Outputs.
func (o *Outputs) Output(topic string) plan.Output {
	return func(key, value []byte, _ int64, _ []plan.Header) error {
		o.Got = append(o.Got, topic+" "+string(key)+"="+string(value))
		return nil
	}
}

// Nowhere discards everything that a task writes.
type Nowhere struct{}

// Output implements task.Outputs.
func (Nowhere) Output(string) plan.Output {
	return func(_, _ []byte, _ int64, _ []plan.Header) error { return nil }
}
