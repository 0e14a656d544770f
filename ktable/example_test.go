// SPDX-License-Identifier: Apache-2.0

package ktable_test

import (
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/topic"
)

var (
	cities    = topic.Of[string, string]("cities")    // by user
	plans     = topic.Of[string, string]("plans")     // by user
	countries = topic.Of[string, string]("countries") // by city
)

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

func ExampleFrom() {
	t := processor.NewTopology("shop")
	printRows(ktable.From(t, "cities", cities))

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(cities, entry("ann", "Oslo", 0))
	d.Pipe(cities, entry("ann", "Rome", 1))
	// Output:
	// ann Oslo
	// ann Rome
}

func ExampleKTable_To() {
	t := processor.NewTopology("shop")
	homes := topic.Of[string, string]("homes")
	ktable.From(t, "cities", cities).To(homes)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(cities, entry("ann", "Oslo", 0))
	r, _ := d.Read(homes)
	fmt.Println(r.Key, r.Value)
	// Output:
	// ann Oslo
}

func ExampleKTable_Filter() {
	t := processor.NewTopology("shop")
	printRows(ktable.From(t, "cities", cities).Filter(func(_, city string) bool { return city == "Oslo" }))

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(cities, entry("ann", "Oslo", 0))
	d.Pipe(cities, entry("ann", "Rome", 1))
	// Output:
	// ann Oslo
	// ann deleted
}

func ExampleKTable_MapValues() {
	t := processor.NewTopology("shop")
	printRows(ktable.From(t, "cities", cities).MapValues(strings.ToUpper))

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(cities, entry("ann", "Oslo", 0))
	d.Pipe(cities, entry("ann", "Rome", 1))
	// Output:
	// ann OSLO
	// ann ROME
}

func ExampleKTable_MapRows() {
	t := processor.NewTopology("shop")
	printRows(ktable.From(t, "cities", cities).MapRows(func(user, city string) opt.V[string] { return opt.Some(user + "@" + city) }))

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(cities, entry("ann", "Oslo", 0))
	d.Pipe(cities, entry("ann", "Rome", 1))
	// Output:
	// ann ann@Oslo
	// ann ann@Rome
}

func ExampleKTable_Join() {
	t := processor.NewTopology("shop")
	printRows(ktable.From(t, "cities", cities).Join(ktable.From(t, "plans", plans),
		func(city, plan string) string { return city + "/" + plan }))

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(cities, entry("ann", "Oslo", 0))
	d.Pipe(plans, entry("ann", "gold", 1))
	d.Pipe(plans, entry("bob", "free", 2))
	// Output:
	// ann Oslo/gold
}

func ExampleKTable_LeftJoin() {
	t := processor.NewTopology("shop")
	printRows(ktable.From(t, "cities", cities).LeftJoin(ktable.From(t, "plans", plans),
		func(city string, tariff opt.V[string]) string { return city + "/" + tariff.Or("?") }))

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(cities, entry("ann", "Oslo", 0))
	d.Pipe(plans, entry("ann", "gold", 1))
	d.Pipe(plans, entry("bob", "free", 2))
	// Output:
	// ann Oslo/?
	// ann Oslo/gold
}

func ExampleKTable_OuterJoin() {
	t := processor.NewTopology("shop")
	printRows(ktable.From(t, "cities", cities).OuterJoin(ktable.From(t, "plans", plans),
		func(city, tariff opt.V[string]) string { return city.Or("?") + "/" + tariff.Or("?") }))

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(cities, entry("ann", "Oslo", 0))
	d.Pipe(plans, entry("ann", "gold", 1))
	d.Pipe(plans, entry("bob", "free", 2))
	// Output:
	// ann Oslo/?
	// ann Oslo/gold
	// bob ?/free
}

func ExampleKTable_JoinForeign() {
	t := processor.NewTopology("shop")
	printRows(ktable.From(t, "cities", cities).JoinForeign("homes", ktable.From(t, "countries", countries),
		func(_, city string) string { return city },
		func(city, country string) string { return city + ", " + country }))

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(cities, entry("ann", "Oslo", 0))
	d.Pipe(countries, entry("Oslo", "Norway", 1))
	d.Pipe(cities, entry("ann", "Atlantis", 2))
	// Output:
	// ann Oslo, Norway
	// ann deleted
}

func ExampleKTable_LeftJoinForeign() {
	t := processor.NewTopology("shop")
	printRows(ktable.From(t, "cities", cities).LeftJoinForeign("homes", ktable.From(t, "countries", countries),
		func(_, city string) string { return city },
		func(city string, country opt.V[string]) string { return city + ", " + country.Or("?") }))

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(cities, entry("ann", "Oslo", 0))
	d.Pipe(countries, entry("Oslo", "Norway", 1))
	d.Pipe(cities, entry("ann", "Atlantis", 2))
	// Output:
	// ann Oslo, ?
	// ann Oslo, Norway
	// ann Atlantis, ?
}

func ExampleKTable_GroupBy() {
	t := processor.NewTopology("shop")
	printRows(ktable.From(t, "cities", cities).
		GroupBy("by-city", func(_, city string) string { return city }).
		Count("residents"))

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(cities, entry("ann", "Oslo", 0))
	d.Pipe(cities, entry("bob", "Oslo", 1))
	d.Pipe(cities, entry("ann", "Rome", 2))
	// Output:
	// Oslo 1
	// Oslo 2
	// Oslo 1
	// Rome 1
}

func ExampleGrouped_Count() {
	t := processor.NewTopology("shop")
	printRows(ktable.From(t, "cities", cities).
		GroupBy("by-city", func(_, city string) string { return city }).
		Count("residents", ktable.DeleteIf(func(n int64) bool { return n == 0 })))

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(cities, entry("ann", "Oslo", 0))
	d.Pipe(cities, entry("ann", "Rome", 1))
	// Output:
	// Oslo 1
	// Oslo deleted
	// Rome 1
}

func ExampleGrouped_Reduce() {
	t := processor.NewTopology("shop")
	printRows(ktable.From(t, "cities", cities).
		MapValues(func(city string) int64 { return map[string]int64{"Oslo": 30, "Rome": 20}[city] }).
		GroupBy("all", func(string, int64) string { return "postage" }).
		Reduce("postage", func(sum, fee int64) int64 { return sum + fee }, func(sum, fee int64) int64 { return sum - fee }))

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(cities, entry("ann", "Oslo", 0))
	d.Pipe(cities, entry("bob", "Oslo", 1))
	d.Pipe(cities, entry("ann", "Rome", 2))
	// Output:
	// postage 30
	// postage 60
	// postage 50
}

func ExampleGrouped_Aggregate() {
	t := processor.NewTopology("shop")
	postage := map[string]int64{"Oslo": 30, "Rome": 20}
	printRows(ktable.From(t, "cities", cities).
		GroupBy("by-city", func(_, city string) string { return city }).
		Aggregate("postage", agg.Sum(func(city string) int64 { return postage[city] })))

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(cities, entry("ann", "Oslo", 0))
	d.Pipe(cities, entry("bob", "Oslo", 1))
	d.Pipe(cities, entry("ann", "Rome", 2))
	// Output:
	// Oslo 30
	// Oslo 60
	// Oslo 30
	// Rome 20
}

func ExampleExpire() {
	t := processor.NewTopology("shop")
	printRows(ktable.From(t, "cities", cities, ktable.Expire(time.Minute)))

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(cities, entry("ann", "Oslo", 0))
	d.Pipe(cities, entry("bob", "Rome", 60))
	// Output:
	// ann Oslo
	// ann deleted
	// bob Rome
}

func ExampleVersioned() {
	t := processor.NewTopology("shop")
	ktable.From(t, "cities", cities, ktable.Versioned(time.Hour))

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(cities, entry("ann", "Oslo", 0))
	d.Pipe(cities, entry("ann", "Rome", 60))
	then, _ := d.AsOf(state.Versions[string, string]("cities", time.Hour), "ann", 30_000)
	fmt.Println(then.Value, "until", then.To)
	// Output:
	// Oslo until 60000
}
