// SPDX-License-Identifier: Apache-2.0

// Package job is a program of the release beside it: a topology with every kind of
// store, its input in three parts, and what else its broker holds. The release has run
// it until the second part was processed; today's code runs the rest. The package
// compiles with both and is never changed.
package job

import (
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// The topics. Events are counted, clicks and buys meet each other, cities and names.
var (
	Events  = topic.Of[string, int64]("events")
	Clicks  = topic.Of[string, string]("clicks")
	Buys    = topic.Of[string, string]("buys")
	Cities  = topic.Of[string, string]("cities")
	Names   = topic.Of[string, string]("names")
	Results = topic.Of[string, string]("results")
)

// day keeps windows that close after the restart.
const day = 24 * time.Hour

// Topology has every kind of store.
func Topology() *processor.Topology {
	t := processor.NewTopology("released")
	events := kstream.From(t, Events)
	byKey := events.GroupByKey()

	tell("count", byKey.Count("count"), self)
	tell("highest", byKey.Reduce("highest", func(a, b int64) int64 { return max(a, b) }), self)
	tell("list", byKey.Aggregate("list", agg.Collect[int64]()).MapValues(ends), self)
	tell("last digit", events.GroupBy("by-digit", func(_ string, v int64) int64 { return v % 10 }).Count("digits"),
		func(digit int64) string { return fmt.Sprint(digit) })

	tell("tumbling", byKey.Windowed(window.Tumbling(30*time.Second).Grace(20*time.Second)).Emit(window.OnClose).
		Count("tumbling", ktable.Retention(day)), inWindow)
	tell("hopping", byKey.Windowed(window.Hopping(40*time.Second, 20*time.Second).Grace(20*time.Second)).
		Count("hopping", ktable.Retention(day)), inWindow)
	tell("sliding", byKey.Windowed(window.Sliding(15*time.Second).Grace(20*time.Second)).Emit(window.OnClose).
		Count("sliding", ktable.Retention(day)), inWindow)
	tell("session", byKey.Sessions(window.Session(12*time.Second).Grace(20*time.Second)).Emit(window.OnClose).
		Aggregate("session", agg.Collect[int64](), ktable.Retention(day)), inSession)
	tell("by number", byKey.CountWindows(window.Count(6).Every(2).OrAfter(time.Hour)).
		Aggregate("by-number", agg.Sum(func(v int64) int64 { return v })), inCount)

	tell("suppressed window", byKey.Windowed(window.Tumbling(45*time.Second).Grace(20*time.Second)).
		Count("to-suppress", ktable.Retention(day)).
		Suppress("until-closed", ktable.UntilWindowCloses()), inWindow)
	tell("suppressed", byKey.Count("to-calm").Suppress("calm", ktable.UntilTimeLimit(50*time.Second)), self)

	byHand(t, events)
	joins(t)
	return t
}

// byHand keeps rows in stores of low-level steps, and calls at times.
func byHand(t *processor.Topology, events *kstream.KStream[string, int64]) {
	rows := processor.AddStore(t, state.KeyValue[string, int64]("hand-rows"))
	windows := processor.AddStore(t, state.Window[string, int64]("hand-windows", state.WindowOptions{Size: 60_000, Retention: day.Milliseconds()}))
	sessions := processor.AddStore(t, state.Session[string, int64]("hand-sessions", state.SessionOptions{Retention: day.Milliseconds()}))
	lists := processor.AddStore(t, state.List[string, int64]("hand-lists"))
	open := func(pc *processor.Context[string, string]) (func(processor.Record[string, int64]) error, error) {
		pc.EveryStreamTime(time.Minute, func(at int64) error {
			return pc.Forward(processor.Record[string, string]{Key: "minute", Value: fmt.Sprint("time ", at/60_000), Timestamp: at})
		})
		return func(r processor.Record[string, int64]) error {
			row, _, _, err := rows.In(pc).Get(r.Key)
			if err != nil {
				return err
			}
			minute := r.Timestamp / 60_000 * 60_000
			inMinute, _, _, err := windows.In(pc).Get(r.Key, minute)
			if err != nil {
				return err
			}
			first, _, found, err := sessions.In(pc).Get(r.Key, 0, 1)
			if err != nil {
				return err
			}
			if !found {
				first = r.Value
			}
			if err := rows.In(pc).Put(r.Key, row+r.Value, r.Timestamp); err != nil {
				return err
			}
			if _, err := windows.In(pc).Put(r.Key, minute, inMinute+r.Value, r.Timestamp); err != nil {
				return err
			}
			if _, err := sessions.In(pc).Put(r.Key, 0, 1, first, r.Timestamp); err != nil {
				return err
			}
			if err := lists.In(pc).Append(r.Key, r.Value, r.Timestamp); err != nil {
				return err
			}
			n, err := lists.In(pc).Len(r.Key)
			if err != nil {
				return err
			}
			text := fmt.Sprintf("by hand: sum %d, in the minute %d, first %d, number %d", row+r.Value, inMinute+r.Value, first, n)
			return pc.Forward(processor.Record[string, string]{Key: r.Key, Value: text, Timestamp: r.Timestamp})
		}, nil
	}
	events.ProcessWith("by-hand", open, rows, windows, sessions, lists).To(Results)
}

// joins have buffers that hold all of the input until its end.
func joins(t *processor.Topology) {
	clicks, buys := kstream.From(t, Clicks), kstream.From(t, Buys)
	cities := ktable.From(t, "cities", Cities)
	names := ktable.Global(t, "names", Names)
	within := window.Within(10 * time.Minute).Grace(20 * time.Minute)
	key := func(k, _ string) string { return k }

	clicks.Join("inner", buys, within, func(click, buy string) string { return "inner " + click + " " + buy }).To(Results)
	clicks.LeftJoin("left", buys, within, func(click string, buy opt.V[string]) string {
		return "left " + click + " " + buy.Or("-")
	}).To(Results)
	clicks.OuterJoin("outer", buys, within, func(click, buy opt.V[string]) string {
		return "outer " + click.Or("-") + " " + buy.Or("-")
	}).To(Results)
	clicks.LeftJoinTable(cities, func(click string, city opt.V[string]) string { return "city " + click + " " + city.Or("-") }).To(Results)
	clicks.LeftJoinGlobal(names, key, func(click string, name opt.V[string]) string { return "name " + click + " " + name.Or("-") }).To(Results)
}

// tell sends each change of a table to the results.
func tell[K, V any](what string, table *ktable.KTable[K, V], name func(K) string) {
	kstream.FromTable(table).Map(func(key K, v opt.V[V]) (string, string) {
		if !v.OK {
			return name(key), what + " is gone"
		}
		return name(key), fmt.Sprint(what, " ", v.Value)
	}).To(Results)
}

// ends tells a list by its length, its first value and its last one.
func ends(list []int64) string {
	return fmt.Sprint(len(list), " from ", list[0], " to ", list[len(list)-1])
}

func self(key string) string { return key }

func inWindow(k window.Key[string]) string { return fmt.Sprint(k.Key, "@", since(k.Start)) }

func inSession(k window.SessionKey[string]) string {
	return fmt.Sprint(k.Key, "@", since(k.Start), "-", since(k.End))
}

func inCount(k window.CountKey[string]) string {
	return strings.TrimSpace(fmt.Sprintf("%+v", k))
}

// since tells a time in seconds from the beginning of the input.
func since(ms int64) string { return fmt.Sprint(time.Duration(ms-Begin) * time.Millisecond) }
