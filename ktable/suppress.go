// SPDX-License-Identifier: Apache-2.0

package ktable

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/millrace/millrace/internal/flow"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
)

// ErrBufferFull says that the buffer of [KTable.Suppress] is full, and that no change may be sent on
// early.
var ErrBufferFull = errors.New("the buffer of Suppress is full")

// A Suppression says how long [KTable.Suppress] holds changes back. It follows Suppressed of Kafka
// Streams (KIP-328).
type Suppression struct {
	untilClose bool
	limit      time.Duration
	records    int
	bytes      int64
	fail       bool
}

// UntilWindowCloses holds the results of a window back until stream time passes its end by the grace
// period, for a session by its gap as well. Only the last result of each window is sent on. The table
// must have time windows or sessions. A full buffer ends the processing with [ErrBufferFull], since a
// result sent on early would not be the last.
func UntilWindowCloses() Suppression { return Suppression{untilClose: true, fail: true} }

// UntilTimeLimit holds the changes of a row back until stream time is limit past the first of them, and
// then sends the latest on. A limit of 0 holds nothing back.
func UntilTimeLimit(limit time.Duration) Suppression { return Suppression{limit: limit} }

// MaxRecords limits the buffer to so many rows. If it has more, the oldest are sent on early. 0, the
// default, is no limit.
func (s Suppression) MaxRecords(rows int) Suppression {
	s.records = rows
	return s
}

// MaxBytes limits the buffer to so many bytes of encoded keys and values, with the same effect as
// MaxRecords.
func (s Suppression) MaxBytes(bytes int64) Suppression {
	s.bytes = bytes
	return s
}

// FailWhenFull makes a full buffer end the processing with [ErrBufferFull].
func (s Suppression) FailWhenFull() Suppression {
	s.fail = true
	return s
}

func (s Suppression) check(windowed bool) error {
	switch {
	case s.untilClose && !windowed:
		return errors.New("suppress until windows close: the table has no windows that close")
	case s.limit < 0 || s.limit%time.Millisecond != 0:
		return fmt.Errorf("suppress: the limit %s is not a whole number of milliseconds", s.limit)
	case s.records < 0 || s.bytes < 0:
		return errors.New("suppress: a bound of the buffer is below 0")
	}
	return nil
}

// closes says when the windows of a table close.
type closes[K any] struct {
	end   func(K) int64
	grace int64 // ms from end until the window closes, one more where end is part of the window
	merge bool  // windows replace each other, as sessions do
}

// Suppress returns a table whose changes are held back and then sent on, of each row only the latest.
// They are kept in a store of that name, with a changelog. A row that is sent on has the timestamp and
// the headers of its last change. Its old value is the one that was sent on before. (Kafka Streams
// sends the one before the last change.)
//
// Deletions are sent on as well, except with [UntilWindowCloses]: there no earlier result was sent on.
//
// (S is Suppression. As a type parameter it keeps this code out of programs that do not use it.)
func (t *KTable[K, V]) Suppress[S interface{ Suppression }](name string, until S) *KTable[K, V] {
	rule := Suppression(until)
	flow.Check(t.changes.T, rule.check(t.closes != nil))
	return buffered(latest(t), "suppress", name, func(_ plan.Env, _ *plan.Node, s *suppressing[K, V]) {
		s.until, s.wait = rule, rule.limit.Milliseconds()
		if rule.untilClose {
			s.windowEnd, s.wait = t.closes.end, t.closes.grace
		}
	})
}

// buffered adds a step that holds the changes of t back in a store. setUp says, in each task, when they are sent on.
func buffered[K, V any](t *KTable[K, V], op, name string, setUp func(plan.Env, *plan.Node, *suppressing[K, V])) *KTable[K, V] {
	what := fmt.Sprintf("store %q", name)
	keys, values := t.changes.KeySerde(what), flow.Values(t.changes.T, t.values, what)
	places, rows := heldPlaces(keys), heldRows(values)
	def := keyValue(t.changes.T, name, places, rows)
	def.Drains, def.Rows = true, plan.Rows{Format: plan.HeldRows, Suffix: keys.Suffix}
	def.Java = plan.Java{}
	need := &oldNeed{of: []*oldNeed{t.old}}
	if t.rows != nil {
		need.require() // rows are looked up by the values that were sent on
	}
	out := flow.Then(t.changes, op, name, func(env plan.Env, n *plan.Node, next flow.Next[K, flow.Change[V]]) flow.Next[K, flow.Change[V]] {
		s := &suppressing[K, V]{
			places: places, rows: rows, null: values.IsNull,
			store: env.Store(name).(*state.KeyValueStore[heldPlace[K], held[V]]), observed: env.Observed(n), next: flow.Guard(env, n, next),
		}
		setUp(env, n, s)
		env.AtTime(n, s.atTime)
		return s.process
	}, def)
	out.Keys = keys
	return &KTable[K, V]{
		changes: out, values: values, old: need, closes: t.closes, lags: t.lags, vague: t.vague,
		rows: heldBack[K, V](t.rows, name), stores: append([]*plan.Store{def}, t.stores...),
	}
}

// heldBack returns a lookup of the values that were sent on.
func heldBack[K, V any](rows func(plan.Env) Rows[K, V], name string) func(plan.Env) Rows[K, V] {
	if rows == nil {
		return nil
	}
	return func(env plan.Env) Rows[K, V] {
		up, store := rows(env), env.Store(name).(*state.KeyValueStore[heldPlace[K], held[V]])
		return func(key K) (opt.V[V], int64, error) {
			h, _, ok, err := store.Get(heldPlace[K]{key: key})
			if err != nil || !ok {
				return up(key)
			}
			return h.old, h.timestamp, nil
		}
	}
}

// forever is the wait of rows that stream time does not send on.
const forever = math.MaxInt64

// A suppressing is a Suppress or an EmitEvery in one task.
type suppressing[K, V any] struct {
	until     Suppression
	windowEnd func(K) int64 // nil: the time of a row is that of its first change
	wait      int64         // ms from the time of a row in the buffer until it is sent on
	forgets   bool          // a row that is deleted before it was ever sent on leaves the buffer
	lend      Rows[K, V]    // if set, it is called before a row is sent on; see onlyBuffered
	places    serde.Serde[heldPlace[K]]
	rows      serde.Serde[held[V]]
	null      func(V) bool // nil where V has no null
	store     *state.KeyValueStore[heldPlace[K], held[V]]
	observed  *int64 // highest timestamp seen
	next      flow.Next[K, flow.Change[V]]

	loaded bool  // the fields below are valid
	count  int   // rows in the buffer
	bytes  int64 // their size, if it is limited
	first  int64 // no row has an earlier time
	ahead  int64 // ms by which the last scan went beyond what was due, if it found nothing there
	buf    []byte
}

func (s *suppressing[K, V]) process(r processor.Record[K, flow.Change[V]]) error {
	*s.observed = max(*s.observed, r.Timestamp)
	if err := s.loadBuffer(); err != nil {
		return err
	}
	if err := s.hold(r); err != nil {
		return err
	}
	return s.release()
}

// atTime sends on what is due while all inputs are idle.
func (s *suppressing[K, V]) atTime(streamTime int64) error {
	*s.observed = max(*s.observed, streamTime)
	if err := s.loadBuffer(); err != nil {
		return err
	}
	return s.release()
}

// loadBuffer reads the committed buffer before its first use, to count its rows. It also repairs what
// an unfinished commit has left in the changelog.
func (s *suppressing[K, V]) loadBuffer() error {
	if s.loaded {
		return nil
	}
	s.first = math.MaxInt64
	sc := s.store.Range(opt.None[heldPlace[K]](), opt.Some(heldPlace[K]{timed: true, at: math.MinInt64, bare: true}), state.Forward)
	defer sc.Close() //nolint:errcheck // Err has told
	for sc.Next() {
		p, h := sc.Key(), sc.Value()
		if p.timed {
			break
		}
		size, err := s.size(p, h)
		if err != nil {
			return err
		}
		s.count, s.bytes, s.first = s.count+1, s.bytes+size, min(s.first, h.at)
		if err := s.store.Put(heldPlace[K]{timed: true, at: h.at, key: p.key}, held[V]{mark: true}, h.timestamp); err != nil {
			return err
		}
	}
	s.loaded = sc.Err() == nil
	return sc.Err()
}

// hold puts a change into the buffer. It replaces an earlier change of the same row.
func (s *suppressing[K, V]) hold(r processor.Record[K, flow.Change[V]]) error {
	place := heldPlace[K]{key: r.Key}
	c, err := s.store.Cell(place)
	if err != nil {
		return err
	}
	now := held[V]{at: r.Timestamp, timestamp: r.Timestamp, headers: r.Headers, old: r.Value.Old, now: r.Value.New}
	if s.windowEnd != nil {
		now.at = s.windowEnd(r.Key)
	}
	added := !c.OK
	if !added {
		now.at, now.old = c.Value.at, c.Value.old
		size, err := s.size(place, c.Value)
		if err != nil {
			return err
		}
		s.bytes -= size
	}
	if s.forgets && !now.old.OK && !now.now.OK {
		if added {
			return nil
		}
		s.count--
		s.store.Unset(c, r.Timestamp)
		return s.store.Delete(heldPlace[K]{timed: true, at: now.at, key: r.Key}, r.Timestamp)
	}
	size, err := s.size(place, now)
	if err != nil {
		return err
	}
	s.bytes += size
	s.store.Set(c, now, r.Timestamp)
	if !added {
		return nil
	}
	s.count++
	s.first = min(s.first, now.at)
	// A new cell that is deleted before the next commit leaves no tombstone in the changelog.
	if c, err = s.store.NewCell(heldPlace[K]{timed: true, at: now.at, key: r.Key}); err == nil {
		s.store.Set(c, held[V]{mark: true}, r.Timestamp)
	}
	return err
}

// size returns what a row adds to bytes, 0 if bytes are not limited.
func (s *suppressing[K, V]) size(p heldPlace[K], h held[V]) (int64, error) {
	if s.until.bytes == 0 {
		return 0, nil
	}
	b, err := s.places.Append(s.buf[:0], p)
	if err == nil {
		b, err = s.rows.Append(b, h)
	}
	s.buf = b[:0]
	return int64(len(b)), err
}

func (s *suppressing[K, V]) full() bool {
	return s.until.records > 0 && s.count > s.until.records || s.until.bytes > 0 && s.bytes > s.until.bytes
}

// release sends on the rows that are due, and then the oldest while the buffer is too full.
func (s *suppressing[K, V]) release() error {
	due := *s.observed - s.wait
	if s.wait != forever && s.first <= due {
		if err := s.sendDue(due); err != nil {
			return err
		}
	}
	for s.full() {
		if s.until.fail {
			return fmt.Errorf("%d rows of %d bytes: %w", s.count, s.bytes, ErrBufferFull)
		}
		if err := s.sendOldest(); err != nil {
			return err
		}
	}
	return nil
}

// sendDue sends on the rows up to the time due. Its scan goes further, to learn when the next row is due: twice as
// far each time that it finds none.
func (s *suppressing[K, V]) sendDue(due int64) error {
	s.ahead = min(2*s.ahead+1, mostAhead)
	to := due + s.ahead
	next := to + 1
	err := s.each(s.first, to, func(p heldPlace[K]) (bool, error) {
		if p.at > due {
			next, s.ahead = p.at, 0
			return false, nil
		}
		return true, s.send(p)
	})
	if err != nil {
		return err
	}
	if s.first = next; s.count == 0 {
		s.first = math.MaxInt64
	}
	return nil
}

// mostAhead is how far a scan goes beyond what is due, at most: a minute, in ms.
const mostAhead = 60_000

// sendOldest sends the first row on. It scans spans of growing length, because a scan copies the rows
// of the open layer in its span.
func (s *suppressing[K, V]) sendOldest() error {
	for length := int64(1); ; length *= 2 {
		to := s.first + length - 1
		if length <= 0 || to < s.first {
			to = math.MaxInt64
		}
		sent := false
		err := s.each(s.first, to, func(p heldPlace[K]) (bool, error) {
			sent, s.first = true, p.at
			return false, s.send(p)
		})
		if err != nil || sent || to == math.MaxInt64 {
			return err
		}
		s.first = to + 1
	}
}

// each calls fn for the rows with times between from and to, both included, in order of time and key,
// until fn returns false.
func (s *suppressing[K, V]) each(from, to int64, fn func(heldPlace[K]) (bool, error)) error {
	end := opt.None[heldPlace[K]]()
	if to < math.MaxInt64 {
		end = opt.Some(heldPlace[K]{timed: true, at: to + 1, bare: true})
	}
	sc := s.store.Range(opt.Some(heldPlace[K]{timed: true, at: from, bare: true}), end, state.Forward)
	defer sc.Close() //nolint:errcheck // Err has told
	for sc.Next() {
		p := sc.Key()
		if p.at > to {
			break
		}
		if more, err := fn(p); err != nil || !more {
			return err
		}
	}
	return sc.Err()
}

// send removes a row from the buffer and sends it on.
func (s *suppressing[K, V]) send(p heldPlace[K]) error {
	place := heldPlace[K]{key: p.key}
	h, _, ok, err := s.store.Get(place)
	if err != nil {
		return err
	}
	if err := s.store.Delete(p, max(*s.observed, 0)); err != nil {
		return err
	}
	if !ok || h.at != p.at { // left by an unfinished commit
		return nil
	}
	size, err := s.size(place, h)
	if err != nil {
		return err
	}
	s.count, s.bytes = s.count-1, s.bytes-size
	if err := s.store.Delete(place, max(*s.observed, 0)); err != nil {
		return err
	}
	if s.until.untilClose && (!h.now.OK || s.null != nil && s.null(h.now.Value)) {
		return nil
	}
	if s.lend != nil {
		if _, _, err := s.lend(p.key); err != nil {
			return err
		}
	}
	return s.next(processor.Record[K, flow.Change[V]]{
		Key: p.key, Value: flow.Change[V]{Old: h.old, New: h.now}, Timestamp: h.timestamp, Headers: h.headers,
	})
}
