// SPDX-License-Identifier: Apache-2.0

package kstream_test

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

var fares = topic.Of[string, int64]("fares")

// fare is that of a taxi, so long after the epoch.
func fare(taxi string, amount int64, at time.Duration) processor.Record[string, int64] {
	return processor.Record[string, int64]{Key: taxi, Value: amount, Timestamp: at.Milliseconds()}
}

// printFares prints each change of a table.
func printFares[K any](table *ktable.KTable[K, int64]) {
	kstream.FromTable(table).Foreach(func(r processor.Record[K, opt.V[int64]]) {
		if r.Value.OK {
			fmt.Println(r.Key, r.Value.Value)
		} else {
			fmt.Println(r.Key, "deleted")
		}
	})
}

func ExampleKStream_GroupByKey() {
	t := processor.NewTopology("taxis")
	printFares(kstream.From(t, fares).GroupByKey().
		Count("rides"))

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(fares, fare("ann", 5, 0))
	d.Pipe(fares, fare("bob", 20, 0))
	d.Pipe(fares, fare("ann", 7, 0))
	// Output:
	// ann 1
	// bob 1
	// ann 2
}

func ExampleKStream_GroupBy() {
	t := processor.NewTopology("taxis")
	printFares(kstream.From(t, fares).
		GroupBy("by-length", func(_ string, amount int64) string {
			if amount < 10 {
				return "short"
			}
			return "long"
		}).
		Count("rides"))

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(fares, fare("ann", 5, 0))
	d.Pipe(fares, fare("bob", 20, 0))
	d.Pipe(fares, fare("ann", 7, 0))
	// Output:
	// short 1
	// long 1
	// short 2
}

// With OnCommit only the latest count of each key is sent on.
func ExampleGrouped_Count() {
	t := processor.NewTopology("taxis")
	printFares(kstream.From(t, fares).GroupByKey().
		Count("rides", ktable.Emit(window.OnCommit)))

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(fares, fare("ann", 5, 0))
	d.Pipe(fares, fare("bob", 20, 0))
	d.Pipe(fares, fare("ann", 7, 0))
	d.Commit()
	// Output:
	// ann 2
	// bob 1
}

func ExampleGrouped_Reduce() {
	t := processor.NewTopology("taxis")
	printFares(kstream.From(t, fares).GroupByKey().
		Reduce("highest", func(a, b int64) int64 { return max(a, b) }))

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(fares, fare("ann", 5, 0))
	d.Pipe(fares, fare("bob", 20, 0))
	d.Pipe(fares, fare("ann", 7, 0))
	// Output:
	// ann 5
	// bob 20
	// ann 7
}

func ExampleGrouped_Aggregate() {
	t := processor.NewTopology("taxis")
	printFares(kstream.From(t, fares).GroupByKey().
		Aggregate("takings", agg.Sum(func(amount int64) int64 { return amount })))

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(fares, fare("ann", 5, 0))
	d.Pipe(fares, fare("bob", 20, 0))
	d.Pipe(fares, fare("ann", 7, 0))
	// Output:
	// ann 5
	// bob 20
	// ann 12
}

// A balance of 0 has no row.
func ExampleGrouped_Fold() {
	t := processor.NewTopology("taxis")
	printFares(kstream.From(t, fares).GroupByKey().
		Fold("balances", func(balance opt.V[int64], amount int64) opt.V[int64] {
			if balance.Value+amount == 0 {
				return opt.None[int64]()
			}
			return opt.Some(balance.Value + amount)
		}))

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(fares, fare("ann", 5, 0))
	d.Pipe(fares, fare("ann", -5, 0))
	// Output:
	// ann 5
	// ann deleted
}

// A key has the start and the end of its window, in ms.
func ExampleGrouped_Windowed() {
	t := processor.NewTopology("taxis")
	printFares(kstream.From(t, fares).GroupByKey().
		Windowed(window.Tumbling(time.Minute)).
		Count("rides"))

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(fares, fare("ann", 5, 10*time.Second))
	d.Pipe(fares, fare("ann", 7, 50*time.Second))
	d.Pipe(fares, fare("ann", 9, 70*time.Second))
	// Output:
	// {ann 0 60000} 1
	// {ann 0 60000} 2
	// {ann 60000 120000} 1
}

func ExampleGrouped_Windowed_hopping() {
	t := processor.NewTopology("taxis")
	printFares(kstream.From(t, fares).GroupByKey().
		Windowed(window.Hopping(time.Minute, 30*time.Second)).
		Count("rides"))

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(fares, fare("ann", 5, 40*time.Second))
	d.Pipe(fares, fare("ann", 7, 70*time.Second))
	// Output:
	// {ann 0 60000} 1
	// {ann 30000 90000} 1
	// {ann 30000 90000} 2
	// {ann 60000 120000} 1
}

func ExampleGrouped_Windowed_sliding() {
	t := processor.NewTopology("taxis")
	printFares(kstream.From(t, fares).GroupByKey().
		Windowed(window.Sliding(10 * time.Second)).
		Count("rides"))

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(fares, fare("ann", 5, 40*time.Second))
	d.Pipe(fares, fare("ann", 7, 45*time.Second))
	// Output:
	// {ann 30000 40000} 1
	// {ann 40001 50001} 1
	// {ann 35000 45000} 2
}

// A session that grows replaces its row.
func ExampleGrouped_Sessions() {
	t := processor.NewTopology("taxis")
	printFares(kstream.From(t, fares).GroupByKey().
		Sessions(window.Session(30 * time.Second)).
		Count("rides"))

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(fares, fare("ann", 5, 10*time.Second))
	d.Pipe(fares, fare("ann", 7, 50*time.Second))
	d.Pipe(fares, fare("ann", 9, 70*time.Second))
	// Output:
	// {ann 10000 10000} 1
	// {ann 50000 50000} 1
	// {ann 50000 50000} deleted
	// {ann 50000 70000} 2
}

// The third fare waits for a fourth.
func ExampleGrouped_CountWindows() {
	t := processor.NewTopology("taxis")
	printFares(kstream.From(t, fares).GroupByKey().
		CountWindows(window.Count(2)).
		Reduce("pairs", func(a, b int64) int64 { return a + b }))

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(fares, fare("ann", 5, 0))
	d.Pipe(fares, fare("ann", 7, 0))
	d.Pipe(fares, fare("ann", 9, 0))
	// Output:
	// {ann 0 0} 12
}

// The third fare closes the first minute.
func ExampleTimeWindowed_Emit() {
	t := processor.NewTopology("taxis")
	printFares(kstream.From(t, fares).GroupByKey().
		Windowed(window.Tumbling(time.Minute)).
		Emit(window.OnClose).
		Count("rides"))

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(fares, fare("ann", 5, 10*time.Second))
	d.Pipe(fares, fare("ann", 7, 50*time.Second))
	d.Pipe(fares, fare("ann", 9, 70*time.Second))
	// Output:
	// {ann 0 60000} 2
}

func ExampleTimeWindowed_Late() {
	t := processor.NewTopology("taxis")
	printFares(kstream.From(t, fares).GroupByKey().
		Windowed(window.Tumbling(time.Minute)).
		Late(func(late *kstream.KStream[string, int64]) {
			late.Foreach(func(r processor.Record[string, int64]) {
				fmt.Println("late:", r.Key, r.Value)
			})
		}).
		Count("rides"))

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(fares, fare("ann", 5, 70*time.Second))
	d.Pipe(fares, fare("bob", 7, 50*time.Second))
	// Output:
	// {ann 60000 120000} 1
	// late: bob 7
}

// Suppress holds the results of a window back until it closes.
func ExampleTimeWindowed_Count_suppress() {
	t := processor.NewTopology("taxis")
	printFares(kstream.From(t, fares).GroupByKey().
		Windowed(window.Tumbling(time.Minute)).
		Count("rides").
		Suppress("final", ktable.UntilWindowCloses()))

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(fares, fare("ann", 5, 10*time.Second))
	d.Pipe(fares, fare("ann", 7, 50*time.Second))
	d.Pipe(fares, fare("ann", 9, 70*time.Second))
	// Output:
	// {ann 0 60000} 2
}

// EmitEvery sends the result of an open window by the time of day.
func ExampleTimeWindowed_Count_emitEvery() {
	t := processor.NewTopology("taxis")
	printFares(kstream.From(t, fares).GroupByKey().
		Windowed(window.Tumbling(time.Minute)).
		Count("rides").
		EmitEvery("unsent", 5*time.Second))

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(fares, fare("ann", 5, 1*time.Second))
	d.Pipe(fares, fare("ann", 7, 2*time.Second))
	d.AdvanceWallClock(5 * time.Second)
	d.Pipe(fares, fare("ann", 5, 6*time.Second))
	d.Pipe(fares, fare("ann", 9, 7*time.Second))
	d.AdvanceWallClock(5 * time.Second)
	// Output:
	// {ann 0 60000} 2
	// {ann 0 60000} 4
}

// The day on which summer time begins has 23 hours.
func ExampleGrouped_Windowed_calendar() {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		panic(err)
	}
	days := window.Days(berlin)
	perDay := topic.WindowedBy[string, int64]("rides-per-day", days)
	t := processor.NewTopology("taxis")
	kstream.From(t, fares).GroupByKey().Windowed(days).Count("rides").To(perDay)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	noon := time.Date(2024, time.March, 31, 12, 0, 0, 0, berlin)
	d.Pipe(fares, processor.Record[string, int64]{Key: "ann", Value: 5, Timestamp: noon.UnixMilli()})
	r, _ := d.Read(perDay)
	start, end := time.UnixMilli(r.Key.Start), time.UnixMilli(r.Key.End)
	fmt.Println(start.In(berlin), end.Sub(start), r.Value)
	// Output: 2024-03-31 00:00:00 +0100 CET 23h0m0s 1
}
