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
	"github.com/millrace/millrace/window"
)

// AggregateSession adds an aggregation of a grouped stream over sessions, with a store of that name. For each record,
// it starts from the result of init, merges in the sessions that the record touches, the earlier first, and then adds
// the record with updater. If results contain mutable memory, it skips init. If the function late is not nil, it
// receives the stream of late records.
//
// As in KStreamSessionWindowAggregate of Kafka Streams, a session accepts records until the operator's watermark passes
// its last record by gap plus grace.
func AggregateSession[K, A any](in flow.Stream, op, name string, spec windowspec.Session, late func(flow.Stream), init func() opt.V[A], updater Updater, merge func(A, A) A, options *Options) *Table {
	o := *options
	what := fmt.Sprintf("store %q", name)
	untypedKeys := in.KeySerde(what)
	updater, results := updater.prepare(in, o, what)
	keys, values := serdeconv.Restore[K](untypedKeys), serdeconv.Restore[A](results)
	if updater.Share != nil || updater.copyResult != nil { // merging with an empty aggregate would copy a session
		init = opt.None[A]
	}
	least := spec.GapMs() + spec.GraceMs()
	w := statestore.SessionOptions{
		Retention: retention(in.T, o, least-spec.DefaultGraceMs(), what), Needed: least + 1, // a session still accepts a record exactly gap + grace after its end
		Brief: o.Emit != window.OnCommit, UntilReleased: o.Emit == window.OnClose,
	}
	def := plan.GraphOf(in.T).AddStore(&plan.Store{
		Name: name, Site: plan.Site(), Rows: closingRows(name, keys.Suffix, o, 1), ReachMs: least + 1,
		Rules: plan.Rules{Windows: fmt.Sprintf("sessions with a gap of %v", plan.Ms(spec.GapMs())), GraceMs: spec.GraceMs()},
		Java:  plan.Java{Same: true},
		Open: func(base statestore.BackingStore, opt statestore.Options) statestore.Core {
			return statestore.CoreOf(statestore.OpenSession(name, keys, values, w, base, opt))
		},
	})
	need, pending := &oldValueNeed{}, pendingUpdatesFor(o.Emit)
	out := in.ThenWithLate(op, name, opLate, flow.TypesOf[window.SessionKey[K], A](), late, func(env plan.Env, n *plan.Node, next, late flow.Entry) (self flow.Entry) {
		next = wholeSessions[K](env.WholeFrom(n), next)
		s := &sessionAggregation[K, A]{
			here: flow.PlaceOf(env, n), env: env, node: n, nullKey: keys.IsNull, gap: spec.GapMs(), grace: spec.GraceMs(), init: init, merge: merge, emit: o.Emit,
			store: statestore.Typed[*statestore.SessionStore[K, A]](env.Store(name)), observed: env.Observed(n), watermark: env.Watermark(n), next: flow.SendChanges[window.SessionKey[K], A](flow.Guard(env, n, updater.sharing(next))), late: late,
			rescaled: newClosedKeys(env, n, o.Emit, least, keys),
		}
		if s.updated = flow.SendChanges[window.SessionKey[K], A](pending.keeper(env)); o.Emit == window.OnUpdate {
			s.updated = s.next
		}
		s.updater.untyped = updater.forTask(env, n, pending.kept() || o.Emit == window.OnUpdate && updater.exposes(n, need))
		if o.Emit == window.OnClose {
			s.closing = newCloseScanner(env, name, s.store.ObservedTime(), least)
			s.store.Released(s.closing.before(1))
			s.close = s.sendClosed
			env.AtTime(n, func() int64 { return plan.After(s.store.NextRelease(), least+1) }, s.atTime)
		}
		if o.Emit == window.OnCommit {
			env.AtCommit(n, func() error { return s.emitDirty(need) })
		}
		return func(r flow.Record) error {
			if s.here.Diverts() {
				return s.here.Trace(r, self)
			}
			return s.process(&r)
		}
	}, def)
	out.Keys = serdeconv.Erase(window.SessionKeys(keys))
	if out.Node.Sessions = true; late == nil {
		out.Node.Use = updater.use(untypedKeys, o.Emit)
	}
	if out.Node.UsesWatermark, out.Node.Untimely = true, o.Emit == window.OnCommit; o.Emit == window.OnClose {
		out.Node.DelayMs = least + 1
	}
	return pending.watch(&Table{
		changes: out, values: results, old: need, stores: []*plan.Store{def}, own: def, emitsLate: o.Emit != window.OnUpdate, windowRows: true,
		closes: &closeRule{
			end: func(k any) int64 { return k.(*window.SessionKey[K]).End }, grace: least + 1, merge: true, store: def, life: max(w.Retention, w.Needed) + 1,
		},
		rows: func(env plan.Env) Lookup { return sessionLookup[K, A](env.Store(name), updater) },
	}, out.Node)
}

// sessionLookup returns the lookup of one task in a store of sessions.
func sessionLookup[K, A any](sessions statestore.Core, updater Updater) Lookup {
	store, shared := statestore.Typed[*statestore.SessionStore[K, A]](sessions), &typedUpdater[A]{}
	return untypedRows(func(k window.SessionKey[K]) (opt.V[A], int64, error) {
		v, timestamp, ok, err := store.Get(k.Key, k.Start, k.End)
		if ok {
			v = shared.replaced(v, updater.Share)
		}
		return opt.V[A]{Value: v, OK: ok}, timestamp, err
	})
}

// wholeSessions forwards only the sessions that start at the time from or later. An earlier one may have begun in input
// that is missing.
func wholeSessions[K any](from int64, next flow.Entry) flow.Entry {
	if from == plan.NoTime {
		return next
	}
	return func(r flow.Record) error {
		if r.Key.(*window.SessionKey[K]).Start < from {
			return nil
		}
		return next(r)
	}
}

// A sessionAggregation is an aggregation over sessions in one task.
type sessionAggregation[K, A any] struct {
	here       flow.Place
	env        plan.Env
	node       *plan.Node
	nullKey    func(K) bool // nil if K has no null
	gap, grace int64        // ms
	init       func() opt.V[A]
	updater    typedUpdater[A]
	merge      func(A, A) A
	emit       window.EmitMode
	store      *statestore.SessionStore[K, A]
	observed   *int64 // the highest watermark so far
	watermark  plan.Watermark
	next       flow.Next[window.SessionKey[K], flow.Change[A]]
	updated    flow.Next[window.SessionKey[K], flow.Change[A]] // nil if updates are not forwarded
	late       flow.Entry                                      // nil: late records are dropped
	joined     []statestore.Row[A]                             // the sessions that the current record touches
	closing    closeScanner
	rescaled   *closedKeys[K]
	headers    []processor.Header // of the record that closes sessions
	close      func(key K, start, end int64, result A, timestamp int64) error
}

// A session is the time from its first record to its last.
type session struct{ start, end int64 }

func (s *sessionAggregation[K, A]) process(r *flow.Record) error {
	s.here.Enter()
	if s.nullKey != nil && s.nullKey(*r.Key.(*K)) {
		s.env.Drop(s.node, "null key")
		return nil
	}
	open := s.observe(s.watermark.With(r.Timestamp))
	openForKey := s.rescaled.upTo(r.Key.(*K), open)
	if err := s.find(r, openForKey); err != nil {
		return err
	}
	now := session{r.Timestamp, r.Timestamp}
	old := s.init()
	for _, j := range s.joined {
		now.start, now.end = min(now.start, j.Start), max(now.end, j.End)
		if !old.OK {
			old = opt.Some(j.Value)
		} else {
			old.Value = s.updater.merged(s.merge, old.Value, j.Value)
		}
	}
	if err := s.take(r, now, old, openForKey); err != nil {
		return err
	}
	if s.emit != window.OnClose {
		return nil
	}
	return s.emitClosed(r.Headers, open, true)
}

// observe advances s.observed. Sessions that end before the returned time are closed.
func (s *sessionAggregation[K, A]) observe(now int64) (open int64) {
	*s.observed = max(*s.observed, now)
	return s.closing.upTo(*s.observed - s.grace - s.gap)
}

// atTime closes sessions when event time advances without a record.
func (s *sessionAggregation[K, A]) atTime(now int64) error {
	return s.emitClosed(nil, s.observe(now), false)
}

// take adds r to its session, which is the argument now. If that session has closed, r is late.
func (s *sessionAggregation[K, A]) take(r *flow.Record, now session, old opt.V[A], open int64) error {
	if now.end >= open {
		return s.replace(r, now, old)
	}
	if s.here.Tracing() {
		explainLate(s.here, "its session has closed", s.late != nil, plan.Missed{Start: now.start, End: now.end, ClosesAt: now.end + s.gap + s.grace + 1, Watermark: *s.observed})
	}
	if s.late != nil {
		return s.late(*r)
	}
	s.env.DropLate(s.node, open-now.end)
	return nil
}

// find collects the open sessions that r touches. A session is closed if it ends before the time open, even if it is
// still in the store.
func (s *sessionAggregation[K, A]) find(r *flow.Record, open int64) error {
	var err error
	s.joined, err = s.store.AppendSessions(s.joined[:0], *r.Key.(*K), max(open, r.Timestamp-s.gap), r.Timestamp+s.gap)
	return err
}

// replace adds r to the merged session, which is the argument now, and stores it in place of the sessions in s.joined.
// A session whose bounds do not change is updated in place.
func (s *sessionAggregation[K, A]) replace(r *flow.Record, now session, old opt.V[A]) error {
	update := s.updater.untyped.updateFunc(false) // a merge has made a new result, and Share protects shared results
	if len(s.joined) == 1 && s.updater.untyped.Change != nil && s.updater.untyped.copyResult != nil {
		c, err := s.store.Cell(*r.Key.(*K), s.joined[0].Start, s.joined[0].End)
		if err != nil {
			return err
		}
		update = s.updater.ofCell(c, &old)
	}
	result := s.updater.apply(update, old, r.Value) // first, so that the sessions remain if it panics
	grown := now.start != r.Timestamp || now.end != r.Timestamp
	var before opt.V[A]
	for _, j := range s.joined {
		if !grown {
			before = opt.Some(j.Value)
			break
		}
		if s.updated == nil && now == (session{j.Start, j.End}) { // no operator sees the deletion, and Put overwrites the row
			continue
		}
		if _, err := s.store.Remove(*r.Key.(*K), j.Start, j.End, j.End); err != nil {
			return err
		}
		if err := s.update(r, session{j.Start, j.End}, opt.Some(j.Value), opt.None[A]()); err != nil {
			return err
		}
	}
	if s.emit == window.OnClose && len(s.joined) == 0 {
		if err := s.store.Await(*r.Key.(*K), r.Timestamp); err != nil {
			return err
		}
	}
	if result.OK {
		if _, err := s.store.Put(*r.Key.(*K), now.start, now.end, result.Value, now.end); err != nil {
			return err
		}
	} else if _, err := s.store.Remove(*r.Key.(*K), now.start, now.end, now.end); err != nil {
		return err
	}
	return s.update(r, now, before, result)
}

// update emits a change of a session, if updates are forwarded.
func (s *sessionAggregation[K, A]) update(r *flow.Record, at session, old, now opt.V[A]) error {
	if s.updated == nil {
		return nil
	}
	return s.updated(processor.Record[window.SessionKey[K], flow.Change[A]]{
		Key: window.SessionKey[K]{Key: *r.Key.(*K), Start: at.start, End: at.end}, Value: flow.Change[A]{Old: old, New: now},
		Timestamp: at.end, Headers: r.Headers,
	})
}

// emitClosed emits the sessions that end before the time open and have not been emitted yet.
func (s *sessionAggregation[K, A]) emitClosed(headers []processor.Header, open int64, afterRecord bool) error {
	if !s.closing.beginScan(open, afterRecord) {
		return nil
	}
	s.headers = headers
	err := s.store.Release(open-1, s.close)
	s.headers = nil // they may pin a fetch buffer
	return err
}

func (s *sessionAggregation[K, A]) sendClosed(key K, start, end int64, result A, _ int64) error {
	if s.rescaled.upTo(&key, end) > end {
		return nil // its old task has emitted it
	}
	return s.next(processor.Record[window.SessionKey[K], flow.Change[A]]{
		Key: window.SessionKey[K]{Key: key, Start: start, End: end}, Value: flow.Change[A]{New: opt.Some(result)},
		Timestamp: end, Headers: s.headers,
	})
}

// emitDirty emits the latest result of each session that has changed since the last commit.
func (s *sessionAggregation[K, A]) emitDirty(need *oldValueNeed) error {
	return s.store.EachDirty(func(key K, start, end int64, c *statestore.Cell[A]) error {
		change, err := changeOf(c, need, s.store.OldOf)
		if err != nil {
			return err
		}
		return s.next(processor.Record[window.SessionKey[K], flow.Change[A]]{
			Key: window.SessionKey[K]{Key: key, Start: start, End: end}, Value: change, Timestamp: end,
		})
	})
}
