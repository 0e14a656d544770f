// SPDX-License-Identifier: Apache-2.0

package table

import (
	"fmt"
	"math"
	"time"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
)

// requireExpiry reports a topology error unless exactly one of Expire and NoExpiry is set. It is for stores that are
// filled from windows.
func (o Options) requireExpiry(t *processor.Topology, what string) {
	if o.Expire.OK == o.NoExpiry {
		plan.GraphOf(t).Fail(plan.Site(), "%s: windows end without a deletion, so their rows would pile up. Give it exactly one of the options "+
			"ktable.Expire, well beyond size and grace, and ktable.NoExpiry, which keeps them forever", what)
	}
}

// An expiryRule says when the rows of a table expire.
type expiryRule struct {
	ms   int64
	node *plan.Node
	// watched makes the expiry operator publish the timestamp of each row that is about to change. [EarlierRows] reads
	// that timestamp from the operator's [plan.Env.Observed] variable.
	watched bool
}

// addExpiry adds the operator that deletes the expired rows of a store, if a time to live is given. Call it before
// adding the operator that writes the store, so that the expiry operator receives each record first.
//
// The operator emits the deletions, or passes them to the argument pending if that is not nil. The returned function
// merges the deletions into the changes of the table.
func addExpiry(in flow.Stream, rows *plan.Store, value *statestore.Type, after opt.V[time.Duration], pending *pendingUpdates) func(*Table) *Table {
	if !after.OK {
		return func(t *Table) *Table { return t }
	}
	what, ms := fmt.Sprintf("store %q", rows.Name), after.Value.Milliseconds()
	if ms < 1 {
		plan.GraphOf(in.T).Fail(plan.Site(), "%s: rows can't expire after %s, which is less than a millisecond", what, after.Value)
	}
	keys := in.KeySerde(what)
	alarms := addKeyTimers(in.T, rows.Name+"-expiry", keys.Suffix)
	rows.Rules.RetentionMs = ms
	rows.Drains = true // reprocessing the input would not emit a lost deletion again
	life := &expiryRule{ms: ms}
	deletions := in.Then("expire", alarms.Name, in.With(value), func(env plan.Env, n *plan.Node, next flow.Entry) flow.Entry {
		e := &expirer{life: ms, reached: plan.NoTime, keys: keys, rows: storeOf(env, rows.Name), value: value, expiredKey: in.Key.New(), expiredValue: value.New()}
		e.timers = openKeyTimers(env.Store(alarms.Name), e.rows.PrefetcherOf(nil, nil))
		if e.env, e.watermark = env, env.Watermark(n); life.watched {
			e.replaced = env.Observed(n)
		}
		if pending == nil {
			e.rows.ExpectChurn()
			e.next = flow.Guard(env, n, next)
		} else { // the next commit finds each deletion in the store
			e.next = pending.keeper(env)
		}
		e.chunks.Rest, e.chunks.Expires = func() error { return e.expire(e.now()) }, true
		e.chunks.Crowded = e.crowded
		env.InPortions(n, &e.chunks)
		env.AtTime(n, func() int64 { return plan.After(e.timers.next(), ms) }, e.advance)
		e.node = n
		e.punctuate()
		e.endSweep = env.Schedule(n, plan.Schedule{Wall: true, Every: sweepEvery, Start: plan.NoTime}, func(int64) error { return e.sweep(e.now()) })
		return func(r flow.Record) error { return e.beforeUpdate(r.Key, r.Timestamp) }
	}, rows, alarms)
	life.node, deletions.Node.UsesStreamTime, deletions.Node.Expires = deletions.Node, true, true
	return func(t *Table) *Table {
		t.changes = flow.Merge(t.changes, deletions)
		t.asOf, t.expiry = unexpired(t.rows, ms), life
		return t
	}
}

// unexpired returns a lookup that hides expired rows from a stream's records. Such a row can still be in the store if
// the record that looks it up has just advanced stream time past its expiry.
func unexpired(rows func(plan.Env) Lookup, life int64) func(plan.Env) AsOf {
	return func(env plan.Env) AsOf {
		find := rows(env)
		return func(key any, _ int64) (any, error) {
			row, timestamp, err := find(key)
			if timestamp+life <= env.StreamTime() {
				row = nil
			}
			return row, err
		}
	}
}

// An expirer deletes the expired rows of one task. Each row has a timer that fires no later than the row expires. An
// update does not move the timer. If the timer fires too early, the method check moves it.
type expirer struct {
	life   int64
	keys   serdecore.Untyped
	rows   *statestore.KeyValueCore
	timers *keyTimers
	next   flow.Entry // nil if deletions are not forwarded
	key    []byte     // encoded; reused

	value                    *statestore.Type
	expiredKey, expiredValue any // reused buffers for a deletion

	env       plan.Env
	node      *plan.Node
	cancel    func() // cancels the punctuation
	watermark plan.Watermark
	reached   int64  // the highest watermark so far
	replaced  *int64 // nil unless expiryRule.watched

	swept    []byte // the key at which the sweep continues
	allTimed bool   // the sweep has ended, so every row has a timer
	endSweep func()

	chunks plan.Portions
}

// now returns the time by which rows expire. That is stream time, unless downstream windows rely on the timestamps of
// the deletions. Then it is the operator's own watermark.
func (e *expirer) now() int64 {
	if e.watermark.Follows && !e.watermark.Lapsed() {
		return e.reached
	}
	return e.env.StreamTime()
}

// punctuate schedules expiry for each advance of stream time, starting after the current record.
func (e *expirer) punctuate() {
	e.cancel = e.env.Schedule(e.node, plan.Schedule{Every: 1, Start: plan.NoTime}, func(at int64) error { return e.expire(min(at, e.now())) })
}

// advance moves the watermark without a record.
func (e *expirer) advance(to int64) error {
	e.reached = max(e.reached, to)
	return e.expire(to)
}

// beforeUpdate runs before a record changes the row of key.
func (e *expirer) beforeUpdate(key any, timestamp int64) (err error) {
	e.reached = max(e.reached, e.watermark.With(timestamp))
	if err := e.expire(e.now()); err != nil || e.keys.IsNull(key) {
		return err
	}
	if timestamp+e.life <= e.now() { // the row is expired on arrival: delete it after this record, not whenever the sweep runs
		e.cancel()
		e.punctuate()
	}
	if e.allTimed || e.replaced != nil {
		if e.hasRow(key) && e.allTimed {
			return nil
		}
	}
	if e.key, err = e.keys.Append(e.key[:0], key); err != nil {
		return err
	}
	return e.timers.set(e.key, timestamp)
}

// hasRow reports whether key has a row, and puts the row's timestamp into e.replaced. An existing row needs no new
// timer, because its timestamp never decreases. hasRow ignores errors: the next operator reads the same row.
func (e *expirer) hasRow(key any) bool {
	c, err := e.rows.Entry(key)
	if err == nil && e.replaced != nil {
		*e.replaced = c.Timestamp
	}
	return err == nil && c.OK
}

// expire deletes the rows that have expired by now.
func (e *expirer) expire(now int64) error {
	for now != plan.NoTime {
		encoded, at, ok, err := e.timers.take(now - e.life)
		if err == nil && ok {
			err = e.check(encoded, at)
		}
		if err != nil || !ok || e.chunks.EndsAfter(1) {
			return err
		}
	}
	return nil
}

// crowded implements [plan.Portions.Crowded]. It returns 0 if the given number of rows is overdue already, for example
// after a new version of the program has shortened the time to live.
func (e *expirer) crowded(rows int) int64 {
	if e.watermark.Follows { // the operator's timer runs before the record anyway
		return math.MaxInt64
	}
	if at := min(e.timers.crowded(rows), math.MaxInt64-e.life) + e.life; at > e.now() {
		return at
	}
	return 0
}

// check deletes the row of a timer that has fired, or moves the timer if the row was updated since.
func (e *expirer) check(encoded []byte, at int64) error {
	if err := e.rows.DecodeKey(e.expiredKey, encoded); err != nil {
		return fmt.Errorf("a row that expires: %w", err)
	}
	c, err := e.rows.EntryAt(encoded)
	if err != nil {
		return err
	}
	if c.OK && c.Timestamp > at {
		return e.timers.move(encoded, at, c.Timestamp)
	}
	if err := e.timers.remove(encoded, at); err != nil || !c.OK {
		return err
	}
	r := flow.Record{Key: e.expiredKey, Old: flow.Keep(e.value, e.expiredValue, e.rows.Value(c)), Timestamp: c.Timestamp + e.life}
	if e.replaced != nil {
		*e.replaced = c.Timestamp
	}
	if e.rows.Set(c, nil, r.Timestamp); e.next == nil {
		return nil
	}
	return e.next(r)
}

// A sweep reads sweepRows rows every sweepEvery ms, which leaves most of a worker's time for records.
const sweepRows, sweepEvery = 2048, 100

// sweep checks the next batch of rows, and sets any missing timers. The batches cover the table once after each start.
// A row lacks its timer if it predates the Expire option, or if a crash under at-least-once has lost the timer.
func (e *expirer) sweep(now int64) (err error) {
	sc, err := e.rows.Raw().Scan(statestore.Span{First: e.swept})
	if err != nil {
		return err
	}
	defer sc.Close()
	for range sweepRows {
		if !sc.Next() {
			e.endSweep()
			e.allTimed = sc.Err() == nil
			break
		}
		e.swept = append(e.swept[:0], sc.Place()...)
		if err := e.timers.repair(e.swept, sc.Timestamp()); err != nil {
			return err
		}
	}
	if sc.Err() != nil {
		return sc.Err()
	}
	return e.expire(now)
}
