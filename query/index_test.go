// SPDX-License-Identifier: Apache-2.0

package query_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/query"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

type driver struct {
	City    string
	Cancels int
}

var drivers = topic.Of[string, driver]("drivers")

func cityOf(d driver) string { return d.City }

// A fleet is an instance with a table of drivers and two indexes.
type fleet struct {
	*running
	rows      query.Rows[string, driver]
	byCity    query.IndexRows[string, driver, string]
	byCancels query.IndexRows[string, driver, int]
}

// startFleet starts an instance whose index by-city has the given function and version. With nil it has no indexes.
func startFleet(t *testing.T, cfg millrace.Config, city func(driver) string, version int) fleet {
	t.Helper()
	top := processor.NewTopology("fleet")
	table := ktable.From(top, "drivers", drivers)
	if city == nil {
		i := start(t, top, cfg)
		return fleet{running: i, rows: query.Table(i.App, table)}
	}
	byCity, byCancels := table.Index("by-city", city).Version(version), table.Index("by-cancels", func(d driver) int { return d.Cancels })
	i := start(t, top, cfg)
	return fleet{i, query.Table(i.App, table), query.Index(i.App, byCity), query.Index(i.App, byCancels)}
}

var cities = []string{"", "Bergen", "Berlin", "Bern", "Oslo"}

// change writes random updates and deletions, applies them to the model, and returns the options that wait for them.
func (f fleet) change(t *testing.T, rnd *rand.Rand, model map[string]driver, n int) (after []query.Option) {
	t.Helper()
	var records []*kgo.Record
	for range n {
		key, d := fmt.Sprint("d", rnd.IntN(150)), driver{cities[rnd.IntN(len(cities))], rnd.IntN(12) - 2}
		r := &kgo.Record{Topic: "drivers", Key: []byte(key)}
		if delete(model, key); rnd.IntN(5) > 0 {
			model[key] = d
			r.Value, _ = drivers.ValueSerde().Encode(d)
		}
		records = append(records, r)
	}
	if err := f.client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	last := map[int32]query.Option{}
	for _, r := range records {
		last[r.Partition] = query.After("drivers", r.Partition, r.Offset)
	}
	return slices.Collect(maps.Values(last))
}

// listOf returns the rows of a scan as text. It repeats a scan that a moving task has interrupted.
func listOf[K, V any](rows iter.Seq2[query.Row[K, V], error]) (all []string, _ error) {
	for row, err := range rows {
		if errors.Is(err, query.ErrBrokenOff) {
			return listOf(rows)
		}
		if err != nil {
			return nil, err
		}
		all = append(all, fmt.Sprint(row.Key, row.Value))
	}
	return all, nil
}

// filtered returns the rows of the model that an index query must return.
func filtered[I cmp.Ordered](model map[string]driver, by func(driver) I, keep func(I) bool) (all []string) {
	keys := slices.SortedFunc(maps.Keys(model), func(a, b string) int { return cmp.Or(cmp.Compare(by(model[a]), by(model[b])), cmp.Compare(a, b)) })
	for _, key := range keys {
		if keep(by(model[key])) {
			all = append(all, fmt.Sprint(key, model[key]))
		}
	}
	return all
}

// check compares each kind of index query with a filter over the model.
func (f fleet) check(ctx context.Context, t *testing.T, rnd *rand.Rand, model map[string]driver, options ...query.Option) {
	t.Helper()
	same := func(what string, rows iter.Seq2[query.Row[string, driver], error], want []string) {
		t.Helper()
		if got, err := listOf(rows); err != nil || !slices.Equal(got, want) {
			t.Fatalf("%s: %v\n got %v\nwant %v", what, err, got, want)
		}
	}
	city, from, to, n := cities[rnd.IntN(len(cities))], rnd.IntN(12)-2, rnd.IntN(12)-2, 1+rnd.IntN(20)
	cancels := func(d driver) int { return d.Cancels }
	same("equal", f.byCity.Equal(ctx, city, options...), filtered(model, cityOf, func(c string) bool { return c == city }))
	prefix := city[:rnd.IntN(len(city)+1)]
	same("prefix", f.byCity.Prefix(ctx, prefix, options...), filtered(model, cityOf, func(c string) bool { return strings.HasPrefix(c, prefix) }))
	same("range", f.byCancels.Range(ctx, opt.Some(from), opt.Some(to), options...), filtered(model, cancels, func(c int) bool { return from <= c && c <= to }))
	all := filtered(model, cancels, func(int) bool { return true })
	same("lowest", f.byCancels.All(ctx, append(options, query.Limit(n))...), all[:min(n, len(all))])
	slices.Reverse(all)
	same("highest", f.byCancels.All(ctx, append(options, query.Limit(n), query.Backward())...), all[:min(n, len(all))])
}

// follow keeps a copy of the drivers with more than five cancellations from a watch. The result waits until that copy
// equals a filter over the model.
func (f fleet) follow(ctx context.Context, t *testing.T) (await func(model map[string]driver)) {
	ctx, stop := context.WithCancel(ctx)
	changes := make(chan query.Change[string, driver], 10_000)
	var watching sync.WaitGroup
	t.Cleanup(func() { stop(); watching.Wait() })
	watching.Go(func() {
		defer close(changes)
		for c, err := range f.byCancels.Watch(ctx, opt.Some(6), opt.None[int]()) {
			if err != nil {
				return
			}
			changes <- c
		}
	})
	watched := map[string]driver{}
	return func(model map[string]driver) {
		want := maps.Clone(model)
		maps.DeleteFunc(want, func(_ string, d driver) bool { return d.Cancels < 6 })
		for !maps.Equal(watched, want) {
			c, ok := <-changes
			_, known := watched[c.Key]
			switch {
			case !ok || c.Deleted && !known || !c.Deleted && c.Value.Cancels < 6:
				t.Fatalf("the watch yields %+v after %v; want %v", c, watched, want)
			case c.Deleted:
				delete(watched, c.Key)
			default:
				watched[c.Key] = c.Value
			}
		}
	}
}

func TestEachIndexQueryEqualsAFilterWhileTasksMove(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	rnd, model := testkit.Rand(t), map[string]driver{}
	first := startFleet(t, millrace.Config{Listen: "127.0.0.1:0", HTTP: "127.0.0.1:0", Partitions: 6}, cityOf, 1)
	first.check(ctx, t, rnd, model, first.change(t, rnd, model, 100)...)
	awaitWatch := first.follow(ctx, t)
	awaitWatch(model)
	cfg := millrace.Config{Brokers: []string{first.BrokerAddr()}, HTTP: "127.0.0.1:0", Data: t.TempDir()}
	for range 2 { // the second start finds indexes on disk that have missed writes
		second := startFleet(t, cfg, cityOf, 1)
		for round := range 8 {
			if round == 4 {
				awaitTasks(ctx, t, 3, first.App, second.App)
			}
			[]fleet{first, second}[round%2].check(ctx, t, rnd, model, first.change(t, rnd, model, 60)...)
		}
		second.stop()
		first.check(ctx, t, rnd, model, first.change(t, rnd, model, 60)...)
		awaitWatch(model)
	}
}

func TestAnIndexFollowsTheVersionsOfAProgram(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	rnd, model, cfg := testkit.Rand(t), map[string]driver{}, millrace.Config{Data: t.TempDir()}
	for range 2 { // an index is added to rows, removed, and added again
		f := startFleet(t, cfg, nil, 0)
		if _, err := listOf(f.rows.All(ctx, f.change(t, rnd, model, 200)...)); err != nil {
			t.Fatal(err)
		}
		f.stop()
		f = startFleet(t, cfg, cityOf, 1)
		f.check(ctx, t, rnd, model)
		f.stop()
	}
	changed := func(city func(driver) string, version int) {
		t.Helper()
		f := startFleet(t, cfg, city, version)
		defer f.stop()
		if got, err := listOf(f.byCity.All(ctx)); err != nil || !slices.Equal(got, filtered(model, city, func(string) bool { return true })) {
			t.Errorf("version %d finds %v, %v", version, got, err)
		}
	}
	changed(func(d driver) string { return fmt.Sprint(d.Cancels) }, 1) // the user has forgotten the version
	changed(cityOf, 2)
}

func TestAFunctionThatDisagreesWithItsIndexIsReported(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var calls atomic.Int64
	f := startFleet(t, millrace.Config{}, func(driver) string { return fmt.Sprint(calls.Add(1)) }, 1)
	partition, offset := f.put(t, drivers, "ann", driver{}, 1)
	if _, err := listOf(f.byCity.All(ctx, query.After("drivers", partition, offset))); err == nil || !strings.Contains(err.Error(), `does not match the row "ann"`) {
		t.Errorf("got %v", err)
	}
}

func TestAPanicOfAnIndexFailsOnlyItsQueriesWhileTheRowExists(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	cfg, initials := millrace.Config{Data: t.TempDir()}, func(d driver) string { return d.City[:2] }
	f := startFleet(t, cfg, initials, 1)
	put := func(city string) query.Option {
		partition, offset := f.put(t, drivers, "ann", driver{city, 1}, 1)
		return query.After("drivers", partition, offset)
	}
	written := put("X")
	for _, where := range []string{"in memory", "on disk"} {
		if _, err := listOf(f.byCity.Equal(ctx, "Os", written)); err == nil || !strings.Contains(err.Error(), `"by-city" panics for the row "ann": runtime error`) {
			t.Errorf("with the row %s: %v", where, err)
		}
		f.stop()
		f = startFleet(t, cfg, initials, 1)
	}
	if got, err := listOf(f.byCancels.Equal(ctx, 1)); len(got) != 1 || err != nil {
		t.Errorf("the other index has %v, %v", got, err)
	}
	if got, err := listOf(f.byCity.Equal(ctx, "Os", put("Oslo"))); len(got) != 1 || err != nil {
		t.Errorf("after the row was replaced: %v, %v", got, err)
	}
}

func TestIndexesOfAggregationsAndGlobalTablesAreQueriedByName(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	top := processor.NewTopology("named")
	kstream.From(top, clicks).GroupByKey().Count("clicks").Index("n", func(n int64) int64 { return n })
	ktable.Global(top, "drivers", drivers).Index("city", cityOf)
	i := start(t, top, millrace.Config{})
	var after []query.Option
	for _, user := range []string{"ann", "bob", "ann", "cy", "ann", "cy"} {
		partition, offset := i.put(t, clicks, user, "/", 1)
		after = append(after, query.After("clicks", partition, offset))
	}
	i.put(t, drivers, "bob", driver{"Bern", 0}, 1)
	partition, offset := i.put(t, drivers, "ann", driver{"Oslo", 0}, 1)
	for _, c := range []struct {
		store string
		which query.Selection
		after []query.Option
		want  string
	}{
		{"clicks", query.Selection{Index: "n", First: opt.Some("2")}, after, `"cy" 2 "ann" 3 `},
		{"clicks", query.Selection{Index: "n", Key: opt.Some("1")}, after, `"bob" 1 `},
		{"drivers", query.Selection{Index: "city", Prefix: opt.Some("O")}, []query.Option{query.After("drivers", partition, offset)}, `"ann" "Oslo" `},
		{"clicks", query.Selection{Index: "n", Key: opt.Some("one")}, nil, `invalid query: index "n": "one" is not a 64-bit integer`},
		{"clicks", query.Selection{Index: "n", Prefix: opt.Some("1")}, nil, `invalid query: index "n" does not hold strings, so it has no prefixes`},
		{"clicks", query.Selection{Index: "m"}, nil, `invalid query: store "clicks" has no index "m"`},
	} {
		rows, err := query.JSON(i.App, c.store)
		if err != nil {
			t.Fatal(err)
		}
		var got strings.Builder
		for row, err := range rows.Rows(ctx, c.which, c.after...) {
			if err != nil {
				got.WriteString(err.Error())
			} else {
				fmt.Fprintf(&got, "%s %s ", row.Key.Key, row.Key.Indexed[c.which.Index])
			}
		}
		if got.String() != c.want {
			t.Errorf("%+v: got %s, want %s", c.which, &got, c.want)
		}
	}
}

func TestAnIndexThatCannotBeKeptIsAnErrorOfTheTopology(t *testing.T) {
	top := processor.NewTopology("wrong")
	table, same := ktable.From(top, "drivers", drivers), func(n int64) int64 { return n }
	table.Index("by city", cityOf)
	table.Index("twice", cityOf)
	table.Index("twice", cityOf)
	table.Filter(func(string, driver) bool { return true }).Index("filtered", cityOf)
	kstream.From(top, clicks).GroupByKey().Windowed(window.Tumbling(time.Minute)).Count("minutes").Index("windows", same)
	_, err := millrace.Start(t.Context(), top, millrace.Config{})
	for _, want := range []string{`"by city": ' ' is not a letter`, "already has an index", `"filtered": the table has no store`, `"minutes" holds windows`} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("want %q in %v", want, err)
		}
	}
}
