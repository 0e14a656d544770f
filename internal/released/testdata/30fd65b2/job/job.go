// SPDX-License-Identifier: Apache-2.0

// Package job is a program of release 30fd65b2: a topology with every kind of store,
// and its input in three parts. The release was killed at the end of the second part;
// today's code runs the rest. The package compiles with both and is never changed.
//
// Its data and tests are in test/upgrade. The data has this package's import path, so it can't move there.
package job

import (
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/cep"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// App is the application id.
const App = "shop"

// An Item is stored as MessagePack.
type Item struct {
	ID      string
	Product string
	Cents   int64
	Weight  float64 // a multiple of 1/4, so that sums are exact in any order
	At      time.Time
}

func (i Item) String() string {
	return fmt.Sprint(i.ID, "/", i.Product, "/", i.Cents, "/", i.Weight, "/", i.At.UTC().Format(time.RFC3339Nano))
}

// A Profile is stored as JSON.
type Profile struct {
	City string        `json:"city"`
	Nick opt.V[string] `json:"nick"`
	Seen time.Time     `json:"seen"`
}

func (p Profile) String() string {
	return fmt.Sprint(p.City, "/", p.Nick.Or("-"), "/", p.Seen.Format(time.RFC3339Nano))
}

// The topics. Events are out of order within the grace periods; all others are in order.
var (
	Events = topic.Of[string, Item]("events")
	Clicks = topic.Of[string, Item]("clicks")
	Buys   = topic.Of[string, Item]("buys")

	Orders   = topic.Of[string, Item]("orders")
	Products = topic.JSON[string, Profile]("products")
	Prices   = topic.Of[string, Item]("prices")
	Carts    = topic.Of[string, Item]("carts")
	Homes    = topic.JSON[string, Profile]("homes")
	Offices  = topic.JSON[string, opt.V[Profile]]("offices")
	Names    = topic.JSON[string, Profile]("names")

	Results = topic.Of[string, string]("results")
)

// Tables names the topics that are compacted.
var Tables = []string{Orders.Name(), Products.Name(), Prices.Name(), Carts.Name(), Homes.Name(), Offices.Name(), Names.Name()}

const (
	day   = 24 * time.Hour
	grace = 20 * time.Second
)

type stream = kstream.KStream[string, Item]

// Topology has every kind of store. While the service is down, records wait for a retry.
func Topology(serviceDown bool) *processor.Topology {
	t := processor.NewTopology(App)
	events, clicks, buys := kstream.From(t, Events), kstream.From(t, Clicks), kstream.From(t, Buys)
	aggregates(events)
	windows(events.GroupByKey())
	patterns(events.GroupByKey())
	ownStores(t, events)
	filters(clicks, serviceDown)
	streamJoins(clicks, buys)
	lookups(t, clicks)
	tables(t)
	return t
}

func aggregates(events *stream) {
	byKey := events.GroupByKey()
	tell("count", byKey.Count("count"))
	tell("dearest", byKey.Reduce("dearest", dearer))
	tell("sum", byKey.Aggregate("sum", agg.Sum(weight)))
	tell("narrow sum", byKey.Aggregate("narrow-sum", agg.Sum(func(i Item) int32 { return int32(i.Cents) })))
	tell("mean", byKey.Aggregate("mean", agg.Average(cents)).MapValues(mean))
	tell("top", byKey.Aggregate("top", agg.Top(2, cents)).MapValues(ranking))
	tell("estimate", byKey.Aggregate("estimate", agg.ApproxDistinctCount(id)).
		MapValues(func(e agg.Estimate) string { return fmt.Sprint(e.Count()) }))
	tell("calm", byKey.Count("to-calm").Suppress("calm", ktable.UntilTimeLimit(50*time.Second)))

	// One task writes this repartition topic, so each key's records stay in order.
	spread := events.SelectKey(func(_ string, i Item) string { return i.Product }).Repartition("spread", kstream.Partitions(3))
	tell("dearest of product", spread.GroupByKey().Reduce("dearest-of-product", dearer))
}

func windows(byKey *kstream.Grouped[string, Item]) {
	kept := ktable.Retention(day)
	tell("tumbling", byKey.Windowed(window.Tumbling(30*time.Second).Grace(grace)).Emit(window.OnClose).Count("tumbling", kept))
	tell("hopping", byKey.Windowed(window.Hopping(40*time.Second, 20*time.Second).Grace(grace)).Aggregate("hopping", agg.Sum(cents), kept))
	tell("sliding", byKey.Windowed(window.Sliding(15*time.Second).Grace(grace)).Emit(window.OnClose).Count("sliding", kept))
	tell("daily", byKey.Windowed(window.Days(time.UTC).Grace(grace)).Count("daily", ktable.Retention(2*day)))
	tell("session", byKey.Sessions(window.Session(12*time.Second).Grace(grace)).Emit(window.OnClose).Aggregate("session", agg.Sum(cents), kept))
	tell("by number", byKey.CountWindows(window.Count(6).Every(2).OrAfter(time.Hour)).Aggregate("by-number", agg.Sum(cents)))
	tell("final", byKey.Windowed(window.Tumbling(45*time.Second).Grace(grace)).Count("to-suppress", kept).
		Suppress("until-closed", ktable.UntilWindowCloses()))
}

// patterns has matches that begin in one part of the input and end in the next.
func patterns(byKey *kstream.Grouped[string, Item]) {
	late, early := func(i Item) bool { return i.Cents%100 >= 12 }, func(i Item) bool { return i.Cents%100 < 12 }
	pattern := cep.Begin("first", late).FollowedBy("then", early).Times(2).Within(90 * time.Second)
	cep.Detect(byKey, "pattern", pattern, func(m cep.Match[Item]) string {
		return fmt.Sprint("pattern ", m.Of("first"), m.Of("then"))
	}, cep.Lateness(grace)).To(Results)
}

// ownStores keeps each key's last item, until a timer finds it idle.
func ownStores(t *processor.Topology, events *stream) {
	last := processor.AddRows(t, state.KeyValue[string, Item]("last"))
	lists := processor.AddStore(t, state.List[string, int64]("lists"))
	open := func(pc *processor.Context[string, string]) (func(processor.Record[string, Item]) error, error) {
		rows := last.In(pc)
		pc.EveryStreamTime(time.Minute, func(now int64) error {
			var errs []error
			for _, key := range users {
				item, found, err := rows.Get(key)
				if found && item.At.UnixMilli() < now-30_000 {
					err = errors.Join(rows.Delete(key), pc.Forward(processor.Record[string, string]{Key: key, Value: fmt.Sprint("idle ", item), Timestamp: now}))
				}
				errs = append(errs, err)
			}
			return errors.Join(errs...)
		})
		return func(r processor.Record[string, Item]) error {
			before, _, err := rows.Get(r.Key)
			if err := errors.Join(err, rows.Put(r.Key, r.Value), lists.In(pc).Append(r.Key, r.Value.Cents, r.Timestamp)); err != nil {
				return err
			}
			n, err := lists.In(pc).Len(r.Key)
			if err != nil {
				return err
			}
			return pc.Forward(processor.Record[string, string]{Key: r.Key, Value: fmt.Sprint("own ", n, " after ", before), Timestamp: r.Timestamp})
		}, nil
	}
	events.ProcessWith("own", open, last, lists).To(Results)
}

func filters(clicks *stream, serviceDown bool) {
	clicks.DropDuplicates("seen", 100*time.Second, func(_ string, i Item) string { return i.Product }).
		MapValues(func(i Item) string { return "new " + i.ID }).To(Results)
	clicks.Throttle("throttle", 3, 10*time.Minute).MapValues(func(i Item) string { return "passed " + i.ID }).To(Results)

	const wait = 10 * time.Second
	clicks.TryMapValues(func(i Item) (string, error) {
		if serviceDown && i.Cents%4 == 1 {
			return "", errors.New("the service is down")
		}
		return fmt.Sprint("served ", i), nil
	}).OnError(processor.Fail().RetryLater(wait, wait, wait, wait, wait, wait, wait, wait, wait)).To(Results)
}

// streamJoins have buffers that hold all of the input until its end.
func streamJoins(clicks, buys *stream) {
	within := window.Within(70 * time.Second).Grace(20 * time.Minute)
	clicks.Join("inner", buys, within, func(click, buy Item) string { return fmt.Sprint("inner ", click, " ", buy) }).To(Results)
	clicks.OuterJoin("outer", buys, within, func(click, buy opt.V[Item]) string {
		return fmt.Sprint("outer ", click.Value, " ", buy.Value)
	}).To(Results)
	tell("balance", clicks.GroupByKey().Cogroup(func(sum int64, i Item) int64 { return sum + i.Cents }).
		And(buys.GroupByKey(), func(sum int64, i Item) int64 { return sum - 3*i.Cents }).
		Aggregate("balance", func() int64 { return 0 }))
}

// lookups reads the rows of each kind of table.
func lookups(t *processor.Topology, clicks *stream) {
	prices := ktable.FromWith(t, "prices", Prices, ktable.Versioned(day))
	clicks.JoinTable(prices, func(click, price Item) string { return fmt.Sprint("price ", click.ID, " ", price) },
		kstream.Named("priced"), kstream.Grace(70*time.Second)).To(Results)

	homes, offices := ktable.From(t, "homes", Homes), ktable.From(t, "offices", Offices)
	clicks.JoinTable(homes, func(click Item, home Profile) string { return fmt.Sprint("home ", click.ID, " ", home) }).To(Results)
	clicks.JoinTable(offices, func(click Item, office opt.V[Profile]) string {
		return fmt.Sprint("office ", click.ID, " ", office.Value)
	}).To(Results)
	tell("commute", homes.Join(offices, func(home Profile, office opt.V[Profile]) string {
		return home.City + " to " + office.Value.City
	}, ktable.Store("commutes")))

	clicks.JoinGlobal(ktable.Global(t, "names", Names), func(key string, _ Item) string { return key },
		func(click Item, name Profile) string { return fmt.Sprint("name ", click.ID, " ", name) }).To(Results)
}

// tables has groups that never become empty, a foreign-key join, and rows that expire.
func tables(t *processor.Topology) {
	tell("cart", ktable.FromWith(t, "carts", Carts, ktable.Expire(100*time.Second)))

	orders, product := ktable.From(t, "orders", Orders), func(_ string, i Item) string { return i.Product }
	tell("line", orders.JoinForeign("lines", ktable.From(t, "products", Products), product,
		func(order Item, p Profile) string { return fmt.Sprint(order, " of ", p) }))

	groups := orders.GroupBy("by-product", product)
	tell("group count", groups.Count("group-count"))
	tell("group cents", groups.Aggregate("group-cents", agg.Sum(cents)))
	tell("group weight", groups.Aggregate("group-weight", agg.Sum(weight)))
	tell("group narrow weight", groups.Aggregate("group-narrow-weight", agg.Sum(func(i Item) float32 { return float32(i.Weight) })))
	tell("group mean cents", groups.Aggregate("group-mean-cents", agg.Average(cents)).MapValues(mean))
	tell("group mean weight", groups.Aggregate("group-mean-weight", agg.Average(weight)).MapValues(mean))
	tell("group top", groups.Aggregate("group-top", agg.TopRows(2, cents)).MapValues(ranking))
	tell("group distinct", groups.Aggregate("group-distinct", agg.DistinctCount(func(i Item) int64 { return i.Cents % 5 })).
		MapValues(func(d agg.Distinct) string { return fmt.Sprint(d.Count()) }))
	tell("group median", groups.Aggregate("group-median", agg.Quantiles(cents, 0.5)).
		MapValues(func(d agg.Distribution) string { return fmt.Sprintf("%.1f of %d", d.Quantile(0.5), d.Count()) }))
}

// tell sends each change of a table to the results.
func tell[K, V any](what string, table *ktable.KTable[K, V]) {
	kstream.FromTable(table).Map(func(key K, v opt.V[V]) (string, string) {
		if !v.OK {
			return keyText(key), what + " is gone"
		}
		return keyText(key), fmt.Sprint(what, " ", v.Value)
	}).To(Results)
}

func keyText(key any) string {
	switch k := key.(type) {
	case window.Key[string]:
		return k.Key + "@" + since(k.Start)
	case window.SessionKey[string]:
		return k.Key + "@" + since(k.Start) + "-" + since(k.End)
	}
	return fmt.Sprintf("%+v", key)
}

// since gives a time from the beginning of the input.
func since(ms int64) string { return fmt.Sprint(time.Duration(ms-begin) * time.Millisecond) }

func id(i Item) string { return i.ID }

func cents(i Item) int64 { return i.Cents }

func weight(i Item) float64 { return i.Weight }

func mean(m agg.Mean) string { return fmt.Sprintf("%.4f", m.Value()) }

func ranking(r agg.Ranking[Item]) string { return fmt.Sprint(r.Values()) }

func dearer(a, b Item) Item {
	if b.Cents%37 > a.Cents%37 {
		return b
	}
	return a
}
