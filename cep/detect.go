// SPDX-License-Identifier: Apache-2.0

package cep

import (
	"fmt"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/kstream"
)

// Detect finds the matches of a pattern among the records of each key. It passes each match to the given function, and
// emits the result. Partial matches are kept in a store with the given name.
//
//	alerts := cep.Detect(payments.GroupByKey(), "fraud", pattern, toAlert)
//
// The events of a key are matched in event-time order. Each event first waits for 2 s of event time, in case earlier
// events arrive out of order: see [Lateness]. A result has the timestamp of the match's last event. If the pattern ends
// with a negation, it has the time at which the absence became certain.
func Detect[K, V, R any](s *kstream.Grouped[K, V], name string, p Pattern[V], of func(Match[V]) R, options ...OptionFor[V]) *kstream.KStream[K, R] {
	return DetectAll(s, name, Patterns[V]{name: p}, of, options...)
}

// DetectExpired is like [Detect], and also returns the stream of the partial matches that timed out.
func DetectExpired[K, V, R, X any](s *kstream.Grouped[K, V], name string, p Pattern[V], of func(Match[V]) R, expired func(Match[V]) X, options ...OptionFor[V]) (*kstream.KStream[K, R], *kstream.KStream[K, X]) {
	return DetectAllExpired(s, name, Patterns[V]{name: p}, of, expired, options...)
}

// Patterns holds several patterns by name.
type Patterns[T any] map[string]Pattern[T]

// DetectAll is like [Detect], for several patterns. [Match.Pattern] reports which one matched. A condition that the
// patterns share through one [Conditions] is evaluated once per event.
func DetectAll[K, V, R any](s *kstream.Grouped[K, V], name string, all Patterns[V], of func(Match[V]) R, options ...OptionFor[V]) *kstream.KStream[K, R] {
	return only(detectAll(s, name, all, settingsOf(options)), false, of)
}

// DetectAllExpired is like [DetectExpired], for several patterns.
func DetectAllExpired[K, V, R, X any](s *kstream.Grouped[K, V], name string, all Patterns[V], of func(Match[V]) R, expired func(Match[V]) X, options ...OptionFor[V]) (*kstream.KStream[K, R], *kstream.KStream[K, X]) {
	found := detectAll(s, name, all, settingsOf(append(options, withExpired)))
	return only(found, false, of), only(found, true, expired)
}

// A found is the output of a detection: a match, or a partial match that timed out.
type found[V any] struct {
	match   Match[V]
	expired bool
}

// TracedValue implements [plan.Wrapper].
func (f *found[V]) TracedValue() any {
	shown := tracedMatch{Pattern: f.match.Pattern(), Version: f.match.Version(), TimedOut: f.expired}
	for n := f.match.last; n != nil; n = n.before {
		shown.Events = append(shown.Events, tracedEvent{f.match.names.stages[n.stage], n.time, &n.event})
	}
	return shown.inOrder()
}

// only selects the matches or, if expired is true, the timed-out partial matches. It maps them with the given function.
func only[K, V, R any](all *kstream.KStream[K, found[V]], expired bool, of func(Match[V]) R) *kstream.KStream[K, R] {
	return all.FlatMapValues(func(f found[V]) []R {
		if f.expired != expired {
			return nil
		}
		return []R{of(f.match)}
	})
}

func detectAll[K, V any](s *kstream.Grouped[K, V], name string, all Patterns[V], o settings) *kstream.KStream[K, found[V]] {
	return detect[K](*(*flow.Handle)(s).Stream(), name, fixedPatterns(all, &o), o)
}

// detect adds the operator that finds matches.
func detect[K, V any](in flow.Stream, name string, patterns *patternSource[V], o settings) *kstream.KStream[K, found[V]] {
	graph, what := plan.GraphOf(in.T), fmt.Sprintf("pattern %q", name)
	if patterns.err != nil {
		graph.Fail(plan.Site(), "%w", patterns.err)
	}
	var aside func(flow.Stream)
	if use, ok := o.late.(func(*kstream.KStream[K, V])); ok {
		aside = func(s flow.Stream) { use((*kstream.KStream[K, V])(flow.NewHandle(&s))) }
	} else if o.late != nil {
		graph.Fail(plan.Site(), "%s: Late has a stream of other types than the input", what)
	}
	keys, values := flow.KeySerde[K](in, what), flow.ValueSerde[V](in, what)
	rows := rowValues(values, patterns, name)
	store := graph.AddStore(&plan.Store{
		Name: name, Site: plan.Site(), Rows: plan.Rows{Format: plan.PatternRows, Suffix: keys.Suffix},
		Rules: plan.Rules{Stamps: patterns.stamps(), DropsOthers: o.drop},
		Open: func(base statestore.BackingStore, opt statestore.Options) statestore.Core {
			return statestore.CoreOf(statestore.OpenKeyValue(name, rowKeys(keys), rows, base, opt))
		},
		Prefetchers: plan.NoPrefetchers, Shown: showRows(serdeconv.Text(keys), values, rows),
	})
	def := &definition[K, V]{settings: o, patterns: patterns, keys: keys, values: values, asItCame: values, nullValue: flow.NullValue[V](in)}
	if in.Values.Valid() {
		def.asItCame = serdeconv.Restore[V](in.Values)
	}
	out := in.ThenWithLate("detect", name, "late", in.With(statestore.TypeOf[found[V]]()), aside, def.start, store)
	out.Keys, out.Node.Use.TakesHeaders = serdeconv.Erase(keys), o.lateness > 0
	out.Node.DelayMs = o.lateness + patterns.longest + 1 // a match may wait for a preferred one
	if patterns.book != nil {
		out.Node.GlobalRows = []*plan.Store{patterns.book}
	}
	if patterns.bounded {
		store.ReachMs = out.Node.DelayMs
	}
	return (*kstream.KStream[K, found[V]])(flow.NewHandle(&out))
}
