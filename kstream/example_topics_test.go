// SPDX-License-Identifier: Apache-2.0

package kstream_test

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/topic"
)

func ExampleFrom() {
	in := topic.Of[string, string]("in")
	t := processor.NewTopology("example")
	kstream.From(t, in).Foreach(func(r processor.Record[string, string]) { fmt.Println("read", r.Value) })

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(in, processor.Record[string, string]{Key: "ann", Value: "tea"})
	// Output:
	// read tea
}

func ExampleFromAll() {
	north, south, out := topic.Of[string, string]("north"), topic.Of[string, string]("south"), topic.Of[string, string]("out")
	t := processor.NewTopology("example")
	kstream.FromAll(t, []topic.Topic[string, string]{north, south}).To(out)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(north, processor.Record[string, string]{Key: "ann", Value: "tea"})
	d.Pipe(south, processor.Record[string, string]{Key: "bob", Value: "milk"})
	for _, r := range d.ReadAll(out) {
		fmt.Println(r.Key, r.Value)
	}
	// Output:
	// ann tea
	// bob milk
}

func ExampleFromPattern() {
	shops, out := topic.Matching[string, string]("shop-.*"), topic.Of[string, string]("out")
	t := processor.NewTopology("example")
	kstream.FromPattern(t, shops).To(out)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(shops.Topic("shop-north"), processor.Record[string, string]{Key: "ann", Value: "tea"})
	d.Pipe(shops.Topic("shop-south"), processor.Record[string, string]{Key: "bob", Value: "milk"})
	for _, r := range d.ReadAll(out) {
		fmt.Println(r.Key, r.Value)
	}
	// Output:
	// ann tea
	// bob milk
}

func ExampleTimeBy() {
	in, out := topic.Of[string, string]("in"), topic.Of[string, string]("out")
	t := processor.NewTopology("example")
	kstream.From(t, in, kstream.TimeBy(func(r processor.Record[string, string], _ int64) int64 {
		at, err := time.Parse(time.DateTime, r.Value)
		if err != nil {
			return -1 // drops the record
		}
		return at.UnixMilli()
	})).To(out)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(in, processor.Record[string, string]{Key: "ann", Value: "1970-01-01 00:01:00"})
	d.Pipe(in, processor.Record[string, string]{Key: "bob", Value: "soon"})
	for _, r := range d.ReadAll(out) {
		fmt.Println(r.Key, r.Timestamp)
	}
	// Output:
	// ann 60000
}

func ExampleOnly() {
	type refund struct{ Cents int64 }
	events, out := topic.JSON[string, refund]("events"), topic.Of[string, int64]("out")
	t := processor.NewTopology("example")
	kstream.From(t, events, kstream.Only(func(_ string, h processor.Headers) bool { return h.Text("type") == "refund" })).
		MapValues(func(r refund) int64 { return r.Cents }).
		To(out)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(topic.Of[string, string]("events"), processor.Record[string, string]{Key: "bob", Value: "<login/>"})
	d.Pipe(events, processor.Record[string, refund]{Key: "ann", Value: refund{250}, Headers: processor.Headers{}.With("type", []byte("refund"))})
	for _, r := range d.ReadAll(out) {
		fmt.Println(r.Key, r.Value)
	}
	// Output:
	// ann 250
}

func ExampleKStream_To() {
	in, out := topic.Of[string, string]("in"), topic.Of[string, string]("out")
	t := processor.NewTopology("example")
	kstream.From(t, in).To(out)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(in, processor.Record[string, string]{Key: "ann", Value: "tea"})
	for _, r := range d.ReadAll(out) {
		fmt.Println(r.Key, r.Value)
	}
	// Output:
	// ann tea
}

func ExamplePartitionBy() {
	in, out := topic.Of[string, string]("in"), topic.Of[string, string]("out")
	t := processor.NewTopology("example")
	kstream.From(t, in).To(out, kstream.PartitionBy(func(_, v string, partitions int32) int32 {
		if v == "urgent" {
			return partitions - 1
		}
		return -1 // by the key
	}))

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(in, processor.Record[string, string]{Key: "ann", Value: "urgent"})
	for _, r := range d.ReadAll(out) {
		fmt.Println(r.Key, r.Value)
	}
	// Output:
	// ann urgent
}

func ExampleKStream_ToChosen() {
	in := topic.Of[string, string]("in")
	t := processor.NewTopology("example")
	kstream.From(t, in).ToChosen(func(r processor.Record[string, string]) string { return "orders-" + r.Value })

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(in, processor.Record[string, string]{Key: "ann", Value: "tea"})
	d.Pipe(in, processor.Record[string, string]{Key: "bob", Value: "milk"})
	r, _ := d.Read(topic.Of[string, string]("orders-milk"))
	fmt.Println(r.Key)
	// Output:
	// bob
}

func ExampleKStream_Repartition() {
	in, out := topic.Of[string, string]("in"), topic.Of[string, string]("out")
	t := processor.NewTopology("example")
	kstream.From(t, in).
		SelectKey(func(_, product string) string { return product }).
		Repartition("by-product", kstream.Partitions(8)).
		To(out)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(in, processor.Record[string, string]{Key: "ann", Value: "tea"})
	for _, r := range d.ReadAll(out) {
		fmt.Println(r.Key, r.Value)
	}
	// Output:
	// tea tea
}

func ExampleKStream_Keys() {
	in, out := topic.Of[string, string]("in"), topic.Of[string, string]("out")
	t := processor.NewTopology("example")
	kstream.From(t, in).
		Keys(serde.JSON[string]()).
		Repartition("json").
		To(out)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(in, processor.Record[string, string]{Key: "ann", Value: "tea"})
	for _, r := range d.ReadAll(out) {
		fmt.Println(r.Key, r.Value)
	}
	between, _ := d.ReadBytes("example-json-repartition")
	fmt.Printf("%s %s\n", between.Key, between.Value)
	// Output:
	// ann tea
	// "ann" tea
}

func ExampleKStream_Values() {
	in, out := topic.Of[string, string]("in"), topic.Of[string, string]("out")
	t := processor.NewTopology("example")
	kstream.From(t, in).
		Values(serde.JSON[string]()).
		Repartition("json").
		To(out)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(in, processor.Record[string, string]{Key: "ann", Value: "tea"})
	for _, r := range d.ReadAll(out) {
		fmt.Println(r.Key, r.Value)
	}
	between, _ := d.ReadBytes("example-json-repartition")
	fmt.Printf("%s %s\n", between.Key, between.Value)
	// Output:
	// ann tea
	// ann "tea"
}
