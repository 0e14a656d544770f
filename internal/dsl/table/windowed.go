// SPDX-License-Identifier: Apache-2.0

package table

import (
	"fmt"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/dsl/windowspec"
	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/window"
)

// AggregateTime adds an aggregation of a grouped stream over time windows, with a store of that name. late, if not nil,
// receives the stream of the records that are too late for all their windows.
//
// As in KStreamWindowAggregate of Kafka Streams, a window accepts records until the operator's watermark reaches its
// end plus grace. As in KStreamSlidingWindowAggregate, a sliding window accepts them until the watermark has passed
// that time.
func AggregateTime[K, A any](in flow.Stream, op, name string, spec windowspec.Time, late func(flow.Stream), updater Updater, options *Options) *Table {
	o := *options
	what := fmt.Sprintf("store %q", name)
	untypedKeys := in.KeySerde(what)
	updater, results := updater.prepare(in, o, what)
	keys := serdeconv.Restore[K](untypedKeys)
	values := serdeconv.Restore[A](results)
	def, life := windowStore(in.T, name, keys, values, spec, updater, o)
	stores := []*plan.Store{def}
	if spec.IsSliding() {
		stores = append(stores, addHiddenRows(plan.GraphOf(in.T), name, keys, spec))
	}
	w := &timeWindows[K, A]{
		in: in, name: name, spec: spec, emit: o.Emit, updater: updater, keys: keys, results: values,
		need: &oldValueNeed{}, pending: pendingUpdatesFor(o.Emit),
	}
	out := in.ThenWithLate(op, name, opLate, flow.TypesOf[window.Key[K], A](), late, w.build, stores...)
	out.Keys = serdeconv.Erase(window.Keys(keys, window.TimeSpec(spec)))
	if late == nil {
		out.Node.Use = updater.use(untypedKeys, o.Emit)
	}
	out.Node.UsesWatermark, out.Node.Untimely = true, o.Emit == window.OnCommit
	allowShortcuts(out.Node, spec, updater, results, o, late != nil)
	closes := timeCloseRule[K](spec, def, life)
	if def.ReachMs = closes.length + spec.GraceMs(); o.Emit == window.OnClose {
		out.Node.DelayMs = def.ReachMs
	}
	return w.pending.watch(&Table{
		changes: out, values: results, old: w.need, rows: w.rows, stores: []*plan.Store{def}, own: def, closes: closes,
		inPlace: updater.Change != nil, emitsLate: o.Emit != window.OnUpdate, windowRows: true,
	}, out.Node)
}

// timeCloseRule returns the rule by which time windows close.
func timeCloseRule[K any](spec windowspec.Time, store *plan.Store, life int64) *closeRule {
	length := spec.LengthMs()
	if spec.IsCalendar() {
		length += longestClockChange
	}
	return &closeRule{
		end:   func(k any) int64 { return k.(*window.Key[K]).End },
		grace: spec.GraceMs() + spec.LengthMs() - spec.SizeMs(), length: length, store: store, life: life,
	}
}

// timeWindows is the definition of an aggregation over time windows, which all its tasks share.
type timeWindows[K, A any] struct {
	in      flow.Stream
	name    string // of the store
	spec    windowspec.Time
	emit    window.EmitMode
	updater Updater
	keys    serde.Serde[K]
	results serde.Serde[A]
	need    *oldValueNeed
	pending *pendingUpdates
}

// build returns the entry of the aggregation in one task.
func (w *timeWindows[K, A]) build(env plan.Env, n *plan.Node, next, late flow.Entry) (self flow.Entry) {
	t := w.newAggregation(env, n, next, late)
	if w.emit == window.OnClose {
		t.emitOnClose(w.name)
	}
	if w.emit == window.OnCommit {
		env.AtCommit(n, func() error { return t.emitDirty(w.need) })
	}
	if w.spec.IsSliding() {
		s := &slidingAggregation[K, A]{timeAggregation: t, nullValue: flow.NullTest(w.in.Nulls())}
		s.hidden = hiddenRows[K, A]{store: statestore.Typed[*statestore.WindowStore[K, []byte]](env.Store(n.Stores[1].Name)), results: w.results}
		return func(r flow.Record) error {
			if s.here.Diverts() {
				return s.here.Trace(r, self)
			}
			return s.process(&r)
		}
	}
	return func(r flow.Record) error {
		if t.here.Diverts() {
			return t.here.Trace(r, self)
		}
		return t.process(&r)
	}
}

func (w *timeWindows[K, A]) newAggregation(env plan.Env, n *plan.Node, next, late flow.Entry) *timeAggregation[K, A] {
	spec := w.spec
	next = w.updater.sharing(next)
	if w.emit != window.OnUpdate || spec.AdvanceMs() < spec.SizeMs() { // a record has several results
		next = flow.Guard(env, n, next)
	}
	t := &timeAggregation[K, A]{
		here: flow.PlaceOf(env, n), env: env, node: n, nullKey: w.keys.IsNull, emit: w.emit,
		size: spec.SizeMs(), length: spec.LengthMs(), grace: spec.GraceMs(), advance: spec.AdvanceMs(), starts: windowStarts{spec: spec},
		store: w.store(env), observed: env.Observed(n), watermark: env.Watermark(n),
		next: flow.SendChanges[window.Key[K], A](next), late: late, rescaled: newClosedKeys(env, n, w.emit, spec.GraceMs(), w.keys),
	}
	if spec.IsCalendar() {
		t.calendar = &calendar{spec: spec}
	}
	aside := 0
	if late != nil {
		aside = 1
	}
	emitsEach := emitsEachUpdate(w.emit, n, aside)
	if t.updated = flow.SendChanges[window.Key[K], A](w.pending.keeper(env)); emitsEach {
		t.updated = t.next
	}
	t.updater.untyped = w.updater.forTask(env, n, w.pending.kept() || emitsEach && !onlyBuffered(n) && w.updater.exposes(n, w.need))
	return t
}

func (w *timeWindows[K, A]) store(env plan.Env) *statestore.WindowStore[K, A] {
	return statestore.Typed[*statestore.WindowStore[K, A]](env.Store(w.name))
}

// rows returns a lookup of the windows in one task.
func (w *timeWindows[K, A]) rows(env plan.Env) Lookup {
	store := w.store(env)
	return untypedRows(func(k window.Key[K]) (opt.V[A], int64, error) {
		v, timestamp, ok, err := store.Get(k.Key, k.Start)
		return opt.V[A]{Value: v, OK: ok}, timestamp, err
	})
}

// windowStore registers the store of an aggregation over time windows. life is the value for [closeRule].life.
func windowStore[K, A any](t *processor.Topology, name string, keys serde.Serde[K], values serde.Serde[A], spec windowspec.Time, updater Updater, o Options) (def *plan.Store, life int64) {
	// The layout of a store depends on its retention, so the default grace period is added to Needed, not to Retention.
	w := statestore.WindowOptions{Size: spec.SizeMs(), Retention: retention(t, o, spec.RetentionMs()-spec.DefaultGraceMs(), fmt.Sprintf("store %q", name)), UntilReleased: o.Emit == window.OnClose}
	doneAfter, advance := int64(0), int64(1)
	switch {
	case spec.IsCalendar():
		w.Calendar, w.Needed = window.TimeSpec(spec), neededByCalendar(spec)
	case spec.IsSliding():
		w.Needed, w.Listed = neededBySliding(spec), true
	default:
		doneAfter, advance = spec.LengthMs(), spec.AdvanceMs()
		if w.Advance = advance; w.Retention < spec.RetentionMs() {
			w.Needed = spec.RetentionMs()
		}
	}
	// The store's time is the start of the latest window. A calendar window may be longer than its size.
	life = max(w.Retention, w.Needed) + 2*spec.LengthMs()
	g, rows := plan.GraphOf(t), closingRows(name, keys.Suffix, o, doneAfter)
	if maySlice(spec, o.Emit, updater) {
		rows.Format, rows.Slices = plan.SliceRows, &plan.Slices{SizeMs: spec.LengthMs(), AdvanceMs: advance, KeptMs: max(w.Retention, w.Needed), Sliding: spec.IsSliding()}
	}
	merge := updater.Merge
	def = &plan.Store{
		Name: name, Site: plan.Site(), Rows: rows,
		Rules: plan.Rules{Windows: windowsOf(spec), GraceMs: spec.GraceMs()},
		Java:  plan.Java{Same: true, Advance: advance},
		Open: func(base statestore.BackingStore, opt statestore.Options) statestore.Core {
			w := w
			if rows.Slices != nil && hasOneUser(g, def) { // joins are defined after the aggregation
				w.Merge = merge
			}
			return statestore.CoreOf(statestore.OpenWindow(name, keys, values, w, base, opt))
		},
	}
	return g.AddStore(def), life
}

// A timeAggregation is an aggregation over time windows in one task.
type timeAggregation[K, A any] struct {
	here           flow.Place
	env            plan.Env
	node           *plan.Node
	nullKey        func(K) bool // nil if K has no null
	starts         windowStarts
	calendar       *calendar // nil if the windows have one size
	grace, advance int64
	size           int64
	length         int64 // see [windowspec.Time.LengthMs]
	updater        typedUpdater[A]
	emit           window.EmitMode
	sliced         bool                                     // a record updates one row for all its windows
	updated        flow.Next[window.Key[K], flow.Change[A]] // nil if updates are not forwarded
	store          *statestore.WindowStore[K, A]
	observed       *int64 // the operator's time
	watermark      plan.Watermark
	next           flow.Next[window.Key[K], flow.Change[A]]
	late           flow.Entry // nil: late records are dropped
	closing        closeScanner
	rescaled       *closedKeys[K]
	headers        []processor.Header // of the record that closes windows
	close          func(key K, start int64, result A, timestamp int64) error
}

// emitOnClose prepares t to emit each window of the named store when it closes.
func (t *timeAggregation[K, A]) emitOnClose(store string) {
	t.closing = newCloseScanner(t.env, store, t.store.ObservedTime(), t.grace)
	t.store.Released(t.lastEnded(t.closing.before(0)))
	t.close, t.sliced = t.sendClosed, t.store.Options().Merge != nil
	t.store.OnMergeFailure(func(err error) error {
		_, err = t.env.Failed(t.node, plan.Processing, 0, err)
		return err
	})
	t.env.AtTime(t.node, t.nextClose, t.atTime)
}

func (t *timeAggregation[K, A]) process(r *flow.Record) error {
	t.here.Enter()
	if t.nullKey != nil && t.nullKey(*r.Key.(*K)) {
		t.env.Drop(t.node, "null key")
		return nil
	}
	closed := t.observe(t.watermark.With(r.Timestamp))
	if err := t.take(r, t.rescaled.upTo(r.Key.(*K), closed)); err != nil {
		return err
	}
	if t.emit != window.OnClose {
		return nil
	}
	return t.emitClosed(r.Headers, closed, true)
}

// observe advances the operator's time. Windows that end at or before the returned time are closed.
func (t *timeAggregation[K, A]) observe(now int64) (closed int64) {
	*t.observed = max(*t.observed, now)
	return t.closing.upTo(*t.observed - t.grace)
}

// atTime closes windows without a record.
func (t *timeAggregation[K, A]) atTime(now int64) error {
	return t.emitClosed(nil, t.observe(now), false)
}

// nextClose returns a time before which no stored window closes.
func (t *timeAggregation[K, A]) nextClose() int64 {
	start := t.store.NextRelease()
	if t.calendar == nil || start > plan.LastTime {
		return plan.After(start, t.length+t.grace)
	}
	_, end := t.calendar.bounds(max(t.closing.upTo(start), 0))
	return end + t.grace
}

// take adds r to those of its windows that are still open.
func (t *timeAggregation[K, A]) take(r *flow.Record, closed int64) error {
	var first, last, length int64
	if t.calendar == nil {
		first, last = t.starts.of(r.Timestamp)
		length = t.length
	} else {
		start, end := t.calendar.bounds(r.Timestamp)
		first, last, length = start, start, end-start
	}
	if first+length <= closed {
		if t.here.Tracing() {
			start := min(last, first+(closed-first-length)/t.advance*t.advance) // of the last window that has closed
			explainLate(t.here, windowsMissed(first == last, start == last), t.late != nil && !isPartial(r), plan.Missed{Start: start, End: start + length, ClosesAt: start + length + t.grace, Watermark: *t.observed})
		}
		if t.late != nil && last+length <= closed && !isPartial(r) {
			return t.late(*r)
		}
		for range recordsIn(r) { // the record counts once, however many windows it misses
			t.env.DropLate(t.node, closed-first-length+1)
		}
		first += (closed-first-length)/t.advance*t.advance + t.advance
	}
	if t.sliced && first <= last {
		return t.update(r, first, last, last+length)
	}
	for start := first; start <= last; start += t.advance {
		if err := t.update(r, start, start, start+length); err != nil {
			return err
		}
	}
	return nil
}

// update adds r to the row of the window from start to end. If first is before start, the row is a slice that also
// counts for the windows from first on.
func (t *timeAggregation[K, A]) update(r *flow.Record, first, start, end int64) error {
	t.store.Observe(start)
	c, err := t.store.Slice(*r.Key.(*K), first, start)
	if err != nil {
		return err
	}
	old, ts := opt.V[A]{Value: c.Value, OK: c.OK}, r.Timestamp
	switch {
	case old.OK:
		ts = max(ts, c.Timestamp)
	case t.emit == window.OnClose:
		if err := t.store.AwaitSlice(*r.Key.(*K), first, start); err != nil {
			return err
		}
	}
	now := t.updater.apply(t.updater.untyped.updateFor(r, c.Lent()), old, r.Value)
	if now.OK {
		t.store.Set(c, now.Value, ts)
	} else {
		t.store.Unset(c, ts)
	}
	if t.updated == nil {
		return nil
	}
	return t.updated(processor.Record[window.Key[K], flow.Change[A]]{
		Key: window.Key[K]{Key: *r.Key.(*K), Start: start, End: end}, Value: flow.Change[A]{Old: old, New: now}, Timestamp: ts, Headers: r.Headers,
	})
}

func (t *timeAggregation[K, A]) key(k K, start int64) window.Key[K] {
	end := start + t.size
	if t.calendar != nil {
		_, end = t.calendar.bounds(start)
	}
	return window.Key[K]{Key: k, Start: start, End: end}
}

// lastEnded returns the latest start time of a window that has ended by closed.
func (t *timeAggregation[K, A]) lastEnded(closed int64) int64 {
	switch {
	case closed == statestore.NoTime:
		return closed
	case t.calendar != nil:
		return t.calendar.lastEnded(closed)
	}
	return closed - t.length
}

// emitClosed emits the windows that end at or before closed and have not been emitted yet.
func (t *timeAggregation[K, A]) emitClosed(headers []processor.Header, closed int64, afterRecord bool) error {
	if !t.closing.beginScan(closed, afterRecord) {
		return nil
	}
	t.headers = headers
	err := t.store.Release(t.lastEnded(closed), t.close)
	t.headers = nil // they may pin a fetch buffer
	return err
}

func (t *timeAggregation[K, A]) sendClosed(key K, start int64, result A, timestamp int64) error {
	w := t.key(key, start)
	if last := w.End + t.length - t.size - 1; t.rescaled.upTo(&key, last) > last {
		return nil // its old task has emitted it
	}
	return t.next(processor.Record[window.Key[K], flow.Change[A]]{
		Key: w, Value: flow.Change[A]{New: opt.Some(result)}, Timestamp: timestamp, Headers: t.headers,
	})
}

// emitDirty emits the latest result of each window that has changed since the last commit.
func (t *timeAggregation[K, A]) emitDirty(need *oldValueNeed) error {
	return t.store.EachDirty(func(key K, start int64, c *statestore.Cell[A]) error {
		timestamp := c.Timestamp
		change, err := changeOf(c, need, t.store.OldOf)
		if err != nil {
			return err
		}
		return t.next(processor.Record[window.Key[K], flow.Change[A]]{Key: t.key(key, start), Value: change, Timestamp: timestamp})
	})
}

// windowsOf names windows in the description of a store.
func windowsOf(spec windowspec.Time) string {
	switch {
	case spec.IsCalendar():
		return spec.CalendarName()
	case spec.IsSliding():
		return fmt.Sprintf("sliding by %v", spec.Size())
	}
	return fmt.Sprintf("%v every %v", spec.Size(), plan.Ms(spec.AdvanceMs()))
}
