// SPDX-License-Identifier: Apache-2.0

package kstream_test

import (
	"fmt"
	"strconv"
	"time"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/topic"
)

func ExampleKStream_DropDuplicates() {
	in, out := topic.Of[string, string]("in"), topic.Of[string, string]("out")
	t := processor.NewTopology("example")
	kstream.From(t, in).
		DropDuplicates("seen", time.Minute, func(_, order string) string { return order }).
		To(out)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(in, processor.Record[string, string]{Key: "ann", Value: "order-1", Timestamp: 10_000})
	d.Pipe(in, processor.Record[string, string]{Key: "ann", Value: "order-2", Timestamp: 20_000})
	d.Pipe(in, processor.Record[string, string]{Key: "ann", Value: "order-1", Timestamp: 65_000})
	d.Pipe(in, processor.Record[string, string]{Key: "ann", Value: "order-1", Timestamp: 70_000})
	for _, r := range d.ReadAll(out) {
		fmt.Println(r.Value, r.Timestamp)
	}
	// Output:
	// order-1 10000
	// order-2 20000
	// order-1 70000
}

func ExampleKStream_Throttle() {
	in, out := topic.Of[string, string]("in"), topic.Of[string, string]("out")
	t := processor.NewTopology("example")
	kstream.From(t, in).
		Throttle("sent", 2, time.Minute).
		To(out)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(in, processor.Record[string, string]{Key: "disk", Value: "91%", Timestamp: 10_000})
	d.Pipe(in, processor.Record[string, string]{Key: "disk", Value: "92%", Timestamp: 20_000})
	d.Pipe(in, processor.Record[string, string]{Key: "disk", Value: "93%", Timestamp: 30_000})
	d.Pipe(in, processor.Record[string, string]{Key: "disk", Value: "94%", Timestamp: 60_000})
	for _, r := range d.ReadAll(out) {
		fmt.Println(r.Key, r.Value)
	}
	// Output:
	// disk 91%
	// disk 92%
	// disk 94%
}

func ExampleKStream_Sample() {
	in, out := topic.Of[string, string]("in"), topic.Of[string, string]("out")
	t := processor.NewTopology("example")
	kstream.From(t, in).
		Sample(0.25).
		To(out)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	for i := range 20 {
		d.Pipe(in, processor.Record[string, string]{Key: "click", Value: strconv.Itoa(i)})
	}
	for _, r := range d.ReadAll(out) {
		fmt.Println(r.Key, r.Value)
	}
	// Output:
	// click 3
	// click 4
	// click 13
	// click 19
}

func ExampleKStream_SampleBy() {
	in, out := topic.Of[string, string]("in"), topic.Of[string, string]("out")
	t := processor.NewTopology("example")
	kstream.From(t, in).
		SampleBy(0.5, func(user, _ string) string { return user }).
		To(out)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	for _, user := range []string{"ann", "ben", "joe", "sue"} {
		d.Pipe(in, processor.Record[string, string]{Key: user, Value: "comes"})
		d.Pipe(in, processor.Record[string, string]{Key: user, Value: "goes"})
	}
	for _, r := range d.ReadAll(out) {
		fmt.Println(r.Key, r.Value)
	}
	// Output:
	// ann comes
	// ann goes
	// joe comes
	// joe goes
}
