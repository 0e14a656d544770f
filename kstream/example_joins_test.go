// SPDX-License-Identifier: Apache-2.0

package kstream_test

import (
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

var (
	baskets   = topic.Of[string, string]("baskets")  // an item, by user
	receipts  = topic.Of[string, string]("receipts") // the way of paying, by user
	priceTags = topic.Of[string, string]("prices")   // by item
)

func printEntry(r processor.Record[string, string]) { fmt.Println(r.Key, r.Value) }

// entry is a record of so many seconds after the epoch.
func entry(key, value string, second int64) processor.Record[string, string] {
	return processor.Record[string, string]{Key: key, Value: value, Timestamp: 1000 * second}
}

// printRows prints each change of a table.
func printRows[K, V any](table *ktable.KTable[K, V]) {
	kstream.FromTable(table).Foreach(func(r processor.Record[K, opt.V[V]]) {
		if r.Value.OK {
			fmt.Println(r.Key, r.Value.Value)
		} else {
			fmt.Println(r.Key, "deleted")
		}
	})
}

func ExampleKStream_Join() {
	t := processor.NewTopology("shop")
	kstream.From(t, baskets).Join("paid", kstream.From(t, receipts), window.Within(time.Minute),
		func(item, way string) string { return item + " by " + way }).
		Foreach(printEntry)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(baskets, entry("ann", "tea", 0))
	d.Pipe(receipts, entry("ann", "card", 30))
	d.Pipe(baskets, entry("bob", "jam", 40))
	d.Pipe(receipts, entry("eve", "cash", 50))
	d.Pipe(baskets, entry("joe", "oil", 200))
	// Output:
	// ann tea by card
}

func ExampleKStream_LeftJoin() {
	t := processor.NewTopology("shop")
	kstream.From(t, baskets).LeftJoin("paid", kstream.From(t, receipts), window.Within(time.Minute),
		func(item string, way opt.V[string]) string { return item + " by " + way.Or("?") }).
		Foreach(printEntry)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(baskets, entry("ann", "tea", 0))
	d.Pipe(receipts, entry("ann", "card", 30))
	d.Pipe(baskets, entry("bob", "jam", 40))
	d.Pipe(receipts, entry("eve", "cash", 50))
	d.Pipe(baskets, entry("joe", "oil", 200))
	// Output:
	// ann tea by card
	// bob jam by ?
}

func ExampleKStream_OuterJoin() {
	t := processor.NewTopology("shop")
	kstream.From(t, baskets).OuterJoin("paid", kstream.From(t, receipts), window.Within(time.Minute),
		func(item, way opt.V[string]) string { return item.Or("?") + " by " + way.Or("?") }).
		Foreach(printEntry)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(baskets, entry("ann", "tea", 0))
	d.Pipe(receipts, entry("ann", "card", 30))
	d.Pipe(baskets, entry("bob", "jam", 40))
	d.Pipe(receipts, entry("eve", "cash", 50))
	d.Pipe(baskets, entry("joe", "oil", 200))
	// Output:
	// ann tea by card
	// bob jam by ?
	// eve ? by cash
}

func ExampleKStream_TryJoin() {
	t := processor.NewTopology("shop")
	kstream.From(t, baskets).TryJoin("paid", kstream.From(t, receipts), window.Within(time.Minute),
		func(item, way string) (string, error) {
			if way == "" {
				return "", errors.New("no way of paying")
			}
			return item + " by " + way, nil
		}).
		OnError(processor.Skip()).
		Foreach(printEntry)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(baskets, entry("ann", "tea", 0))
	d.Pipe(receipts, entry("ann", "", 10))
	d.Pipe(receipts, entry("ann", "card", 30))
	// Output:
	// ann tea by card
}

func ExampleKStream_JoinTable() {
	t := processor.NewTopology("shop")
	kstream.From(t, baskets).
		SelectKey(func(_, item string) string { return item }).
		JoinTable(ktable.From(t, "prices", priceTags), func(item, price string) string { return item + " for " + price }, kstream.Named("by-item")).
		Foreach(printEntry)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(priceTags, entry("tea", "3", 0))
	d.Pipe(baskets, entry("ann", "tea", 1))
	d.Pipe(baskets, entry("bob", "jam", 2))
	// Output:
	// tea tea for 3
}

func ExampleKStream_LeftJoinTable() {
	t := processor.NewTopology("shop")
	kstream.From(t, baskets).
		SelectKey(func(_, item string) string { return item }).
		LeftJoinTable(ktable.From(t, "prices", priceTags),
			func(item string, price opt.V[string]) string { return item + " for " + price.Or("?") }, kstream.Named("by-item")).
		Foreach(printEntry)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(priceTags, entry("tea", "3", 0))
	d.Pipe(baskets, entry("ann", "tea", 1))
	d.Pipe(baskets, entry("bob", "jam", 2))
	// Output:
	// tea tea for 3
	// jam jam for ?
}

func ExampleKStream_JoinGlobal() {
	t := processor.NewTopology("shop")
	kstream.From(t, baskets).JoinGlobal(ktable.Global(t, "prices", priceTags),
		func(_, item string) string { return item },
		func(item, price string) string { return item + " for " + price }).
		Foreach(printEntry)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(priceTags, entry("tea", "3", 0))
	d.Pipe(baskets, entry("ann", "tea", 1))
	d.Pipe(baskets, entry("bob", "jam", 2))
	// Output:
	// ann tea for 3
}

func ExampleKStream_LeftJoinGlobal() {
	t := processor.NewTopology("shop")
	kstream.From(t, baskets).LeftJoinGlobal(ktable.Global(t, "prices", priceTags),
		func(_, item string) string { return item },
		func(item string, price opt.V[string]) string { return item + " for " + price.Or("?") }).
		Foreach(printEntry)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(priceTags, entry("tea", "3", 0))
	d.Pipe(baskets, entry("ann", "tea", 1))
	d.Pipe(baskets, entry("bob", "jam", 2))
	// Output:
	// ann tea for 3
	// bob jam for ?
}

func ExampleGrace() {
	t := processor.NewTopology("shop")
	prices := ktable.FromWith(t, "prices", priceTags, ktable.Versioned(time.Hour))
	kstream.From(t, baskets).
		SelectKey(func(_, item string) string { return item }).
		JoinTable(prices, func(item, price string) string { return item + " for " + price }, kstream.Named("priced"), kstream.Grace(time.Minute)).
		Foreach(printEntry)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(baskets, entry("ann", "tea", 10))
	d.Pipe(priceTags, entry("tea", "4", 20))
	d.Pipe(priceTags, entry("tea", "3", 5))
	d.Pipe(baskets, entry("bob", "tea", 70))
	// Output:
	// tea tea for 3
}

func ExampleKStream_ToTable() {
	t := processor.NewTopology("shop")
	printRows(kstream.From(t, baskets).ToTable("last-item"))

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(baskets, entry("ann", "tea", 0))
	d.Pipe(baskets, entry("ann", "jam", 1))
	// Output:
	// ann tea
	// ann jam
}

func ExampleFromTable() {
	t := processor.NewTopology("shop")
	kstream.FromTable(ktable.From(t, "prices", priceTags)).
		MapValues(func(price opt.V[string]) string { return price.Or("sold out") }).
		Foreach(printEntry)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(priceTags, entry("tea", "3", 0))
	// Output:
	// tea 3
}

func ExampleGrouped_Cogroup() {
	t := processor.NewTopology("shop")
	printRows(kstream.From(t, baskets).GroupByKey().
		Cogroup(func(log, item string) string { return log + "+" + item }).
		And(kstream.From(t, receipts).GroupByKey(), func(log, way string) string { return log + "=" + way }).
		Aggregate("logs", func() string { return "" }))

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(baskets, entry("ann", "tea", 0))
	d.Pipe(receipts, entry("ann", "card", 30))
	// Output:
	// ann +tea
	// ann +tea=card
}

func ExampleCogrouped_Windowed() {
	t := processor.NewTopology("shop")
	logs := kstream.From(t, baskets).GroupByKey().
		Cogroup(func(log, item string) string { return log + "+" + item }).
		And(kstream.From(t, receipts).GroupByKey(), func(log, way string) string { return log + "=" + way }).
		Windowed(window.Tumbling(time.Minute)).Emit(window.OnClose).
		Aggregate("logs", func() string { return "" })
	kstream.FromTable(logs).
		Foreach(func(r processor.Record[window.Key[string], opt.V[string]]) { fmt.Println(r.Key.Key, r.Value.Value) })

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(baskets, entry("ann", "tea", 0))
	d.Pipe(receipts, entry("ann", "card", 30))
	d.Pipe(baskets, entry("joe", "oil", 200))
	// Output:
	// ann +tea=card
}

func ExampleCogrouped_Sessions() {
	t := processor.NewTopology("shop")
	logs := kstream.From(t, baskets).GroupByKey().
		Cogroup(func(log, item string) string { return log + "+" + item }).
		And(kstream.From(t, receipts).GroupByKey(), func(log, way string) string { return log + "=" + way }).
		Sessions(window.Session(time.Minute)).Emit(window.OnClose).
		Aggregate("logs", func() string { return "" }, func(a, b string) string { return a + b })
	kstream.FromTable(logs).
		Foreach(func(r processor.Record[window.SessionKey[string], opt.V[string]]) {
			fmt.Println(r.Key.Key, r.Value.Value)
		})

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(baskets, entry("ann", "tea", 0))
	d.Pipe(receipts, entry("ann", "card", 30))
	d.Pipe(baskets, entry("joe", "oil", 200))
	// Output:
	// ann +tea=card
}

func ExampleCogrouped_CountWindows() {
	t := processor.NewTopology("shop")
	logs := kstream.From(t, baskets).GroupByKey().
		Cogroup(func(log, item string) string { return log + "+" + item }).
		And(kstream.From(t, receipts).GroupByKey(), func(log, way string) string { return log + "=" + way }).
		CountWindows(window.Count(2)).
		Aggregate("logs", func() string { return "" })
	kstream.FromTable(logs).
		Foreach(func(r processor.Record[window.CountKey[string], opt.V[string]]) {
			fmt.Println(r.Key.Key, r.Value.Value)
		})

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(baskets, entry("ann", "tea", 0))
	d.Pipe(receipts, entry("ann", "card", 30))
	// Output:
	// ann +tea=card
}
