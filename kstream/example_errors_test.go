// SPDX-License-Identifier: Apache-2.0

package kstream_test

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/topic"
)

func ExampleKStream_TryMap() {
	in, out := topic.Of[string, string]("in"), topic.Of[string, int64]("out")
	t := processor.NewTopology("example")
	kstream.From(t, in).
		TryMap(func(k, v string) (string, int64, error) {
			n, err := strconv.ParseInt(v, 10, 64)
			return strings.ToLower(k), n, err
		}).
		OnError(processor.Skip()).
		To(out)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(in, processor.Record[string, string]{Key: "Ann", Value: "12"})
	d.Pipe(in, processor.Record[string, string]{Key: "Bob", Value: "many"})
	for _, r := range d.ReadAll(out) {
		fmt.Println(r.Key, r.Value)
	}
	// Output:
	// ann 12
}

func ExampleKStream_TryMapValues() {
	in, out := topic.Of[string, string]("in"), topic.Of[string, int64]("out")
	t := processor.NewTopology("example")
	kstream.From(t, in).
		TryMapValues(func(v string) (int64, error) { return strconv.ParseInt(v, 10, 64) }).
		OnError(processor.Skip()).
		To(out)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(in, processor.Record[string, string]{Key: "ann", Value: "12"})
	d.Pipe(in, processor.Record[string, string]{Key: "bob", Value: "many"})
	for _, r := range d.ReadAll(out) {
		fmt.Println(r.Key, r.Value)
	}
	// Output:
	// ann 12
}

func ExampleKStream_TryFilter() {
	in, out := topic.Of[string, string]("in"), topic.Of[string, string]("out")
	t := processor.NewTopology("example")
	kstream.From(t, in).
		TryFilter(func(_, agreed string) (bool, error) { return strconv.ParseBool(agreed) }).
		OnError(processor.Skip()).
		To(out)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(in, processor.Record[string, string]{Key: "ann", Value: "true"})
	d.Pipe(in, processor.Record[string, string]{Key: "bob", Value: "false"})
	d.Pipe(in, processor.Record[string, string]{Key: "cy", Value: "perhaps"})
	for _, r := range d.ReadAll(out) {
		fmt.Println(r.Key, r.Value)
	}
	// Output:
	// ann true
}

func ExampleKStream_TryFlatMapValues() {
	in, out := topic.Of[string, string]("in"), topic.Of[string, string]("out")
	t := processor.NewTopology("example")
	kstream.From(t, in).
		TryFlatMapValues(func(basket string) ([]string, error) {
			if basket == "" {
				return nil, errors.New("empty basket")
			}
			return strings.Fields(basket), nil
		}).
		OnError(processor.Skip()).
		To(out)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(in, processor.Record[string, string]{Key: "ann", Value: "tea milk"})
	d.Pipe(in, processor.Record[string, string]{Key: "bob", Value: ""})
	for _, r := range d.ReadAll(out) {
		fmt.Println(r.Key, r.Value)
	}
	// Output:
	// ann tea
	// ann milk
}

func ExampleKStream_TryForeach() {
	in := topic.Of[string, string]("in")
	t := processor.NewTopology("example")
	kstream.From(t, in).TryForeach(func(r processor.Record[string, string]) error {
		fmt.Println("calling", r.Key)
		return errors.New("no answer")
	}, kstream.OnError(processor.Skip().Retry(1, time.Second)))

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(in, processor.Record[string, string]{Key: "ann", Value: "tea"})
	fmt.Println(d.Dropped())
	// Output:
	// calling ann
	// calling ann
	// map[failed: process:1]
}

func ExampleKStream_OnError() {
	in, out := topic.Of[string, string]("in"), topic.Of[string, int64]("out")
	t := processor.NewTopology("example")
	kstream.From(t, in).
		TryMapValues(func(v string) (int64, error) { return strconv.ParseInt(v, 10, 64) }).
		OnError(processor.DeadLetter("unparsed")).
		To(out)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(in, processor.Record[string, string]{Key: "ann", Value: "12"})
	d.Pipe(in, processor.Record[string, string]{Key: "bob", Value: "many"})
	for _, r := range d.ReadAll(out) {
		fmt.Println(r.Key, r.Value)
	}
	letter, _ := d.Read(topic.Of[string, string]("unparsed"))
	fmt.Println(letter.Key, processor.Headers(letter.Headers).Text("__streams.errors.message"))
	// Output:
	// ann 12
	// bob strconv.ParseInt: parsing "many": invalid syntax
}

// Ann's second payment waits behind her first. Bob's goes on.
func ExampleKStream_OnError_retryLater() {
	in, out := topic.Of[string, string]("in"), topic.Of[string, string]("out")
	t := processor.NewTopology("example")
	down := true
	kstream.From(t, in).
		TryMapValues(func(method string) (string, error) {
			if down && method == "card" {
				return "", errors.New("the bank does not answer")
			}
			return "paid by " + method, nil
		}).
		OnError(processor.DeadLetter("unpaid").RetryLater(time.Minute, time.Hour)).
		To(out)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(in, processor.Record[string, string]{Key: "ann", Value: "card"})
	d.Pipe(in, processor.Record[string, string]{Key: "ann", Value: "voucher"})
	d.Pipe(in, processor.Record[string, string]{Key: "bob", Value: "voucher"})
	down = false
	d.AdvanceWallClock(time.Minute)
	for _, r := range d.ReadAll(out) {
		fmt.Println(r.Key, r.Value)
	}
	// Output:
	// bob paid by voucher
	// ann paid by card
	// ann paid by voucher
}
