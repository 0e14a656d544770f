// SPDX-License-Identifier: Apache-2.0

package cep

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/dsl/timers"
	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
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
	return only(detect(s, name, all, options), false, of)
}

// DetectAllExpired is like [DetectExpired], for several patterns.
func DetectAllExpired[K, V, R, X any](s *kstream.Grouped[K, V], name string, all Patterns[V], of func(Match[V]) R, expired func(Match[V]) X, options ...OptionFor[V]) (*kstream.KStream[K, R], *kstream.KStream[K, X]) {
	found := detect(s, name, all, append(options, withExpired))
	return only(found, false, of), only(found, true, expired)
}

// A found is the output of a detection: a match, or a partial match that timed out.
type found[V any] struct {
	match   Match[V]
	expired bool
}

// TracedValue implements [plan.Wrapper].
func (f *found[V]) TracedValue() any {
	shown := tracedMatch{Pattern: f.match.names.pattern, TimedOut: f.expired}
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

// detect adds the operator that finds matches.
func detect[K, V any](s *kstream.Grouped[K, V], name string, all Patterns[V], options []OptionFor[V]) *kstream.KStream[K, found[V]] {
	in := *(*flow.Handle)(s).Stream()
	what := fmt.Sprintf("pattern %q", name)
	o := settingsOf(options)
	machines, begin, err := compileAll(all, &o)
	if err != nil {
		plan.GraphOf(in.T).Fail(plan.Site(), "%w", err)
		machines, begin = nil, 0
	}
	var aside func(flow.Stream)
	if o.late != nil {
		if use, ok := o.late.(func(*kstream.KStream[K, V])); ok {
			aside = func(s flow.Stream) { use((*kstream.KStream[K, V])(flow.NewHandle(&s))) }
		} else {
			plan.GraphOf(in.T).Fail(plan.Site(), "%s: Late has a stream of other types than the input", what)
		}
	}
	keys, values := flow.KeySerde[K](in, what), flow.ValueSerde[V](in, what)
	rows := rowValues(values, machines, name, o.drop)
	def := plan.GraphOf(in.T).AddStore(&plan.Store{
		Name: name, Site: plan.Site(), Rows: plan.Rows{Format: plan.PatternRows, Suffix: keys.Suffix},
		Rules: plan.Rules{Stamps: stamps(machines), DropsOthers: o.drop},
		Open: func(base statestore.BackingStore, opt statestore.Options) statestore.Core {
			return statestore.CoreOf(statestore.OpenKeyValue(name, rowKeys(keys), rows, base, opt))
		},
		Prefetchers: plan.NoPrefetchers, Shown: showRows(serdeconv.Text(keys), values, rows, machines),
	})
	nullValue, asItCame := flow.NullValue[V](in), values
	if in.Values.Valid() {
		asItCame = serdeconv.Restore[V](in.Values)
	}
	out := in.ThenWithLate("detect", name, "late", in.With(statestore.TypeOf[found[V]]()), aside, func(env plan.Env, n *plan.Node, next, late flow.Entry) flow.Entry {
		d := &detection[K, V]{
			here: flow.PlaceOf(env, n), env: env, node: n, nullKey: keys.IsNull, nullValue: nullValue, settings: o, cache: &testCache[V]{}, present: newKeyFilter(keys), origins: origins{env: env, hashes: map[string]origin{}},
			store: statestore.Typed[*statestore.KeyValueStore[rowKey[K], *row[V]]](env.Store(name)), next: flow.Send[K, found[V]](flow.Guard(env, n, next)), late: flow.Send[K, V](late), ends: env.Ends(n),
		}
		for i, m := range machines {
			matcher := newMatcher(m, d.cache)
			matcher.limit, matcher.draining = cmp.Or(o.limit, defaultLimit), i >= begin
			d.matchers = append(d.matchers, matcher)
			if !matcher.draining {
				d.starts.add(matcher)
			}
		}
		core := statestore.KeyValueCoreOf(env.Store(name))
		core.ExpectChurn()
		d.early, d.letter = newEarlyEvents(d.store, core.PrefetcherOf(nil, nil), keys), letterOf(&d.waited, keys, asItCame)
		scanTimers := timers.InvertedScan(d.store, timerKey[K], func(k rowKey[K]) (int64, K) { return k.at, k.key })
		d.timers = timers.NewKeyQueue(scanTimers, d.saveTimer, keys.Append, core.PrefetcherOf([]byte{keyRow}, nil))
		env.AtCommit(n, d.timers.Save)
		d.loadPresent()
		d.clock = env.Clock(n, d.advance)
		d.clock.Due = d.wakeAt(min(d.early.queue.Next(), d.timers.Next()))
		if o.lenient {
			env.AtPause(n, func() bool { return d.early.queue.Next() != timers.Never }, d.takeWaiting)
		}
		d.chunks = d.clock.Portions(d.crowded)
		env.InPortions(n, &d.chunks)
		return flow.Take(d.here, d.process)
	}, def)
	out.Keys, out.Node.Use.TakesHeaders = serdeconv.Erase(keys), o.lateness > 0
	for _, m := range machines {
		out.Node.DelayMs = max(out.Node.DelayMs, o.lateness+m.within+1) // a match may wait for a preferred one
	}
	if !slices.ContainsFunc(machines, func(m *machine[V]) bool { return m.within == 0 }) {
		def.ReachMs = out.Node.DelayMs
	}
	return (*kstream.KStream[K, found[V]])(flow.NewHandle(&out))
}

// compileAll compiles the patterns in name order, followed by the old patterns given to [Drain]. Only the first n
// machines start new matches: the rest belong to the old patterns.
func compileAll[T any](all Patterns[T], o *settings) (machines []*machine[T], n int, err error) {
	var errs []error
	add := func(name string, p Pattern[T]) {
		m, err := compile(name, p)
		if err == nil && p.within <= 0 && !p.unbounded && o.limit == 0 {
			err = errors.New("partial matches could wait forever: give the pattern Within or Unbounded, or pass the option cep.Limit")
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("pattern %q: %w", name, err))
		}
		machines = append(machines, m)
	}
	if len(all) == 0 {
		return nil, 0, errors.New("there is no pattern to detect")
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		add(name, all[name])
	}
	for _, was := range o.drains {
		if p, ok := was.pattern.(Pattern[T]); ok {
			add(was.name, p)
		} else {
			errs = append(errs, fmt.Errorf("Drain: pattern %q has another event type than the stream", was.name))
		}
	}
	return machines, len(all), errors.Join(errs...)
}

// A detection is a Detect operator in one task.
type detection[K, V any] struct {
	here      flow.Place
	env       plan.Env
	node      *plan.Node
	nullKey   func(K) bool // nil if K has no null
	nullValue func(V) bool // nil if V has no null
	ends      bool         // a failure stops processing, so no row needs to be rolled back
	settings
	cache    *testCache[V]
	starts   starts[V]
	matchers []*matcher[V] // one per pattern
	store    *statestore.KeyValueStore[rowKey[K], *row[V]]
	present  *keyFilter[K] // the keys that have a row
	next     flow.Next[K, found[V]]
	late     flow.Next[K, V]

	origins origins
	early   *earlyEvents[K, V]
	waited  processor.Record[K, V] // the buffered event that is being matched
	letter  func() plan.Raw        // encodes the buffered event above as a dead letter
	timers  *timers.Queue[K]       // one per key
	clock   *plan.Clock
	free    freeList[*row[V]]
	others  []partials[V] // a spare slice for row.others
	results []result[V]

	chunks plan.Portions
}

func (d *detection[K, V]) process(r processor.Record[K, V]) error {
	d.here.Enter()
	if d.nullKey != nil && d.nullKey(r.Key) {
		d.env.Drop(d.node, "null key")
		return nil
	}
	if d.nullValue != nil && d.nullValue(r.Value) {
		d.env.Drop(d.node, "null value")
		return nil
	}
	behind := max(d.clock.Now, d.clock.With(r.Timestamp)) - d.lateness - r.Timestamp
	waits := d.lateness > 0 && behind <= 0
	switch {
	case waits:
		if err := d.early.add(&r, d.origins.next()); err != nil {
			return err
		}
		d.clock.Before(d.wakeAt(r.Timestamp))
		d.here.Explain(plan.Deferred, "it waits for earlier events until the watermark has passed its time plus the Lateness")
	case d.lateness > 0 && !d.lenient:
		return d.tooLate(r, behind)
	}
	if err := d.clock.Ring(r.Timestamp); err != nil || waits {
		return err
	}
	return d.take(&r, d.origins.next())
}

// tooLate sends a late record to the side output, or drops it. The last argument is its lateness in ms.
func (d *detection[K, V]) tooLate(r processor.Record[K, V], by int64) error {
	if d.late != nil {
		return d.late(r)
	}
	d.env.DropLate(d.node, by)
	return nil
}

// take matches the next event of a key.
func (d *detection[K, V]) take(r *processor.Record[K, V], at origin) error {
	d.cache.at(r.Value)
	has, err := d.present.has(r.Key)
	if err != nil || !has && !d.starts.met(d.cache) {
		return err
	}
	cell := d.store.Cell
	if !has {
		cell = d.store.NewCell
	}
	c, err := cell(rowKey[K]{kind: keyRow, key: r.Key})
	if err != nil || has && !c.OK && !d.starts.met(d.cache) {
		return err
	}
	if c.OK && r.Timestamp <= c.Value.last {
		switch {
		case at.isUpTo(c.Value.origin):
			return nil // the event is reprocessed after a crash, and the state already contains it
		case r.Timestamp < c.Value.last:
			return d.tooLate(*r, c.Value.last-r.Timestamp)
		}
	}
	if err = d.update(r.Key, c, r.Timestamp, &at); errors.Is(err, ErrTooManyMatches) {
		_, err = d.env.Failed(d.node, plan.Processing, 0, err)
		return err
	} else if err != nil {
		return err
	}
	return d.send(r.Key, r.Headers)
}

// update advances the partial matches of a key to the given time. If the last argument is not nil, update also matches
// the current event, and that argument is the event's [origin].
func (d *detection[K, V]) update(key K, c *statestore.Cell[*row[V]], now int64, event *origin) error {
	r, own := d.rowToChange(c)
	others, due := r.others, r.timer != 0 && r.timer <= now
	r.others, d.results = d.others[:0], d.results[:0]
	soonest, waiting := timers.Never, others
	for i, s := range d.matchers {
		was := &partials[V]{pattern: int32(i)}
		switch {
		case i == 0 && !r.isNothing():
			was = &r.partials
		case len(waiting) > 0 && waiting[0].pattern == int32(i):
			was, waiting = &waiting[0], waiting[1:]
		case event == nil || !s.begins():
			continue
		}
		expiry, err := d.advancePattern(s, was, own, now, due, event != nil)
		if err != nil {
			return err
		}
		soonest = min(soonest, expiry)
		nothing := s.isNothing()
		if nothing {
			s.recycle(s.partials)
			s.partials = partials[V]{}
		}
		if i == 0 {
			r.partials = s.partials
		} else if !nothing {
			r.others = append(r.others, s.partials)
		}
	}
	clear(others)
	d.others = others
	if event != nil {
		r.last, r.origin = now, *event
	} else {
		r.timer = 0
	}
	return d.put(key, c, r, soonest, now)
}

// rowToChange returns the row of a cell for modification. It returns a shallow copy if other code may hold the row, or
// if a failure must leave the row unchanged. The second result is false for a copy, which shares memory with the
// original.
func (d *detection[K, V]) rowToChange(c *statestore.Cell[*row[V]]) (r *row[V], own bool) {
	if c.OK && !c.Lent() && d.ends {
		return c.Value, true
	}
	if r = d.free.take(); r == nil {
		r = &row[V]{}
	}
	if c.OK {
		others := append(r.others[:0], c.Value.others...)
		*r = *c.Value
		r.others = others
	}
	return r, false
}

// advancePattern advances the partial matches of one pattern to the given time, and leaves the result in s. The two
// last arguments say whether some may have timed out, and whether to match the current event. With an event, it returns
// the earliest timeout of the new partial matches. Without one, it returns the earliest timeout of all.
func (d *detection[K, V]) advancePattern(s *matcher[V], was *partials[V], own bool, now int64, due, event bool) (expiry int64, err error) {
	if !event || due && s.expires(was, now) {
		if err := s.expire(was, now); err != nil {
			return 0, err
		}
		d.done(s, was, own)
		if !event {
			return s.expiry(now), nil
		}
		left := s.partials
		was, own = &left, true
	}
	if err := s.take(was, now); err != nil {
		return 0, err
	}
	if s.dropped > 0 && d.limit == 0 {
		return 0, fmt.Errorf("pattern %q, event at %d ms: %w", s.names.pattern, now, ErrTooManyMatches)
	}
	d.done(s, was, own)
	return s.soonest, nil
}

// done collects the results of a matcher's last call. If the last argument is true, nothing else refers to the input of
// that call, so done recycles it.
func (d *detection[K, V]) done(s *matcher[V], was *partials[V], own bool) {
	d.results = append(d.results, s.results...)
	if s.dropped > 0 {
		d.env.DropMany(d.node, "partial match over the limit", s.dropped)
	}
	if own {
		s.recycle(*was)
	}
}

// put stores the row of a key in its cell, with a timer no later than the first timeout of its partial matches.
func (d *detection[K, V]) put(key K, c *statestore.Cell[*row[V]], r *row[V], soonest, now int64) error {
	if r.isNothing() && len(r.others) == 0 {
		*r = row[V]{others: r.others}
		d.free.give(r)
		if !c.OK {
			return nil
		}
		d.store.Unset(c, now)
		return d.present.remove(key)
	}
	if !c.OK {
		if err := d.present.add(key); err != nil {
			return err
		}
	}
	early := soonest != timers.Never && (r.timer == 0 || soonest < r.timer)
	if early {
		r.timer = soonest
	}
	d.store.Set(c, r, now)
	if early {
		d.timers.Add(soonest, 0, key)
		d.clock.Before(d.wakeAt(soonest))
	}
	return nil
}

// send emits the results.
func (d *detection[K, V]) send(key K, headers []processor.Header) error {
	for _, r := range d.results {
		if r.expired && !d.expired {
			continue
		}
		f := found[V]{Match[V]{r.names, r.node}, r.expired}
		if err := d.next(processor.Record[K, found[V]]{Key: key, Value: f, Timestamp: r.time, Headers: headers}); err != nil {
			return err
		}
	}
	return nil
}
