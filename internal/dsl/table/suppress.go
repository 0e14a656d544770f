// SPDX-License-Identifier: Apache-2.0

package table

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
)

// ErrBufferFull is ktable.ErrBufferFull.
var ErrBufferFull = errors.New("the buffer of Suppress is full")

// A Suppression holds the settings of a ktable.Suppression.
type Suppression struct {
	UntilClose bool
	Limit      time.Duration
	Records    int
	Bytes      int64
	Fail       bool
}

func (s Suppression) check(windowed bool) error {
	switch {
	case s.UntilClose && !windowed:
		return errors.New("suppress until windows close: the table has no windows that close")
	case s.Limit < 0 || s.Limit%time.Millisecond != 0:
		return fmt.Errorf("suppress: the limit %s is not a whole number of milliseconds", s.Limit)
	case s.Records < 0 || s.Bytes < 0:
		return errors.New("suppress: MaxRecords or MaxBytes is negative")
	}
	return nil
}

// A closeRule says when the windows of a table close.
type closeRule struct {
	end    func(key any) int64
	grace  int64 // ms from a window's end until it closes; 1 more if the end is inclusive
	length int64 // the maximum ms from a result's timestamp to its window's end
	merge  bool  // windows replace each other, as sessions do

	store *plan.Store // of the aggregation
	life  int64       // a window leaves the store when a record is this many ms later than one of its records
}

// Suppress implements ktable.KTable.Suppress.
func Suppress[K, V any](t *Table, name string, rule Suppression) *Table {
	flow.Check(t.changes.T, rule.check(t.closes != nil))
	var windows []*plan.Node
	out := buffered(latestVersions(t), "suppress", name, func(env plan.Env, _ *plan.Node, s *suppressor[K, V]) {
		s.until, s.wait = rule, rule.Limit.Milliseconds()
		if rule.UntilClose {
			s.windowEnd, s.wait = t.closes.end, t.closes.grace
		}
		for _, n := range windows {
			s.closes = append(s.closes, env.Observed(n))
		}
	})
	if out.changes.Node.DelayMs = rule.Limit.Milliseconds(); rule.UntilClose && t.closes != nil {
		out.changes.Node.DelayMs = t.closes.length + t.closes.grace
		windows = closeWindows(out.changes.Node, t.stores)
		// The number of rows is highest just before a close, with or without combining. Their size may peak at any update.
		if rule.Bytes == 0 && slices.Contains(windows, t.changes.Node) {
			out.changes.Node.NextClose = t.changes.Node.NextClose
		}
	}
	return out
}

// closeWindows returns the upstream aggregations that write the given stores and emit their updates. It records the
// given node as their [plan.Node.ClosedBy].
func closeWindows(by *plan.Node, stores []*plan.Store) (windows []*plan.Node) {
	for _, n := range by.Upstream() {
		if n.UsesWatermark && n.DelayMs == 0 && slices.Contains(stores, n.Stores[0]) {
			n.ClosedBy, windows = by, append(windows, n)
		}
	}
	return windows
}

// buffered adds an operator that holds the changes of t back in a store. In each task, the function setUp configures
// when the changes are emitted.
func buffered[K, V any](t *Table, op, name string, setUp func(plan.Env, *plan.Node, *suppressor[K, V])) *Table {
	what := fmt.Sprintf("store %q", name)
	keys, values := t.changes.KeySerde(what), flow.Values(t.changes.T, t.values, t.changes.Value, what)
	places, rows := bufferedKeySerde(serdeconv.Restore[K](keys)), bufferedChangeSerde(serdeconv.Restore[V](values))
	def := addKeyValueStore(t.changes.T, name, statestore.CodecOf(places), statestore.CodecOf(rows))
	def.Drains, def.Rows = true, plan.Rows{Format: plan.HeldRows, Suffix: keys.Suffix}
	def.Java = plan.Java{}
	def.Open = func(base statestore.BackingStore, opt statestore.Options) statestore.Core {
		return &bufferStore{KeyValueCore: statestore.NewKeyValueCore(name, statestore.CodecOf(places), statestore.CodecOf(rows), base, opt), suffix: keys.Suffix}
	}
	need := &oldValueNeed{upstream: []*oldValueNeed{t.old}}
	if t.rows != nil {
		need.require() // lookups return the values that were emitted
	}
	out := t.changes.Then(op, name, t.changes.Types, func(env plan.Env, n *plan.Node, next flow.Entry) flow.Entry {
		core := env.Store(name).(*bufferStore)
		s := &suppressor[K, V]{
			null: serdeconv.Restore[V](values).IsNull, observed: env.Observed(n), watermark: env.Watermark(n), next: flow.SendChanges[K, V](flow.Guard(env, n, next)),
			buffer: buffer[K, V]{keys: places, rows: rows, core: core, store: statestore.Typed[*statestore.KeyValueStore[bufferedKey[K], bufferedChange[V]]](core)},
		}
		core.ExpectChurn()
		setUp(env, n, s)
		s.buffer.countsBytes, core.of = s.until.Bytes > 0, &s.buffer.bufferState
		env.AtTime(n, s.nextDue, s.atTime)
		s.chunks.Rest = s.rest
		env.InPortions(n, &s.chunks)
		return flow.TakeChanges(s.process)
	}, def)
	out.Keys, out.Node.Use.TakesHeaders = keys, true
	return &Table{
		changes: out, values: values, old: need, closes: t.closes, emitsLate: t.emitsLate, oldUnreliable: t.oldUnreliable, windowRows: t.windowRows,
		rows: emittedRows[K, V](t.rows, name), stores: append([]*plan.Store{def}, t.stores...),
	}
}

// emittedRows returns a lookup of the values that were last emitted.
func emittedRows[K, V any](rows func(plan.Env) Lookup, name string) func(plan.Env) Lookup {
	if rows == nil {
		return nil
	}
	return func(env plan.Env) Lookup {
		up, store := typedRows[K, V](rows(env)), statestore.Typed[*statestore.KeyValueStore[bufferedKey[K], bufferedChange[V]]](env.Store(name))
		return untypedRows(func(key K) (opt.V[V], int64, error) {
			h, _, ok, err := store.Get(bufferedKey[K]{key: key})
			if err != nil || !ok {
				return up(key)
			}
			return h.old, h.timestamp, nil
		})
	}
}

// forever is the suppressor.wait for rows that stream time never releases.
const forever = math.MaxInt64

// A suppressor is a Suppress or an EmitEvery in one task.
type suppressor[K, V any] struct {
	until      Suppression
	key        K                   // a buffer for the argument of windowEnd
	windowEnd  func(key any) int64 // if nil, a row's time is the time of its first change
	wait       int64               // ms from a row's time until it is emitted
	forgets    bool                // drop a row that is deleted before it was ever emitted
	markShared Rows[K, V]          // if set, called before a row is emitted; see onlyBuffered
	null       func(V) bool        // nil if V has no null
	observed   *int64              // the highest watermark so far
	watermark  plan.Watermark
	closes     []*int64 // the observed times of the aggregations whose windows this operator closes
	next       flow.Next[K, flow.Change[V]]
	buffer     buffer[K, V]
	chunks     plan.Portions
	emptied    func() // set while all rows are being emitted, and called at the end
}

func (s *suppressor[K, V]) process(r processor.Record[K, flow.Change[V]]) error {
	if s.chunks.Stopped {
		if err := s.keepOrder(r.Key, r.Timestamp); err != nil {
			return err
		}
	}
	*s.observed = max(*s.observed, s.watermark.With(r.Timestamp))
	if err := s.buffer.load(); err != nil {
		return err
	}
	if err := s.hold(r); err != nil {
		return err
	}
	return s.release()
}

// keepOrder handles a change that arrives while due rows are still waiting for the next chunk of work. If the change
// would replace or overtake one of those rows, keepOrder emits them all first.
func (s *suppressor[K, V]) keepOrder(key K, at int64) error {
	if err := s.buffer.load(); err != nil {
		return err
	}
	c, err := s.buffer.cell(key)
	if err != nil {
		return err
	}
	if s.windowEnd != nil {
		at = s.endOf(key)
	}
	if c.OK {
		at = min(at, c.Value.at)
	}
	if at > *s.observed-s.wait {
		return nil
	}
	return s.sendDue(nil)
}

// rest emits the next chunk of rows. Many due rows are emitted in chunks, with commits in between.
func (s *suppressor[K, V]) rest() error {
	if !s.buffer.loaded { // stay spilled, because building an index would delete all time rows at once
		if err := s.buffer.read(true); err != nil {
			return err
		}
	}
	if s.emptied != nil {
		return s.sendAll()
	}
	return s.release()
}

// nextDue returns a time before which no row is due.
func (s *suppressor[K, V]) nextDue() int64 {
	switch {
	case s.wait == forever:
		return forever
	case !s.buffer.loaded:
		return 0
	}
	return plan.After(s.buffer.first, s.wait)
}

// atTime emits the due rows when event time advances without a record. The emitted windows accept no more records.
func (s *suppressor[K, V]) atTime(now int64) error {
	*s.observed = max(*s.observed, now)
	for _, observed := range s.closes {
		*observed = max(*observed, now)
	}
	if err := s.buffer.load(); err != nil {
		return err
	}
	return s.release()
}

// hold puts a change into the buffer. It replaces an earlier change of the same row.
func (s *suppressor[K, V]) hold(r processor.Record[K, flow.Change[V]]) error {
	c, err := s.buffer.cell(r.Key)
	if err != nil {
		return err
	}
	now := bufferedChange[V]{at: r.Timestamp, timestamp: r.Timestamp, headers: r.Headers, old: r.Value.Old, now: r.Value.New}
	if c.OK {
		now.at, now.old = c.Value.at, c.Value.old
	} else if s.windowEnd != nil {
		now.at = s.endOf(r.Key)
	}
	if s.forgets && !now.old.OK && !now.now.OK {
		return s.buffer.remove(c, r.Timestamp)
	}
	return s.buffer.set(c, now)
}

// endOf returns the end of the window of a key.
func (s *suppressor[K, V]) endOf(key K) int64 {
	s.key = key
	return s.windowEnd(&s.key)
}

func (s *suppressor[K, V]) full() bool {
	return s.until.Records > 0 && s.buffer.count > s.until.Records || s.until.Bytes > 0 && s.buffer.bytes > s.until.Bytes
}

// release emits the due rows, and then the oldest rows while the buffer is over its limit.
func (s *suppressor[K, V]) release() error {
	if s.hasDue() && !s.chunks.Stopped {
		if err := s.sendDue(&s.chunks); err != nil {
			return err
		}
	}
	if s.chunks.Stopped && s.full() { // emit all due rows first, so that they do not count towards the limit
		if err := s.sendDue(nil); err != nil {
			return err
		}
	}
	for s.full() {
		if s.until.Fail {
			return fmt.Errorf("%d rows of %d bytes: %w", s.buffer.count, s.buffer.bytes, ErrBufferFull)
		}
		if err := s.buffer.takeOldest(max(*s.observed, 0), s.send); err != nil {
			return err
		}
	}
	return nil
}

func (s *suppressor[K, V]) hasDue() bool {
	return s.wait != forever && s.buffer.first <= *s.observed-s.wait
}

// sendDue emits one chunk of the due rows, or all of them if p is nil.
func (s *suppressor[K, V]) sendDue(p *plan.Portions) error {
	if !s.hasDue() {
		return nil
	}
	return s.buffer.takeUpTo(*s.observed-s.wait, max(*s.observed, 0), p, s.send)
}

// send emits a row that has left the buffer.
func (s *suppressor[K, V]) send(key K, h bufferedChange[V]) error {
	if s.until.UntilClose && (!h.now.OK || s.null != nil && s.null(h.now.Value)) {
		return nil
	}
	if s.markShared != nil {
		if _, _, err := s.markShared(key); err != nil {
			return err
		}
	}
	return s.next(processor.Record[K, flow.Change[V]]{
		Key: key, Value: flow.Change[V]{Old: h.old, New: h.now}, Timestamp: h.timestamp, Headers: h.headers,
	})
}
