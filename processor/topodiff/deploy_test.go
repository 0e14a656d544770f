// SPDX-License-Identifier: Apache-2.0

package topodiff_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/topodiff"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// tally is a count as text: each record adds its value.
func tally(sum, v string) string { return sum + v }

func tallied(store string, from ...topic.Topic[string, string]) program {
	return func(t *processor.Topology) { kstream.FromAll(t, from).GroupByKey().Reduce(store, tally).To(out) }
}

func byValue(name string, options ...kstream.RepartitionOption) program {
	return func(t *processor.Topology) {
		kstream.From(t, in).SelectKey(func(_, v string) string { return v }).Repartition(name, options...).GroupByKey().Reduce("s", tally).To(out)
	}
}

func windowed(size, retention time.Duration) program {
	return func(t *processor.Topology) {
		kstream.From(t, in).GroupByKey().Windowed(window.Tumbling(size)).Reduce("s", tally, ktable.Retention(retention)).
			To(topic.Windowed[string, string]("out", size))
	}
}

func inWindows(spec window.TimeSpec, options ...ktable.OptionFor[string]) program {
	return func(t *processor.Topology) {
		kstream.From(t, in).GroupByKey().Windowed(spec).Reduce("s", tally, options...).To(shown[window.Key[string], string](""))
	}
}

func joined(spec window.JoinSpec) program {
	return func(t *processor.Topology) {
		kstream.From(t, in).Join("j", kstream.From(t, other), spec, func(l, r string) string { return l + r }).To(out)
	}
}

// unusual is a retention that the start does not find among the usual ones.
const unusual = 150500 * time.Millisecond

// shown writes values to the topic out as text.
func shown[K, V any](label string) topic.Topic[K, V] {
	return topic.Of[K, V]("out").Keys(printed[K]("")).Values(printed[V](label))
}

func printed[T any](label string) serde.Serde[T] {
	return serde.Serde[T]{
		Name:   "string",
		Append: func(dst []byte, v T) ([]byte, error) { return fmt.Append(dst, label, v), nil },
		Decode: func([]byte) (v T, _ error) { return v, nil },
	}
}

func folded[T any](from topic.Topic[string, string], add func(*T), options ...ktable.OptionFor[T]) program {
	return func(t *processor.Topology) {
		kstream.From(t, from).GroupByKey().Fold("s", func(sum opt.V[T], _ string) opt.V[T] {
			add(&sum.Value)
			return opt.Some(sum.Value)
		}, options...).To(shown[string, T](""))
	}
}

// The versions of a type have one name, as they have in versions of a program.

func first() program {
	type total struct{ N int64 }
	return folded(in, func(t *total) { t.N++ })
}

func withField() program {
	type total struct{ N, M int64 }
	return folded(in, func(t *total) { t.N++; t.M++ })
}

func withTag() program {
	type total struct {
		N int64 `msgpack:"count"`
	}
	return folded(in, func(t *total) { t.N++ })
}

func renamed(from topic.Topic[string, string]) program {
	type sum struct{ N int64 }
	return folded(from, func(t *sum) { t.N++ })
}

func inCents() program {
	type totalV1 struct{ N int64 }
	type total struct{ N int64 }
	return folded(in, func(t *total) { t.N += 100 }, ktable.Values(serde.Upgrade(func(old totalV1) total { return total{100 * old.N} })))
}

// In each pair the old program gets "x" and "x" from the topic in, and "o" from other. The new one gets "y" and "p".
var pairs = []struct {
	name       string
	old, now   program
	waiting    string // a repartition topic in which "w" is left
	says       string
	loses      bool
	sideBySide bool
	results    string // of the new program; "": it fails
}{
	{name: "a step without state is added", old: tallied("s", in), now: func(t *processor.Topology) {
		kstream.From(t, in).MapValues(strings.ToUpper).GroupByKey().Reduce("s", tally).To(out)
	}, says: "kept         store s", sideBySide: true, results: "xxY"},
	{name: "sub-topologies are renumbered by a new input", old: tallied("s", in), now: func(t *processor.Topology) {
		tallied("t", other)(t)
		tallied("s", in)(t)
	}, says: "it is read from its beginning", sideBySide: true, results: "o op xxy"},
	{name: "a store is added to an old input", old: tallied("s", in), now: func(t *processor.Topology) {
		tallied("t", in)(t)
		tallied("s", in)(t)
	}, says: "misses the records of in that were already consumed", results: "xxy y"},
	{name: "steps move into a named topology", old: byValue("v"), now: func(t *processor.Topology) {
		byValue("v")(t.AddTopology("part-1"))
	}, sideBySide: true, results: "y"},
	{name: "a store is renamed", old: tallied("s", in), now: tallied("t", in), says: "restore its old name", loses: true, results: "y"},
	{name: "inputs change places", old: tallied("s", in, other), now: tallied("s", other, in), says: "rebuilt      store s", results: "xxoy xxoyp"},
	{name: "a store is fed by another topic", old: tallied("s", in), now: tallied("s", other), says: "fed by in and is fed by other", results: "xxo xxop"},
	{name: "a store is fed by another key", old: tallied("s", in), now: byValue("v"), says: "not found under other keys", loses: true, results: "y"},
	{name: "records wait in a topic that stays", old: byValue("v"), now: byValue("v"), waiting: "app-v-repartition", sideBySide: true, results: "xxw y"},
	{name: "records wait in a topic that goes", old: byValue("v"), now: byValue("u"), waiting: "app-v-repartition", says: "never processed", loses: true, results: "y"},
	{name: "records wait for an upgrade", old: byValue("v"), now: func(t *processor.Topology) {
		kstream.From(t, in.Values(serde.Upgrade(strings.ToUpper))).GroupBy("v", func(_, v string) string { return v }).Reduce("s", tally).
			To(out.Values(serde.Upgrade(strings.ToUpper)))
	}, waiting: "app-v-repartition", says: "upgraded     repartition", results: "XXW y"},
	{name: "partitions change", old: byValue("v", kstream.Partitions(1)), now: byValue("v", kstream.Partitions(2)), says: "keep kstream.Partitions", loses: true},
	{name: "a field is added", old: first(), now: withField(), says: "field M of msgpack(topodiff_test.total) is new", results: "{3 1}"},
	{name: "a field is renamed", old: first(), now: withTag(), says: "field N of msgpack(topodiff_test.total) is dropped", loses: true},
	{name: "a field is dropped", old: withField(), now: first(), says: "field M of msgpack(topodiff_test.total) is dropped", loses: true},
	{name: "a type is renamed", old: first(), now: renamed(in), says: "RebuildStore", loses: true},
	{name: "the type and the input change", old: first(), now: tallied("s", other), says: "serde.Upgrade", loses: true},
	{name: "a type is upgraded", old: first(), now: inCents(), says: "upgraded     store s", results: "{300}"},
	{name: "an upgrade is rolled back", old: inCents(), now: first(), says: "an upgrade that the new version lacks", loses: true},
	{name: "the kind of a store changes", old: tallied("s", in), now: windowed(time.Minute, time.Hour), says: "is a window store now", loses: true},
	{name: "windows get longer", old: windowed(time.Minute, time.Hour), now: windowed(time.Hour, time.Hour), says: "its windows change", loses: true},
	{name: "the retention gets longer", old: windowed(time.Minute, time.Hour), now: windowed(time.Minute, 48*time.Hour), says: "rebuilt      store s", results: "xxy"},
	{name: "the retention gets shorter", old: windowed(time.Minute, time.Hour), now: windowed(time.Minute, time.Minute), says: "older rows are deleted", loses: true, results: "xxy"},
	{
		name: "short windows get the default grace", old: inWindows(window.Tumbling(time.Minute).Grace(0)), now: inWindows(window.Tumbling(time.Minute)),
		says: "from 0s to 2s", results: "xxy",
	},
	{
		name: "long windows get the default grace", old: inWindows(window.Tumbling(unusual).Grace(0)), now: inWindows(window.Tumbling(unusual)),
		says: "from 0s to 2s", results: "xxy",
	},
	{
		name: "a retention has no room for the default grace", old: inWindows(window.Tumbling(time.Hour).Grace(0), ktable.Retention(time.Hour)),
		now: inWindows(window.Tumbling(time.Hour), ktable.Retention(time.Hour)), says: "from 0s to 2s", results: "xxy",
	},
	{
		name: "a join gets the default grace", old: joined(window.Within(time.Hour).Grace(0)), now: joined(window.Within(time.Hour)),
		says: "from 0s to 2s", results: "xp xp yo yp",
	},
	{name: "a new input needs offsets", old: tallied("s", in), now: func(t *processor.Topology) {
		tallied("s", in)(t)
		kstream.From(t, other, kstream.CommittedOnly()).To(out)
	}, says: "millrace offsets reset", loses: true},
}

// described returns a description that has been through a file.
func described(p program) *processor.Description {
	return must(topodiff.Read(strings.NewReader(must(p.topology().Describe()).JSON())))
}

func TestWhatIsAnnouncedHappens(t *testing.T) {
	for _, p := range pairs {
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			report := topodiff.Compare(described(p.old), described(p.now))
			t.Logf("announced:\n%v", report)
			if !strings.Contains(report.String(), p.says) || report.Loses != p.loses || report.SideBySide != p.sideBySide {
				t.Errorf("want %q, a loss: %v, side by side: %v", p.says, p.loses, p.sideBySide)
			}
			s := newSite(t)
			s.cfg.Guarantee = processor.AtLeastOnce // the marker of a transaction would count as restored
			s.send("in", "k x 1", "k x 2")
			s.send("other", "k o 3")
			must(s.run(p.old))
			s.news("out")
			if p.waiting != "" {
				s.send(p.waiting, "x w 3")
			}
			s.send("in", "k y 4")
			s.send("other", "k p 5")
			before := traces{s.ends(), s.committed()}
			restored, err := s.run(p.now)
			refused := slices.ContainsFunc(report.Items, func(it topodiff.Item) bool { return it.Fate == topodiff.Refused })
			if refused != (err != nil) || refused != (p.results == "") {
				t.Fatalf("the new program ended with %v", err)
			}
			if refused {
				must(s.run(p.old)) // nothing is harmed
				return
			}
			if got := strings.Join(s.news("out"), " "); got != p.results {
				t.Errorf("results are %q, want %q", got, p.results)
			}
			for _, it := range report.Items {
				if got := s.fate(it, before, restored); got != it.Fate && (it.Kind != "repartition" || it.Fate != topodiff.Upgraded) { // the results show that
					t.Errorf("%s %s is %s", it.Kind, it.Name, got)
				}
			}
		})
	}
}

// traces are what programs have written and read, by topic.
type traces struct{ ends, committed map[string]int64 }

// fate finds out from the broker what has happened to an item.
func (s *site) fate(it topodiff.Item, before traces, restored int64) topodiff.Fate {
	was, is := before.committed[it.Name], s.committed()[it.Name]
	if name := map[string]string{"store": it.Changelog, "output": it.Name}[it.Kind]; name != "" {
		was, is = before.ends[name], s.ends(name)[name]
	}
	switch {
	case is == was:
		return topodiff.LeftBehind
	case was == 0:
		return topodiff.New
	case it.Kind != "store":
		return topodiff.Kept
	case restored > 0:
		return topodiff.Rebuilt
	case slices.ContainsFunc(s.news(it.Changelog), func(v string) bool { return strings.HasPrefix(v, "\xc1") }):
		return topodiff.Upgraded
	}
	return topodiff.Kept
}

func TestRulesAndFieldsAreCompared(t *testing.T) {
	with := func(rules processor.StoreRules, n string) *processor.Description {
		d := described(first())
		d.SubTopologies[0].Stores[0].Rules, d.Encodings[0].Versions[0][".N"] = rules, n
		return d
	}
	elsewhere := processor.NewTopology("other-app")
	first()(elsewhere)
	type rules = processor.StoreRules
	for _, tt := range []struct {
		old, now *processor.Description
		says     string
	}{
		{with(rules{}, "int64"), with(rules{}, "int32"), "LOSS: field N of msgpack(topodiff_test.total) changes from int64 to int32"},
		{with(rules{}, "uint8"), with(rules{}, "int64"), "note: field N of msgpack(topodiff_test.total) widens"},
		{with(rules{Stamps: "pattern a"}, ""), with(rules{Stamps: "pattern b"}, ""), "refused"},
		{with(rules{Stamps: "pattern a"}, ""), with(rules{Stamps: "pattern b;pattern a"}, ""), "store s\nkept"},
		{with(rules{Stamps: "pattern a"}, ""), with(rules{DropsOthers: true}, ""), "LOSS: the partial matches"},
		{with(rules{OnClose: true}, ""), with(rules{}, ""), "LOSS: results that are waiting"},
		{with(rules{}, ""), with(rules{GraceMs: 1000}, ""), "note: its grace period changes from 0s to 1s"},
		{described(first()), must(elsewhere.Describe()), "LOSS: its offsets belong to the application id"},
	} {
		if got := topodiff.Compare(tt.old, tt.now).String(); !strings.Contains(got, tt.says) {
			t.Errorf("the report lacks %q:\n%s", tt.says, got)
		}
	}
}

func FuzzCompare(f *testing.F) {
	for _, p := range pairs {
		f.Add(described(p.old).JSON(), described(p.now).JSON())
	}
	f.Fuzz(func(t *testing.T, a, b string) {
		old, errOld := topodiff.Read(strings.NewReader(a))
		now, errNow := topodiff.Read(strings.NewReader(b))
		if errOld == nil && errNow == nil && strings.Contains(topodiff.Compare(old, now).String(), "\x1b") {
			t.Error("the report has an escape character")
		}
	})
}
