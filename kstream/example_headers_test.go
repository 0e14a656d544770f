// SPDX-License-Identifier: Apache-2.0

package kstream_test

import (
	"fmt"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/topic"
)

func ExampleKStream_MapHeaders() {
	in, out := topic.Of[string, string]("in"), topic.Of[string, string]("out")
	t := processor.NewTopology("example")
	kstream.From(t, in).
		MapHeaders(func(_, product string, h processor.Headers) processor.Headers {
			return h.With("product", []byte(product)).Without("shop")
		}).
		To(out)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(in, processor.Record[string, string]{Key: "ann", Value: "tea", Headers: processor.Headers{{Key: "shop", Value: []byte("north")}}})
	for _, r := range d.ReadAll(out) {
		fmt.Println(len(r.Headers), processor.Headers(r.Headers).Text("product"))
	}
	// Output:
	// 1 tea
}

func ExampleKStream_MapValuesWithHeaders() {
	in, out := topic.Of[string, string]("in"), topic.Of[string, string]("out")
	t := processor.NewTopology("example")
	kstream.From(t, in).
		MapValuesWithHeaders(func(_, product string, h processor.Headers) string { return product + " from " + h.Text("shop") }).
		To(out)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(in, processor.Record[string, string]{Key: "ann", Value: "tea", Headers: processor.Headers{{Key: "shop", Value: []byte("north")}}})
	for _, r := range d.ReadAll(out) {
		fmt.Println(r.Key, r.Value)
	}
	// Output:
	// ann tea from north
}

func ExampleKStream_FilterWithHeaders() {
	in, out := topic.Of[string, string]("in"), topic.Of[string, string]("out")
	t := processor.NewTopology("example")
	kstream.From(t, in).
		FilterWithHeaders(func(_, _ string, h processor.Headers) bool { return h.Text("shop") == "north" }).
		To(out)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(in, processor.Record[string, string]{Key: "ann", Value: "tea", Headers: processor.Headers{{Key: "shop", Value: []byte("north")}}})
	d.Pipe(in, processor.Record[string, string]{Key: "bob", Value: "milk"})
	for _, r := range d.ReadAll(out) {
		fmt.Println(r.Key, r.Value)
	}
	// Output:
	// ann tea
}

func Example_interceptors() {
	in, out := topic.Of[string, string]("in"), topic.Of[string, string]("out")
	t := processor.NewTopology("example")
	kstream.From(t, in).To(out)
	sign := processor.Interceptor{Write: func(r *processor.Intercepted) error {
		r.Headers = r.Headers.With("written-by", []byte("shop"))
		return nil
	}}

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t, processor.Config{Interceptors: []processor.Interceptor{sign}})
	d.Pipe(in, processor.Record[string, string]{Key: "ann", Value: "tea"})
	for _, r := range d.ReadAll(out) {
		fmt.Println(r.Value, processor.Headers(r.Headers).Text("written-by"))
	}
	// Output:
	// tea shop
}
