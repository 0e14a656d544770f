// SPDX-License-Identifier: Apache-2.0

package kstream_test

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/topic"
)

func ExampleKStream_Process() {
	in, out := topic.Of[string, string]("in"), topic.Of[string, string]("out")
	t := processor.NewTopology("example")
	kstream.From(t, in).
		Process("by-origin", func(pc *processor.Context[string, string], r processor.Record[string, string]) error {
			origin, _ := pc.Origin()
			r.Key = fmt.Sprint(origin.Topic, "@", origin.Offset)
			return pc.Forward(r)
		}).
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
	// in@0 tea
	// in@1 milk
}

func ExampleKStream_ProcessWith() {
	in, out := topic.Of[string, string]("in"), topic.Of[string, string]("out")
	t := processor.NewTopology("example")
	kstream.From(t, in).
		ProcessWith("heartbeat", func(pc *processor.Context[string, string]) (func(processor.Record[string, string]) error, error) {
			pc.EveryWallTime(time.Minute, func(at int64) error {
				return pc.Forward(processor.Record[string, string]{Key: "task", Value: "alive", Timestamp: at})
			})
			return pc.Forward, nil
		}).
		To(out)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(in, processor.Record[string, string]{Key: "ann", Value: "tea"})
	d.AdvanceWallClock(time.Minute)
	for _, r := range d.ReadAll(out) {
		fmt.Println(r.Key, r.Value)
	}
	// Output:
	// ann tea
	// task alive
}

func ExampleKStream_ProcessValues() {
	in, out := topic.Of[string, string]("in"), topic.Of[string, string]("out")
	t := processor.NewTopology("example")
	last := processor.AddStore(t, state.KeyValue[string, string]("last"))
	kstream.From(t, in).
		ProcessValues("changes", func(pc *processor.Context[string, string], r processor.Record[string, string]) error {
			old, _, ok, err := last.In(pc).Get(r.Key)
			if err != nil || ok && old == r.Value {
				return err
			}
			if err := last.In(pc).Put(r.Key, r.Value, r.Timestamp); err != nil {
				return err
			}
			return pc.Forward(r)
		}, last).
		To(out)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(in, processor.Record[string, string]{Key: "door", Value: "open"})
	d.Pipe(in, processor.Record[string, string]{Key: "door", Value: "open"})
	d.Pipe(in, processor.Record[string, string]{Key: "door", Value: "shut"})
	for _, r := range d.ReadAll(out) {
		fmt.Println(r.Key, r.Value)
	}
	// Output:
	// door open
	// door shut
}

func ExampleKStream_ProcessValuesWith() {
	in, out := topic.Of[string, string]("in"), topic.Of[string, string]("out")
	t := processor.NewTopology("example")
	kstream.From(t, in).
		ProcessValuesWith("label", func(pc *processor.Context[string, string]) (func(processor.Record[string, string]) error, error) {
			label := fmt.Sprint(" from partition ", pc.Partition()) // once per task
			return func(r processor.Record[string, string]) error {
				r.Value += label
				return pc.Forward(r)
			}, nil
		}).
		To(out)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(in, processor.Record[string, string]{Key: "ann", Value: "tea"})
	for _, r := range d.ReadAll(out) {
		fmt.Println(r.Key, r.Value)
	}
	// Output:
	// ann tea from partition 0
}

func ExampleOnTimer() {
	readings, alerts := topic.Of[string, int64]("readings"), topic.Of[string, string]("alerts")
	onReading := func(pc *processor.Context[string, string], r processor.Record[string, int64]) error {
		return pc.Timers().Set("silent", r.Timestamp+time.Minute.Milliseconds())
	}
	onTimer := func(pc *processor.Context[string, string], t processor.Timer[string]) error {
		return pc.Forward(processor.Record[string, string]{Key: t.Key, Value: t.Name, Timestamp: t.Timestamp})
	}
	t := processor.NewTopology("example")
	kstream.From(t, readings).Process("watch", onReading, kstream.OnTimer(onTimer)).To(alerts)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(readings, processor.Record[string, int64]{Key: "hall", Value: 20, Timestamp: 0})
	d.Pipe(readings, processor.Record[string, int64]{Key: "roof", Value: 12, Timestamp: 10_000})
	d.Pipe(readings, processor.Record[string, int64]{Key: "hall", Value: 21, Timestamp: 50_000})
	d.Pipe(readings, processor.Record[string, int64]{Key: "hall", Value: 21, Timestamp: 90_000})
	for _, r := range d.ReadAll(alerts) {
		fmt.Println(r.Timestamp, r.Key, r.Value)
	}
	// Output:
	// 70000 roof silent
}
