// SPDX-License-Identifier: Apache-2.0

package kstream_test

import (
	"fmt"
	"iter"
	"strings"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/topic"
)

func ExampleKStream_Map() {
	in, out := topic.Of[string, string]("in"), topic.Of[string, string]("out")
	t := processor.NewTopology("example")
	kstream.From(t, in).
		Map(func(customer, product string) (string, string) { return product, customer }).
		To(out)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(in, processor.Record[string, string]{Key: "ann", Value: "tea"})
	for _, r := range d.ReadAll(out) {
		fmt.Println(r.Key, r.Value)
	}
	// Output:
	// tea ann
}

func ExampleKStream_MapValues() {
	in, out := topic.Of[string, string]("in"), topic.Of[string, string]("out")
	t := processor.NewTopology("example")
	kstream.From(t, in).
		MapValues(strings.ToUpper).
		To(out)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(in, processor.Record[string, string]{Key: "ann", Value: "tea"})
	for _, r := range d.ReadAll(out) {
		fmt.Println(r.Key, r.Value)
	}
	// Output:
	// ann TEA
}

func ExampleKStream_MapValuesWithKey() {
	in, out := topic.Of[string, string]("in"), topic.Of[string, string]("out")
	t := processor.NewTopology("example")
	kstream.From(t, in).
		MapValuesWithKey(func(customer, product string) string { return product + " for " + customer }).
		To(out)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(in, processor.Record[string, string]{Key: "ann", Value: "tea"})
	for _, r := range d.ReadAll(out) {
		fmt.Println(r.Key, r.Value)
	}
	// Output:
	// ann tea for ann
}

func ExampleKStream_SelectKey() {
	in, out := topic.Of[string, string]("in"), topic.Of[string, string]("out")
	t := processor.NewTopology("example")
	kstream.From(t, in).
		SelectKey(func(customer, _ string) string { return strings.ToLower(customer) }).
		To(out)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(in, processor.Record[string, string]{Key: "Ann", Value: "tea"})
	for _, r := range d.ReadAll(out) {
		fmt.Println(r.Key, r.Value)
	}
	// Output:
	// ann tea
}

func ExampleKStream_FlatMap() {
	in, out := topic.Of[string, string]("in"), topic.Of[string, string]("out")
	t := processor.NewTopology("example")
	kstream.From(t, in).
		FlatMap(func(customer, basket string) iter.Seq2[string, string] {
			return func(yield func(string, string) bool) {
				for product := range strings.FieldsSeq(basket) {
					if !yield(product, customer) {
						return
					}
				}
			}
		}).
		To(out)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(in, processor.Record[string, string]{Key: "ann", Value: "tea milk"})
	for _, r := range d.ReadAll(out) {
		fmt.Println(r.Key, r.Value)
	}
	// Output:
	// tea ann
	// milk ann
}

func ExampleKStream_FlatMapValues() {
	in, out := topic.Of[string, string]("in"), topic.Of[string, string]("out")
	t := processor.NewTopology("example")
	kstream.From(t, in).
		FlatMapValues(strings.Fields).
		To(out)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(in, processor.Record[string, string]{Key: "ann", Value: "tea milk"})
	for _, r := range d.ReadAll(out) {
		fmt.Println(r.Key, r.Value)
	}
	// Output:
	// ann tea
	// ann milk
}

func ExampleKStream_FlatMapSeq() {
	in, out := topic.Of[string, string]("in"), topic.Of[string, string]("out")
	t := processor.NewTopology("example")
	kstream.From(t, in).
		FlatMapSeq(strings.FieldsSeq).
		To(out)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(in, processor.Record[string, string]{Key: "ann", Value: "tea milk"})
	for _, r := range d.ReadAll(out) {
		fmt.Println(r.Key, r.Value)
	}
	// Output:
	// ann tea
	// ann milk
}

func ExampleKStream_Filter() {
	in, out := topic.Of[string, string]("in"), topic.Of[string, string]("out")
	t := processor.NewTopology("example")
	kstream.From(t, in).
		Filter(func(_, product string) bool { return product == "tea" }).
		To(out)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(in, processor.Record[string, string]{Key: "ann", Value: "tea"})
	d.Pipe(in, processor.Record[string, string]{Key: "bob", Value: "milk"})
	for _, r := range d.ReadAll(out) {
		fmt.Println(r.Key, r.Value)
	}
	// Output:
	// ann tea
}

func ExampleKStream_Peek() {
	in, out := topic.Of[string, string]("in"), topic.Of[string, string]("out")
	t := processor.NewTopology("example")
	kstream.From(t, in).
		Peek(func(r processor.Record[string, string]) { fmt.Println("passing:", r.Value) }).
		To(out)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(in, processor.Record[string, string]{Key: "ann", Value: "tea"})
	for _, r := range d.ReadAll(out) {
		fmt.Println(r.Key, r.Value)
	}
	// Output:
	// passing: tea
	// ann tea
}

func ExampleKStream_Foreach() {
	in := topic.Of[string, string]("in")
	t := processor.NewTopology("example")
	kstream.From(t, in).Foreach(func(r processor.Record[string, string]) { fmt.Println("ship", r.Value) })

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(in, processor.Record[string, string]{Key: "ann", Value: "tea"})
	// Output:
	// ship tea
}

func ExampleKStream_Branch() {
	in := topic.Of[string, string]("in")
	t := processor.NewTopology("example")
	hot, cold := kstream.From(t, in).Branch(func(_, product string) bool { return product == "tea" })
	hot.Foreach(func(r processor.Record[string, string]) { fmt.Println("hot", r.Value) })
	cold.Foreach(func(r processor.Record[string, string]) { fmt.Println("cold", r.Value) })

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(in, processor.Record[string, string]{Key: "ann", Value: "tea"})
	d.Pipe(in, processor.Record[string, string]{Key: "bob", Value: "milk"})
	// Output:
	// hot tea
	// cold milk
}

func ExampleKStream_Split() {
	in := topic.Of[string, string]("in")
	t := processor.NewTopology("example")
	parts := kstream.From(t, in).Split(
		func(_, word string) bool { return len(word) < 4 },
		func(_, word string) bool { return len(word) < 6 },
	)
	parts[0].Foreach(func(r processor.Record[string, string]) { fmt.Println("short:", r.Value) })
	parts[1].Foreach(func(r processor.Record[string, string]) { fmt.Println("medium:", r.Value) })
	parts[2].Foreach(func(r processor.Record[string, string]) { fmt.Println("other:", r.Value) })

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(in, processor.Record[string, string]{Key: "ann", Value: "tea"})
	d.Pipe(in, processor.Record[string, string]{Key: "bob", Value: "milk"})
	d.Pipe(in, processor.Record[string, string]{Key: "cy", Value: "coffee"})
	// Output:
	// short: tea
	// medium: milk
	// other: coffee
}

func ExampleKStream_Merge() {
	north, south, out := topic.Of[string, string]("north"), topic.Of[string, string]("south"), topic.Of[string, string]("out")
	t := processor.NewTopology("example")
	kstream.From(t, north).Merge(kstream.From(t, south)).To(out)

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
