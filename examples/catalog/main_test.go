// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"log/slog"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/query"
)

func TestOrdersFollowTheirProduct(t *testing.T) {
	top, _ := topology()
	d := testdriver.New(t, top)
	d.Pipe(Orders, processor.Record[string, Order]{Key: "o1", Value: Order{"p1", 3}}) // its product is not known yet
	d.Pipe(Products, processor.Record[string, Product]{Key: "p1", Value: Product{"Pencil", 120}})
	d.Pipe(Products, processor.Record[string, Product]{Key: "p1", Value: Product{"Pencil", 100}})
	want := []processor.Record[string, Line]{{Key: "o1", Value: Line{"Pencil", 360}}, {Key: "o1", Value: Line{"Pencil", 300}}}
	if diff := cmp.Diff(want, d.ReadAll(Lines)); diff != "" {
		t.Error(diff)
	}
}

// The topics have different numbers of partitions. A query waits until a change has gone to the products and back. The
// second run restores the state of the first.
func TestTotalsOnTheBroker(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	quiet := slog.New(slog.DiscardHandler)
	b, err := broker.Open(ctx, broker.Config{Listen: "127.0.0.1:0", Logger: quiet})
	must(err)
	defer b.Close()
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()))
	must(err)
	defer client.Close()
	for name, partitions := range map[string]int32{Orders.Name(): 3, Products.Name(): 2, Lines.Name(): 1} {
		_, err := kadm.NewClient(client).CreateTopic(ctx, partitions, 1, nil, name)
		must(err)
	}
	type step struct {
		topic, key, value string
		pencils           int64
	}
	run := func(g processor.Guarantee, steps ...step) {
		top, totals := topology()
		in, err := millrace.Start(ctx, top, millrace.Config{Brokers: []string{b.Addr()}, Engine: processor.Config{Guarantee: g, Logger: quiet}})
		must(err)
		defer func() { must(in.Close(ctx)) }()
		for _, s := range steps {
			r := &kgo.Record{Topic: s.topic, Key: []byte(s.key), Value: append([]byte(nil), s.value...)}
			must(client.ProduceSync(ctx, r).FirstErr())
			got, _, err := query.Table(in.App, totals).Get(ctx, "Pencil", query.After(r.Topic, r.Partition, r.Offset))
			if err != nil || got != s.pencils {
				t.Errorf("%s: after %v the total is %v (%v)", g, s, got, err)
			}
		}
	}
	run(processor.AtLeastOnce,
		step{"products", "p1", `{"name":"Pencil","cents":120}`, 0},
		step{"orders", "o1", `{"product":"p1","count":3}`, 360},
		step{"orders", "o2", `{"product":"p1","count":1}`, 480})
	run(processor.ExactlyOnce,
		step{"products", "p1", `{"name":"Pencil","cents":100}`, 400},
		step{"orders", "o1", `{"product":"p2","count":3}`, 100},
		step{"orders", "o2", "", 0})
}
