// SPDX-License-Identifier: Apache-2.0

package kstream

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

// Join is the inner join of two streams. It joins records that have the same key and whose timestamps are within the
// join window. Each pair has one result, with the later of the two timestamps.
//
//	clicks.Join("attribution", orders, window.Within(time.Hour).Grace(time.Minute), attribute)
//
// The records of the two streams are kept in the stores <name>-this-join-store and <name>-other-join-store, with
// changelogs. A stream whose key was changed upstream goes through the topic <application id>-<name>-left-repartition
// or -right-repartition. The topics of the two streams must have the same number of partitions. Records with a null key
// or value are dropped and counted.
//
// As in KStreamKStreamJoin of Kafka Streams, even a late record is joined with all records that the other stream's
// store still holds.
func (s *KStream[K, V]) Join[V2, R any](name string, other *KStream[K, V2], within window.JoinSpec, f func(V, V2) R) *KStream[K, R] {
	return joinStreams(s, other, innerJoin, name, windowspec.Join(within), func(p *pair[V, V2]) (R, error) {
		return f(p.left.Value, p.right.Value), nil
	})
}

// LeftJoin is like [KStream.Join], but a record of s also has a result if it has no match. That result is emitted when
// stream time has passed the join window and the grace period, so that no match can follow. A record with a null key
// has its result at once. Unmatched records wait in the store <name>-left-shared-join-store.
func (s *KStream[K, V]) LeftJoin[V2, R any](name string, other *KStream[K, V2], within window.JoinSpec, f func(V, opt.V[V2]) R) *KStream[K, R] {
	return joinStreams(s, other, leftJoin, name, windowspec.Join(within), func(p *pair[V, V2]) (R, error) {
		return f(p.left.Value, p.right), nil
	})
}

// OuterJoin is like [KStream.LeftJoin] for the records of both streams: f receives one value or both. Unmatched records
// wait in the store <name>-outer-shared-join-store.
func (s *KStream[K, V]) OuterJoin[V2, R any](name string, other *KStream[K, V2], within window.JoinSpec, f func(opt.V[V], opt.V[V2]) R) *KStream[K, R] {
	return joinStreams(s, other, outerJoin, name, windowspec.Join(within), func(p *pair[V, V2]) (R, error) {
		return f(p.left, p.right), nil
	})
}

// TryJoin is [KStream.Join] for a function that may fail: see [KStream.OnError]. A failure affects only the result of
// that pair.
func (s *KStream[K, V]) TryJoin[V2, R any](name string, other *KStream[K, V2], within window.JoinSpec, f func(V, V2) (R, error)) *KStream[K, R] {
	return joinStreams(s, other, innerJoin, name, windowspec.Join(within), func(p *pair[V, V2]) (R, error) {
		return f(p.left.Value, p.right.Value)
	})
}

// TryLeftJoin is [KStream.LeftJoin] for a function that may fail: see [KStream.TryJoin].
func (s *KStream[K, V]) TryLeftJoin[V2, R any](name string, other *KStream[K, V2], within window.JoinSpec, f func(V, opt.V[V2]) (R, error)) *KStream[K, R] {
	return joinStreams(s, other, leftJoin, name, windowspec.Join(within), func(p *pair[V, V2]) (R, error) {
		return f(p.left.Value, p.right)
	})
}

// TryOuterJoin is [KStream.OuterJoin] for a function that may fail: see [KStream.TryJoin].
func (s *KStream[K, V]) TryOuterJoin[V2, R any](name string, other *KStream[K, V2], within window.JoinSpec, f func(opt.V[V], opt.V[V2]) (R, error)) *KStream[K, R] {
	return joinStreams(s, other, outerJoin, name, windowspec.Join(within), func(p *pair[V, V2]) (R, error) {
		return f(p.left, p.right)
	})
}

// A joinKind says which records have a result without a match.
type joinKind uint8

const (
	innerJoin joinKind = iota
	leftJoin
	outerJoin
)

func (k joinKind) String() string { return [...]string{"join", "left-join", "outer-join"}[k] }

// stores returns the names of a join's stores, which are the same as in Kafka Streams.
func (k joinKind) stores(name string) (this, other, shared string) {
	switch k {
	case leftJoin:
		return name + "-this-join-store", name + "-outer-other-join-store", name + "-left-shared-join-store"
	case outerJoin:
		return name + "-outer-this-join-store", name + "-outer-other-join-store", name + "-outer-shared-join-store"
	default:
		return name + "-this-join-store", name + "-other-join-store", ""
	}
}

// joinStreams adds a join. An operator after each stream marks its records with their side, and a third operator joins
// them.
func joinStreams[K, L, R, Out any](left *KStream[K, L], right *KStream[K, R], kind joinKind, name string, within windowspec.Join, f func(*pair[L, R]) (Out, error)) *KStream[K, Out] {
	flow.Check(left.end().T, within.Check())
	if kind == innerJoin {
		needKeys(*left.end())
	}
	l := joinInput(*left.end(), name+"-left", kind != innerJoin)
	r := joinInput(*right.end(), name+"-right", kind == outerJoin)
	flow.CheckWindowSizes(l.T, l.Keys.Name, r.Keys.Name)
	if !l.Keys.Valid() {
		l.Keys = r.Keys
	}
	this, other, shared := kind.stores(name)
	keys := flow.KeySerde[K](l, fmt.Sprintf("store %q", this))
	lefts := flow.ValueSerde[L](l, fmt.Sprintf("store %q", this))
	rights := flow.ValueSerde[R](r, fmt.Sprintf("store %q", other))
	stores := []*plan.Store{joinBuffer(left.end().T, this, keys, lefts, within), joinBuffer(left.end().T, other, keys, rights, within)}
	if kind != innerJoin {
		stores = append(stores, unmatchedStore(left.end().T, shared, keys, lefts, rights))
	}
	both := flow.Merge(
		side(l, "join-left", func(p *pair[L, R]) *opt.V[L] { return &p.left }),
		side(r, "join-right", func(p *pair[L, R]) *opt.V[R] { return &p.right }),
	)
	out := both.ThenDirect(kind.String(), name, flow.TypesOf[K, Out](), func(env plan.Env, n *plan.Node, next flow.Entry) flow.Entry {
		j := &streamJoin[K, L, R, Out]{
			here: flow.PlaceOf(env, n), env: env, node: n, kind: kind, nullKey: keys.IsNull, f: f, next: flow.Send[K, Out](next),
			observed: env.Observed(n), watermark: env.Watermark(n), grace: within.GraceMs(),
		}
		j.left = joinSide[K, L]{
			store: statestore.Typed[*statestore.WindowStore[K, L]](env.Store(this)), null: lefts.IsNull,
			before: within.BeforeMs(), after: within.AfterMs(), outer: kind != innerJoin,
		}
		j.right = joinSide[K, R]{
			store: statestore.Typed[*statestore.WindowStore[K, R]](env.Store(other)), null: rights.IsNull,
			before: within.AfterMs(), after: within.BeforeMs(), outer: kind == outerJoin,
		}
		if kind != innerJoin {
			j.unmatched = newUnmatched[K, L, R](env, n, shared, kind, within)
			env.AtTime(n, j.unmatched.nextDue, j.atTime)
			j.chunks.Rest = func() error { return j.emitRest(&j.chunks) }
			env.InPortions(n, &j.chunks)
		}
		return flow.Take(j.here, j.process)
	}, stores...)
	out.Keys, out.Node.UsesWatermark = serdeconv.Erase(keys), true
	if kind != innerJoin {
		out.Node.DelayMs = max(within.BeforeMs(), within.AfterMs()) + within.GraceMs() + 1
	}
	out.Rekeyed, out.Node.Use = false, plan.Use{BorrowsKeys: out.Keys.Traits().AppendsVerbatim, BorrowsHeaders: true}
	return streamAt[K, Out](out)
}

// joinInput returns the stream partitioned by its key. If nulls is true, it keeps records with a null key.
func joinInput(s flow.Stream, topic string, nulls bool) flow.Stream {
	switch {
	case !s.Rekeyed:
	case nulls:
		s = s.RepartitionAll(topic)
	default:
		s = s.Repartition(topic)
	}
	return s.InOrder()
}

// A pair holds the arguments of a join function.
type pair[L, R any] struct {
	left  opt.V[L]
	right opt.V[R]
}

// A sided carries a value of one stream to the join, which adds the other stream's value. It is passed by pointer,
// because a record with a whole pair would not fit the CPU's argument registers. One sided is not enough for a task,
// because records queue up before the join if the other stream has asynchronous calls.
type sided[L, R any] struct {
	pair[L, R]
	spares *plan.Spares[sided[L, R]] // the pool that the join returns it to
}

// TracedValue implements [plan.Wrapper].
func (s *sided[L, R]) TracedValue() any {
	if s.left.OK {
		return &s.left.Value
	}
	return &s.right.Value
}

// side adds the operator that puts each value of s into its side of a sided.
func side[V, L, R any](s flow.Stream, op string, part func(*pair[L, R]) *opt.V[V]) flow.Stream {
	out := s.ThenDirect(op, "", s.With(statestore.TypeOf[*sided[L, R]]()), func(_ plan.Env, _ *plan.Node, next flow.Entry) flow.Entry {
		spares, v := new(plan.Spares[sided[L, R]]), (*sided[L, R])(nil)
		return func(r flow.Record) error {
			v = spares.Get()
			own := part(&v.pair)
			own.Value, own.OK, v.spares = *r.Value.(*V), true, spares
			r.Value = &v
			return next(r)
		}
	})
	out.Node.Use = plan.Use{BorrowsKeys: true, BorrowsHeaders: true}
	return out
}

// joinBuffer registers the store that keeps the records of one stream.
func joinBuffer[K, V any](t *processor.Topology, name string, keys serde.Serde[K], values serde.Serde[V], within windowspec.Join) *plan.Store {
	o := statestore.WindowOptions{
		Size: max(0, within.BeforeMs()+within.AfterMs()), Retention: max(1, within.KeepMs()-within.DefaultGraceMs()), Duplicates: true,
	}
	if o.Retention < within.KeepMs() { // raising Retention itself would change the store's layout
		o.Needed = within.KeepMs()
	}
	return plan.GraphOf(t).AddStore(&plan.Store{
		Name: name, Site: plan.Site(), Rows: plan.Rows{Suffix: keys.Suffix}, ReachMs: max(within.BeforeMs(), within.AfterMs()) + within.GraceMs() + 1,
		Rules: plan.Rules{Windows: fmt.Sprintf("%v before to %v after", plan.Ms(within.BeforeMs()), plan.Ms(within.AfterMs())), GraceMs: within.GraceMs()},
		Java:  plan.Java{Same: true},
		Open: func(base statestore.BackingStore, opt statestore.Options) statestore.Core {
			return statestore.CoreOf(statestore.OpenWindow(name, keys, values, o, base, opt))
		},
	})
}

// A streamJoin is a join of two streams in one task.
type streamJoin[K, L, R, Out any] struct {
	here      flow.Place
	env       plan.Env
	node      *plan.Node
	kind      joinKind
	nullKey   func(K) bool // nil if K has no null
	f         func(*pair[L, R]) (Out, error)
	next      flow.Next[K, Out]
	observed  *int64 // the highest watermark so far, from both streams
	watermark plan.Watermark
	grace     int64
	left      joinSide[K, L]
	right     joinSide[K, R]

	unmatched *unmatched[K, L, R] // nil in an inner join
	chunks    plan.Portions
	headers   []processor.Header // of the record that began an unfinished scan for unmatched records; lost on restart
}

// A joinSide is one of the two streams of a join. before and after limit the timestamps of the other stream's records
// that match a record of this one.
type joinSide[K, V any] struct {
	store         *statestore.WindowStore[K, V]
	null          func(V) bool // nil if V has no null
	before, after int64        // ms
	outer         bool         // its records have a result without a match

	matches   []statestore.Row[V] // this side's matches for a record of the other stream; reused
	matchedTo int64               // matches is complete up to this time
	lastAt    int64               // the latest time that a match can have
}

// findMatches reads one batch of matches, starting at the given time. A key can have more matches than fit into memory.
func (s *joinSide[K, V]) findMatches(key K, from int64) (err error) {
	s.matches, s.matchedTo, err = s.store.AppendFirstRows(s.matches[:0], key, from, s.lastAt)
	return err
}

func (j *streamJoin[K, L, R, Out]) process(r processor.Record[K, *sided[L, R]]) (err error) {
	j.here.Enter()
	if j.chunks.Stopped {
		if err := j.emitRest(nil); err != nil {
			return err
		}
	}
	v := r.Value
	if v.left.OK {
		err = processSide(j, &r, &j.left, &j.right, &v.left.Value, &v.right)
	} else {
		err = processSide(j, &r, &j.right, &j.left, &v.right.Value, &v.left)
	}
	v.pair = pair[L, R]{}
	v.spares.Put(v)
	return err
}

// processSide stores a record, emits the unmatched records that are due, and joins the record with the other stream.
// The argument own is the record's side. v points to the record's value in its pair, and partner to the other value.
func processSide[K, V, O, L, R, Out any](j *streamJoin[K, L, R, Out], r *processor.Record[K, *sided[L, R]], own *joinSide[K, V], other *joinSide[K, O], v *V, partner *opt.V[O]) error {
	*j.observed = max(*j.observed, j.watermark.With(r.Timestamp))
	if own.null != nil && own.null(*v) {
		j.env.Drop(j.node, "null value")
		return nil
	}
	if j.nullKey != nil && j.nullKey(r.Key) {
		if own.outer {
			return j.emit(r.Key, &r.Value.pair, r.Timestamp, r.Headers)
		}
		j.env.Drop(j.node, "null key")
		return nil
	}
	// The matches are read first, so that their values load into the CPU cache during the Put.
	other.lastAt = max(0, r.Timestamp+own.after)
	if err := other.findMatches(r.Key, max(0, r.Timestamp-own.before)); err != nil {
		return err
	}
	if len(other.matches) == 0 && j.here.Tracing() {
		explainUnmatched(j.here, r.Value.left.OK, plan.Missed{
			Start: max(0, r.Timestamp-own.before), End: other.lastAt, ClosesAt: other.lastAt + j.grace + 1, Watermark: *j.observed,
		})
	}
	if _, err := own.store.Put(r.Key, r.Timestamp, *v, r.Timestamp); err != nil {
		return err
	}
	if r.Timestamp == *j.observed && j.unmatched != nil {
		p := &j.chunks
		if len(other.matches) > 0 || own.after+j.grace < 0 { // the record's own results must not overtake due records
			p = nil
		}
		if err := j.emitDue(own.after, r.Headers, p); err != nil {
			return err
		}
	}
	switch {
	case len(other.matches) > 0 || !own.outer:
		return joinMatches(j, r, other, partner)
	case other.lastAt+j.grace < *j.observed: // no match can follow
		return j.emit(r.Key, &r.Value.pair, r.Timestamp, r.Headers)
	default:
		return j.unmatched.add(r.Key, r.Timestamp, &r.Value.pair)
	}
}

// explainUnmatched reports to a trace that a record has found no partner in its join window.
func explainUnmatched(here flow.Place, isLeft bool, window plan.Missed) {
	other := "left"
	if isLeft {
		other = "right"
	}
	if window.Watermark >= window.ClosesAt {
		here.ExplainWindow(plan.Late, "its join window has closed, and the join has no record of the "+other+" stream for it", window)
		return
	}
	here.ExplainWindow(plan.Unmatched, "the "+other+" stream has no record in its join window so far", window)
}

// joinMatches emits a result for each record of the stream other that matches r.
func joinMatches[K, O, L, R, Out any](j *streamJoin[K, L, R, Out], r *processor.Record[K, *sided[L, R]], other *joinSide[K, O], partner *opt.V[O]) error {
	isRight := r.Value.right.OK
	for {
		for i := range other.matches {
			row := &other.matches[i]
			if other.outer {
				if err := j.unmatched.remove(r.Key, row.Start, isRight); err != nil {
					return err
				}
			}
			partner.Value, partner.OK = row.Value, true
			if err := j.emit(r.Key, &r.Value.pair, max(r.Timestamp, row.Start), r.Headers); err != nil {
				return err
			}
		}
		if other.matchedTo == other.lastAt {
			return nil
		}
		if err := other.findMatches(r.Key, other.matchedTo+1); err != nil {
			return err
		}
	}
}

// emit emits the result of a pair, unless the join function fails. It recovers a panic of that function or of a
// downstream operator. Otherwise the remaining results would be lost, and emitDue would join the same record again.
func (j *streamJoin[K, L, R, Out]) emit(key K, p *pair[L, R], timestamp int64, headers []processor.Header) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = j.env.Panicked(v)
		}
		j.here.Resume()
	}()
	for try := 1; ; try++ {
		out, err := j.f(p)
		if err == nil {
			return j.next(processor.Record[K, Out]{Key: key, Value: out, Timestamp: timestamp, Headers: headers})
		}
		if again, err := j.env.Failed(j.node, plan.Processing, try, err); !again {
			return err
		}
	}
}

// atTime emits the unmatched records that are due. It is called when event time advances without a record.
func (j *streamJoin[K, L, R, Out]) atTime(now int64) error {
	*j.observed, j.headers = max(*j.observed, now), nil
	return j.emitRest(&j.chunks)
}

// emitDue emits the unmatched records that can no longer match. For the argument after, see [unmatched.due].
func (j *streamJoin[K, L, R, Out]) emitDue(after int64, headers []processor.Header, chunks *plan.Portions) error {
	err := j.unmatched.due(*j.observed, after, chunks, func(key K, p *pair[L, R], timestamp int64) error {
		return j.emit(key, p, timestamp, headers)
	})
	if j.chunks.Stopped {
		if j.headers = nil; len(headers) > 0 {
			j.headers = plan.CloneHeaders(headers)
		}
	}
	return err
}

// emitRest continues a scan that stopped after a chunk.
func (j *streamJoin[K, L, R, Out]) emitRest(chunks *plan.Portions) error {
	j.chunks.Stopped = false
	_, err := j.unmatched.sendClosed(*j.observed, chunks, func(key K, p *pair[L, R], timestamp int64) error {
		return j.emit(key, p, timestamp, j.headers)
	})
	return err
}
