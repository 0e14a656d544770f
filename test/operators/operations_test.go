// SPDX-License-Identifier: Apache-2.0

package operators

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

type (
	ints  = *kstream.KStream[string, int64]
	texts = *kstream.KStream[string, string]
)

// Inputs are what the operations start from.
type inputs struct {
	t              *processor.Topology
	clicks, visits ints
	names          *ktable.KTable[string, string]
	colours        *ktable.GlobalTable[string, string]
	seen           *effects
}

// Effects are what steps have done outside, by name.
type effects struct {
	sync.Mutex
	done map[string][]result
}

func (e *effects) add(name string, r processor.Record[string, int64]) {
	e.Lock()
	defer e.Unlock()
	e.done[name] = append(e.done[name], result{r.Key, text(r.Value)})
}

// How an operation's output is compared.
type mode int

const (
	inOrder mode = iota // the results of each key, in order
	anyway              // all results, in any order
	latest              // the last result of each key; "none" is no row
	outside             // as inOrder, of what was done outside
)

// An operation is a use of the DSL, and what it gives, computed naively.
type operation struct {
	name string
	mode mode
	add  func(in inputs) texts
	want func(clicks, visits []record) []result
}

func even(_ string, v int64) bool { return v%2 == 0 }

func shown(v opt.V[int64]) string {
	if !v.OK {
		return "none"
	}
	return text(v.Value)
}

func plus(a, b int64) int64 { return a + b }

// rowsOf makes a stream of a table's changes.
func rowsOf(t *ktable.KTable[string, int64]) texts { return kstream.FromTable(t).MapValues(shown) }

func timed(t *ktable.KTable[window.Key[string], int64]) texts {
	return kstream.FromTable(t).Map(func(k window.Key[string], v opt.V[int64]) (string, string) { return name(k.Key, k.Start), shown(v) })
}

func visited(t *ktable.KTable[window.SessionKey[string], int64]) texts {
	return kstream.FromTable(t).Map(func(k window.SessionKey[string], v opt.V[int64]) (string, string) {
		return name(k.Key, k.Start), shown(v)
	})
}

func counted(t *ktable.KTable[window.CountKey[string], int64]) texts {
	return kstream.FromTable(t).Map(func(k window.CountKey[string], v opt.V[int64]) (string, string) {
		return name(k.Key, k.Index), shown(v)
	})
}

var (
	minute   = window.Tumbling(time.Minute)
	hops     = window.Hopping(time.Minute, 20*time.Second)
	slides   = window.Sliding(10 * time.Second)
	sittings = window.Session(30 * time.Second)
	near     = window.Within(500 * time.Millisecond).Grace(time.Hour) // two topics are not read in step

	ofMinute   = func(r []record) []span { return hopping(r, 60*second, 60*second) }
	ofHops     = func(r []record) []span { return hopping(r, 60*second, 20*second) }
	ofSlides   = func(r []record) []span { return sliding(r, 10*second) }
	ofSittings = func(r []record) []span { return sessions(r, 30*second) }
)

func total() agg.Full[int64, int64] { return agg.Sum(func(v int64) int64 { return v }) }

// threes computes windows of three records.
func threes(clicks, _ []record) []result {
	var list []result
	byKey := map[string][]int64{}
	for _, r := range clicks {
		v := append(byKey[r.key], r.value)
		byKey[r.key] = v
		if len(v)%3 == 0 {
			list = append(list, result{name(r.key, int64(len(v)/3-1)), text(sum(v[len(v)-3:]))})
		}
	}
	return list
}

// lastOf gives the last result of each key.
func lastOf(all []result) []result {
	last := map[string]string{}
	for _, r := range all {
		last[r.key] = r.value
	}
	var list []result
	for key, value := range last {
		if value != "none" {
			list = append(list, result{key, value})
		}
	}
	return list
}

// named says which rows the table of names has.
func named(key string) bool { return strings.HasPrefix(key, "user-") && key != "user-6" }

var stateless = []operation{
	{"filter", inOrder, func(in inputs) texts { return in.clicks.Filter(even).MapValues(text) }, each(evens)},
	{"try-filter", inOrder, func(in inputs) texts {
		return in.clicks.TryFilter(func(k string, v int64) (bool, error) {
			if v%2 != 0 {
				return false, errors.New("odd")
			}
			return true, nil
		}).OnError(processor.Skip()).MapValues(text)
	}, each(evens)},
	{"branch", inOrder, func(in inputs) texts {
		yes, no := in.clicks.Branch(even)
		return yes.MapValues(text).Merge(no.MapValues(func(v int64) string { return text(-v) }))
	}, one(func(r record) result {
		if r.value%2 != 0 {
			r.value = -r.value
		}
		return same(r)
	})},
	{"split", inOrder, func(in inputs) texts {
		parts := in.clicks.Split(even, func(_ string, v int64) bool { return v%3 == 0 })
		return parts[1].MapValues(text)
	}, each(func(r record) []result {
		if r.value%2 != 0 && r.value%3 == 0 {
			return []result{same(r)}
		}
		return nil
	})},
	{"map", inOrder, func(in inputs) texts {
		return in.clicks.Map(func(k string, v int64) (string, string) { return k + "!", text(v) })
	}, one(func(r record) result { return result{r.key + "!", text(r.value)} })},
	{"try-map", inOrder, func(in inputs) texts {
		return in.clicks.TryMap(func(k string, v int64) (string, string, error) { return k + "!", text(v), nil })
	}, one(func(r record) result { return result{r.key + "!", text(r.value)} })},
	{"map-values", inOrder, func(in inputs) texts {
		return in.clicks.MapValues(func(v int64) int64 { return 2 * v }).
			TryMapValues(func(v int64) (int64, error) { return v + 1, nil }).
			MapValuesWithKey(func(k string, v int64) string { return k + text(v) })
	}, one(func(r record) result { return result{r.key, r.key + text(2*r.value+1)} })},
	{"flat-map", inOrder, func(in inputs) texts {
		return in.clicks.FlatMap(func(k string, v int64) iter.Seq2[string, string] {
			return func(yield func(string, string) bool) { _ = yield(k, text(v)) && yield(k, "again") }
		})
	}, each(twice)},
	{"flat-map-values", inOrder, func(in inputs) texts {
		return in.clicks.FlatMapValues(func(v int64) []string { return []string{text(v), "again"} })
	}, each(twice)},
	{"try-flat-map-values", inOrder, func(in inputs) texts {
		return in.clicks.TryFlatMapValues(func(v int64) ([]string, error) { return []string{text(v), "again"}, nil })
	}, each(twice)},
	{"flat-map-seq", inOrder, func(in inputs) texts {
		return in.clicks.FlatMapSeq(func(v int64) iter.Seq[string] { return slices.Values([]string{text(v), "again"}) })
	}, each(twice)},
	{"repartition", inOrder, func(in inputs) texts {
		return in.clicks.SelectKey(func(k string, _ int64) string { return k + "?" }).
			Keys(serde.String).Values(serde.Int64).
			Repartition("wider", kstream.Partitions(6)).MapValues(text)
	}, one(func(r record) result { return result{r.key + "?", text(r.value)} })},
	{"peek", outside, func(in inputs) texts {
		in.clicks.Peek(func(r processor.Record[string, int64]) { in.seen.add("peek", r) })
		return nil
	}, one(same)},
	{"foreach", outside, func(in inputs) texts {
		in.clicks.Foreach(func(r processor.Record[string, int64]) { in.seen.add("foreach", r) })
		return nil
	}, one(same)},
	{"try-foreach", outside, func(in inputs) texts {
		in.clicks.TryForeach(func(r processor.Record[string, int64]) error {
			if !even(r.Key, r.Value) {
				return errors.New("odd")
			}
			in.seen.add("try-foreach", r)
			return nil
		}, kstream.OnError(processor.DeadLetter("odd-clicks")))
		return nil
	}, each(evens)},
	{"process", inOrder, func(in inputs) texts {
		store := processor.AddStore(in.t, state.KeyValue[string, int64]("process"))
		return in.clicks.Process("process", func(pc *processor.Context[string, string], r processor.Record[string, int64]) error {
			sum, err := add(store.In(pc), r)
			if err != nil {
				return err
			}
			return pc.Forward(processor.Record[string, string]{Key: r.Key, Value: text(sum), Timestamp: r.Timestamp})
		}, store)
	}, running(sums)},
	{"process-with", inOrder, func(in inputs) texts {
		store := processor.AddStore(in.t, state.KeyValue[string, int64]("process-with"))
		return in.clicks.ProcessWith("process-with", func(pc *processor.Context[string, string]) (func(processor.Record[string, int64]) error, error) {
			s := store.In(pc)
			return func(r processor.Record[string, int64]) error {
				sum, err := add(s, r)
				if err != nil {
					return err
				}
				return pc.Forward(processor.Record[string, string]{Key: r.Key, Value: text(sum), Timestamp: r.Timestamp})
			}, nil
		}, store)
	}, running(sums)},
	{"process-values", inOrder, func(in inputs) texts {
		return in.clicks.ProcessValues("process-values", func(pc *processor.Context[string, string], r processor.Record[string, int64]) error {
			return pc.Forward(processor.Record[string, string]{Value: text(r.Value), Timestamp: r.Timestamp})
		})
	}, one(same)},
	{"process-values-with", inOrder, func(in inputs) texts {
		return in.clicks.ProcessValuesWith("process-values-with", func(pc *processor.Context[string, string]) (func(processor.Record[string, int64]) error, error) {
			return func(r processor.Record[string, int64]) error {
				return pc.Forward(processor.Record[string, string]{Value: text(r.Value), Timestamp: r.Timestamp})
			}, nil
		})
	}, one(same)},
}

func evens(r record) []result {
	if r.value%2 != 0 {
		return nil
	}
	return []result{same(r)}
}

func twice(r record) []result { return []result{same(r), {r.key, "again"}} }

func sums(_ string, values []int64) string { return text(sum(values)) }

func add(s *state.KeyValueStore[string, int64], r processor.Record[string, int64]) (int64, error) {
	old, _, _, err := s.Get(r.Key)
	if err != nil {
		return 0, err
	}
	return old + r.Value, s.Put(r.Key, old+r.Value, r.Timestamp)
}

var grouped = []operation{
	{
		"count", inOrder, func(in inputs) texts { return rowsOf(in.clicks.GroupByKey().Count("count")) },
		running(func(_ string, v []int64) string { return text(int64(len(v))) }),
	},
	{"count-by", latest, func(in inputs) texts {
		return rowsOf(in.clicks.GroupBy("by-end", func(k string, _ int64) string { return k[len(k)-1:] }).Count("count-by"))
	}, func(clicks, _ []record) []result {
		n := map[string]int64{}
		for _, r := range clicks {
			n[r.key[len(r.key)-1:]]++
		}
		var list []result
		for k, v := range n {
			list = append(list, result{k, text(v)})
		}
		return list
	}},
	{"reduce", inOrder, func(in inputs) texts { return rowsOf(in.clicks.GroupByKey().Reduce("reduce", plus)) }, running(sums)},
	{"aggregate", inOrder, func(in inputs) texts { return rowsOf(in.clicks.GroupByKey().Aggregate("aggregate", total())) }, running(sums)},
	{"fold", inOrder, func(in inputs) texts {
		return rowsOf(in.clicks.GroupByKey().Fold("fold", func(old opt.V[int64], v int64) opt.V[int64] {
			if old.OK && even("", v) {
				return opt.None[int64]()
			}
			return opt.Some(old.Value + v)
		}))
	}, running(func(_ string, values []int64) string {
		now := opt.None[int64]()
		for _, v := range values {
			if now.OK && even("", v) {
				now = opt.None[int64]()
			} else {
				now = opt.Some(now.Value + v)
			}
		}
		return shown(now)
	})},
	{"emit-on-commit", latest, func(in inputs) texts {
		return rowsOf(in.clicks.GroupByKey().Reduce("emit-on-commit", plus, ktable.Emit(window.OnCommit)))
	}, running(sums)},
}

var windowed = []operation{
	{"tumbling", latest, func(in inputs) texts { return timed(in.clicks.GroupByKey().Windowed(minute).Reduce("tumbling", plus)) }, rows(ofMinute)},
	{"tumbling-closed", anyway, func(in inputs) texts {
		return timed(in.clicks.GroupByKey().Windowed(minute).Emit(window.OnClose).Reduce("tumbling-closed", plus))
	}, closed(ofMinute, 0)},
	{"closed-to-topic", anyway, func(in inputs) texts {
		in.clicks.GroupByKey().Windowed(minute).Emit(window.OnClose).Reduce("closed-to-topic", plus).
			MapTo(topic.Of[string, string]("closed-to-topic"), func(k window.Key[string], v int64) (string, string) { return name(k.Key, k.Start), text(v) })
		return nil
	}, closed(ofMinute, 0)},
	{"hopping-closed", anyway, func(in inputs) texts {
		return timed(in.clicks.GroupByKey().Windowed(hops).Emit(window.OnClose).Aggregate("hopping-closed", total()))
	}, closed(ofHops, 0)},
	{"hopping-grace", anyway, func(in inputs) texts {
		return timed(in.clicks.GroupByKey().Windowed(hops.Grace(10*time.Second)).Emit(window.OnClose).Reduce("hopping-grace", plus))
	}, closed(ofHops, 10*second)},
	{"sliding", latest, func(in inputs) texts { return timed(in.clicks.GroupByKey().Windowed(slides).Reduce("sliding", plus)) }, rows(ofSlides)},
	{"sliding-closed", anyway, func(in inputs) texts {
		return timed(in.clicks.GroupByKey().Windowed(slides).Emit(window.OnClose).Reduce("sliding-closed", plus))
	}, closed(ofSlides, 0)},
	{"window-count", latest, func(in inputs) texts { return timed(in.clicks.GroupByKey().Windowed(minute).Count("window-count")) }, lengths(ofMinute)},
	{"window-fold", latest, func(in inputs) texts {
		return timed(in.clicks.GroupByKey().Windowed(minute).Fold("window-fold", func(old opt.V[int64], v int64) opt.V[int64] {
			return opt.Some(old.Value + v)
		}))
	}, rows(ofMinute)},
	{"window-suppressed", anyway, func(in inputs) texts {
		return timed(in.clicks.GroupByKey().Windowed(minute).Reduce("window-suppressed", plus).Suppress("until-closed", ktable.UntilWindowCloses()))
	}, closed(ofMinute, 0)},
	{"window-late", anyway, func(in inputs) texts {
		var late ints
		in.clicks.GroupByKey().Windowed(minute).Late(func(l ints) { late = l }).Count("window-late")
		return late.MapValues(text)
	}, each(func(record) []result { return nil })}, // all come in time
	{"regrouped-closed", anyway, func(in inputs) texts {
		return timed(in.clicks.GroupBy("regrouped", func(k string, _ int64) string { return k + "+" }).
			Windowed(minute.Grace(time.Hour)).Emit(window.OnClose).Reduce("regrouped-closed", plus))
	}, func(clicks, visits []record) []result {
		var list []result
		for _, r := range closed(ofMinute, hour)(clicks, visits) {
			list = append(list, result{strings.Replace(r.key, "@", "+@", 1), r.value})
		}
		return list
	}},
	{"session", latest, func(in inputs) texts {
		return visited(in.clicks.GroupByKey().Sessions(sittings).Reduce("session", plus))
	}, rows(ofSittings)},
	{"session-closed", anyway, func(in inputs) texts {
		return visited(in.clicks.GroupByKey().Sessions(sittings).Emit(window.OnClose).Aggregate("session-closed", total()))
	}, closed(ofSittings, 30*second)},
	{"session-count", latest, func(in inputs) texts {
		return visited(in.clicks.GroupByKey().Sessions(sittings).Count("session-count"))
	}, lengths(ofSittings)},
	{"session-late", anyway, func(in inputs) texts {
		var late ints
		in.clicks.GroupByKey().Sessions(sittings).Late(func(l ints) { late = l }).Count("session-late")
		return late.MapValues(text)
	}, each(func(record) []result { return nil })},
	{"threes", inOrder, func(in inputs) texts {
		return counted(in.clicks.GroupByKey().CountWindows(window.Count(3)).Reduce("threes", plus))
	}, threes},
	{"threes-aggregate", inOrder, func(in inputs) texts {
		return counted(in.clicks.GroupByKey().CountWindows(window.Count(3)).Aggregate("threes-aggregate", total()))
	}, threes},
	{"threes-fold", latest, func(in inputs) texts {
		return counted(in.clicks.GroupByKey().CountWindows(window.Count(3)).Emit(window.OnClose).Fold("threes-fold", func(old opt.V[int64], v int64) opt.V[int64] {
			return opt.Some(old.Value + v)
		}))
	}, threes},
	{
		"threes-count", inOrder, func(in inputs) texts {
			return counted(in.clicks.GroupByKey().CountWindows(window.Count(3)).Count("threes-count"))
		},
		func(clicks, visits []record) []result {
			list := threes(clicks, visits)
			for i := range list {
				list[i].value = "3"
			}
			return list
		},
	},
}

// lengths gives the number of records of all windows.
func lengths(of func(clicks []record) []span) func(clicks, visits []record) []result {
	return func(clicks, _ []record) []result {
		var list []result
		for _, w := range of(clicks) {
			list = append(list, result{name(w.key, w.first), fmt.Sprint(len(w.values))})
		}
		return list
	}
}

var joined = []operation{
	{"join", anyway, func(in inputs) texts { return in.clicks.Join("join", in.visits, near, both) }, pairs(500, false, false)},
	{"try-join", anyway, func(in inputs) texts {
		return in.clicks.TryJoin("try-join", in.visits, near, func(a, b int64) (string, error) { return both(a, b), nil })
	}, pairs(500, false, false)},
	{"left-join", anyway, func(in inputs) texts { return in.clicks.LeftJoin("left-join", in.visits, near, leftOf) }, pairs(500, true, false)},
	{"try-left-join", anyway, func(in inputs) texts {
		return in.clicks.TryLeftJoin("try-left-join", in.visits, near, func(a int64, b opt.V[int64]) (string, error) { return leftOf(a, b), nil })
	}, pairs(500, true, false)},
	{"outer-join", anyway, func(in inputs) texts { return in.clicks.OuterJoin("outer-join", in.visits, near, outerOf) }, pairs(500, true, true)},
	{"try-outer-join", anyway, func(in inputs) texts {
		return in.clicks.TryOuterJoin("try-outer-join", in.visits, near, func(a, b opt.V[int64]) (string, error) { return outerOf(a, b), nil })
	}, pairs(500, true, true)},
	{"join-table", inOrder, func(in inputs) texts {
		return in.clicks.JoinTable(in.names, func(v int64, name string) string { return name + text(v) })
	}, each(func(r record) []result {
		if !named(r.key) {
			return nil
		}
		return []result{{r.key, "name of " + r.key + text(r.value)}}
	})},
	{"left-join-table", inOrder, func(in inputs) texts {
		return in.clicks.LeftJoinTable(in.names, func(v int64, name opt.V[string]) string { return name.Value + text(v) })
	}, one(func(r record) result {
		if !named(r.key) {
			return same(r)
		}
		return result{r.key, "name of " + r.key + text(r.value)}
	})},
	{"join-global", inOrder, func(in inputs) texts {
		return in.clicks.JoinGlobal(in.colours, parity, func(v int64, colour string) string { return colour + text(v) })
	}, each(func(r record) []result {
		if r.value%2 != 0 {
			return nil
		}
		return []result{{r.key, "blue" + text(r.value)}}
	})},
	{"process-global", inOrder, func(in inputs) texts {
		return in.clicks.ProcessValues("process-global", func(pc *processor.Context[string, string], r processor.Record[string, int64]) error {
			colour, _, err := in.colours.In(pc).Get(parity(r.Key, r.Value))
			if err != nil {
				return err
			}
			return pc.Forward(processor.Record[string, string]{Value: colour + text(r.Value), Timestamp: r.Timestamp})
		}, in.colours)
	}, one(func(r record) result {
		if r.value%2 != 0 {
			return same(r)
		}
		return result{r.key, "blue" + text(r.value)}
	})},
	{"left-join-global", inOrder, func(in inputs) texts {
		return in.clicks.LeftJoinGlobal(in.colours, parity, func(v int64, colour opt.V[string]) string { return colour.Value + text(v) })
	}, one(func(r record) result {
		if r.value%2 != 0 {
			return same(r)
		}
		return result{r.key, "blue" + text(r.value)}
	})},
}

func parity(k string, v int64) string {
	if even(k, v) {
		return "even"
	}
	return "odd"
}

func both(a, b int64) string                { return text(a) + "&" + text(b) }
func leftOf(a int64, b opt.V[int64]) string { return text(a) + "&" + shown(b) }
func outerOf(a, b opt.V[int64]) string      { return shown(a) + "&" + shown(b) }
func big(_ string, v int64) bool            { return v >= 100 }
func halfOf(_ string, v int64) opt.V[int64] { return opt.V[int64]{Value: v / 2, OK: big("", v)} }
func lasts(clicks []record) map[string]int64 {
	last := map[string]int64{}
	for _, r := range clicks {
		last[r.key] = r.value
	}
	return last
}

// bigRows gives what f makes of the rows of 100 and more.
func bigRows(f func(int64) int64) func(clicks, visits []record) []result {
	return func(clicks, _ []record) []result {
		var list []result
		for k, v := range lasts(clicks) {
			if v >= 100 {
				list = append(list, result{k, text(f(v))})
			}
		}
		return list
	}
}

var tabled = []operation{
	{"to-table", inOrder, func(in inputs) texts { return rowsOf(in.clicks.ToTable("to-table")) }, one(same)},
	{"table-filter", latest, func(in inputs) texts { return rowsOf(in.clicks.ToTable("table-filter").Filter(big)) }, bigRows(func(v int64) int64 { return v })},
	{"table-map-rows", latest, func(in inputs) texts { return rowsOf(in.clicks.ToTable("table-map-rows").MapRows(halfOf)) }, bigRows(func(v int64) int64 { return v / 2 })},
	{"table-calmed", latest, func(in inputs) texts {
		return rowsOf(in.clicks.ToTable("table-calmed").Suppress("calm", ktable.UntilTimeLimit(time.Minute)))
	}, func(clicks, _ []record) []result {
		var list []result
		for k, v := range lasts(clicks) {
			if strings.HasPrefix(k, "end-") {
				continue // held back still
			}
			list = append(list, result{k, text(v)})
		}
		return list
	}},
	{"table-map-values", inOrder, func(in inputs) texts {
		return rowsOf(in.clicks.ToTable("table-map-values").MapValues(func(v int64) int64 { return v + 1 }, ktable.Store("mapped")))
	}, one(func(r record) result { return result{r.key, text(r.value + 1)} })},
}

// topology adds all operations to one application. Each writes to a topic of its name.
func topology(seen *effects) *processor.Topology {
	t := processor.NewTopology("operators")
	in := inputs{
		t:       t,
		clicks:  kstream.From(t, topic.Of[string, int64]("clicks")).OnError(processor.DeadLetter("bad-clicks")),
		visits:  kstream.From(t, topic.Of[string, int64]("visits")),
		names:   ktable.From(t, "names", topic.Of[string, string]("names")),
		colours: ktable.Global(t, "colours", topic.Of[string, string]("colours")),
		seen:    seen,
	}
	ktable.GlobalWith(t, "offers", topic.Of[string, string]("offers"), ktable.AllowRetention()) // starts on a topic with a retention
	for _, o := range operations() {
		if out := o.add(in); out != nil {
			out.To(topic.Of[string, string](o.name))
		}
	}
	in.clicks.ToChosen(func(r processor.Record[string, int64]) string { return "chosen-" + parity(r.Key, r.Value) })
	in.clicks.GroupByKey().Count("straight").To(topic.Of[string, int64]("straight"))
	kstream.FromAll(t, []topic.Topic[string, string]{topic.Of[string, string]("east"), topic.Of[string, string]("west")}).
		To(topic.Of[string, string]("both-sides"), kstream.PartitionBy(func(string, string, int32) int32 { return 1 }))
	kstream.FromPattern(t, topic.Matching[string, string]("region-.*")).To(topic.Of[string, string]("regions"))
	return t
}

func operations() []operation {
	return slices.Concat(stateless, grouped, windowed, emissionOperations(), joined, tabled, tableOperations(), cogroupOperations(), detected, stepOperations(), concurrentOperations())
}
