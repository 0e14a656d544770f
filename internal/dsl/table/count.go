// SPDX-License-Identifier: Apache-2.0

package table

import (
	"cmp"
	"fmt"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/dsl/panes"
	"github.com/millrace/millrace/internal/dsl/timers"
	"github.com/millrace/millrace/internal/dsl/windowspec"
	"github.com/millrace/millrace/internal/encoding/rawbytes"
	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/window"
)

// AggregateCount adds an aggregation of a grouped stream over count windows, with a store of that name.
//
// If the aggregates can be merged, the windows overlap and only complete windows are emitted, the store holds one
// aggregate per pane. A pane is a run of records whose length is the greatest common divisor of the windows' size and
// step. A record then updates one pane. Otherwise the store holds one aggregate per window.
func AggregateCount[K, A any](in flow.Stream, op, name string, spec windowspec.Count, updater Updater, merge Merging[A], options *Options) *Table {
	o := *options
	what := fmt.Sprintf("store %q", name)
	untypedKeys := in.KeySerde(what)
	updater, results := updater.prepare(in, o, what)
	keys, values := serdeconv.Restore[K](untypedKeys), serdeconv.Restore[A](results)
	o.reject(in.T, "count windows", "Versioned", "Expire")
	if o.Retention != 0 {
		plan.GraphOf(in.T).Fail(plan.Site(), "%s: a retention applies only to time windows and sessions; a count window is kept until it is complete", what)
	}
	unit := int64(0)
	if merge.Join != nil && o.Emit == window.OnClose && spec.Step() < spec.Size() {
		unit = spec.Pane()
	}
	places, rows := countKeySerde(keys), countRowSerde(values, name, spec, unit)
	def := plan.GraphOf(in.T).AddStore(&plan.Store{
		Name: name, Site: plan.Site(), Rows: plan.Rows{Format: plan.CountRows, Suffix: keys.Suffix},
		Rules: plan.Rules{Stamps: fmt.Sprintf("windows of %d records every %d, in pieces of %d", spec.Size(), spec.Step(), unit)},
		Open: func(base statestore.BackingStore, opt statestore.Options) statestore.Core {
			return statestore.NewKeyValueCore(name, statestore.CodecOf(places), statestore.CodecOf(rows), base, opt)
		},
		Prefetchers: countPrefetchers,
	})
	need, nullValue := &oldValueNeed{}, flow.NullTest(in.Nulls())
	out := in.ThenDirect(op, name, flow.TypesOf[window.CountKey[K], A](), func(env plan.Env, n *plan.Node, next flow.Entry) (self flow.Entry) {
		c := &countAggregation[K, A]{
			here: flow.PlaceOf(env, n), env: env, node: n, nullKey: keys.IsNull, nullValue: nullValue,
			size: spec.Size(), every: spec.Step(), unit: unit, orAfter: spec.OrAfterMs(), updater: typedUpdater[A]{untyped: updater.forTask(env, n, emitsEachUpdate(o.Emit, n, 0) && updater.exposes(n, need))}, emit: o.Emit,
			length: cmp.Or(unit, spec.Step()), keys: keys, plainKeys: untypedKeys.Traits().AppendsVerbatim, merge: &panes.Merger[A]{Join: joining(updater, merge.Join)},
			store: statestore.Typed[*statestore.KeyValueStore[countKey[K], countRow[A]]](env.Store(name)),
			next:  flow.SendChanges[window.CountKey[K], A](flow.Guard(env, n, updater.sharing(next))),
		}
		core := statestore.KeyValueCoreOf(env.Store(name))
		core.ExpectChurn()
		c.finish = flow.Guard(env, n, c.finished)
		if overlap := c.size / c.every; unit > 0 && overlap >= minOverlapToCache {
			c.nests = merge.Nests && overlap >= minOverlapToNest
			c.enablePaneCache(core, rows)
		}
		if o.Emit == window.OnCommit {
			env.AtCommit(n, c.emitDirty)
		}
		c.clock = env.Clock(n, c.expire)
		if c.orAfter > 0 {
			scan := timers.InvertedScan(c.store, countTimerKey[K], func(p countKey[K]) (int64, K) { return p.at, p.key })
			c.timers = timers.NewKeyQueue(scan, c.saveTimer, keys.Append, countPrefetchers(core)...)
			env.AtCommit(n, c.timers.Save)
			c.clock.Due, c.chunks = c.timers.Next(), c.clock.Portions(c.timers.Crowded)
			env.InPortions(n, &c.chunks)
		}
		return func(r flow.Record) error {
			if c.here.Diverts() {
				return c.here.Trace(r, self)
			}
			return c.process(&r)
		}
	}, def)
	out.Keys, out.Node.Use = serdeconv.Erase(window.CountKeys(keys)), updater.use(untypedKeys, o.Emit)
	out.Node.Untimely = o.Emit == window.OnCommit
	if out.Node.DelayMs = spec.OrAfterMs(); spec.OrAfterMs() != 0 { // timers retain their keys
		out.Node.Use.BorrowsKeys = false
	}
	return &Table{changes: out, values: results, old: need, oldUnreliable: o.Emit == window.OnCommit, windowRows: true}
}

// A countAggregation is an aggregation over count windows in one task.
//
// The windows and the records of a key are numbered from 0, and window w starts with record w*c.every. The store holds
// numbered pieces. A piece is the aggregate of one pane of c.unit records, or of one window if c.unit is 0. Each key
// also has a head: a row with its counters. A cell is the entry of a row in the store's cache.
//
// The program's functions run before a record changes any state, so a function that fails leaves the state unchanged.
type countAggregation[K, A any] struct {
	here                       flow.Place
	env                        plan.Env
	node                       *plan.Node
	nullKey                    func(K) bool   // nil if K has no null
	nullValue                  func(any) bool // nil if the value type has no null
	ownKey                     K              // a copy of a key whose memory the source will reuse
	size, every, unit, orAfter int64
	length                     int64 // records from the start of one piece to the start of the next
	updater                    typedUpdater[A]
	merge                      *panes.Merger[A]
	merged                     *panes.Cache[A] // nil if each result reads all its panes
	nests                      bool            // results are built from cached merges of panes
	keys                       serde.Serde[K]
	plainKeys                  bool   // a key is its own encoding
	encoded                    []byte // an encoded key; reused
	emit                       window.EmitMode
	store                      *statestore.KeyValueStore[countKey[K], countRow[A]]
	next                       flow.Next[window.CountKey[K], flow.Change[A]]
	finish                     flow.Next[window.CountKey[K], int64]
	changes                    []pieceChange[A] // made by the current record
	timers                     *timers.Queue[K] // one per key, if windows time out
	clock                      *plan.Clock
	chunks                     plan.Portions
}

// A pieceChange is the effect of one record on one piece.
type pieceChange[A any] struct {
	number, start int64
	old, value    opt.V[A]
	timestamp     int64 // the highest of the piece's records
}

func (ch *pieceChange[A]) row() countRow[A] { return countRow[A]{start: ch.start, value: ch.value} }

func (c *countAggregation[K, A]) process(r *flow.Record) error {
	c.here.Enter()
	if c.nullKey != nil && c.nullKey(*r.Key.(*K)) {
		c.env.Drop(c.node, "null key")
		return nil
	}
	if c.nullValue != nil && c.nullValue(r.Value) {
		c.env.Drop(c.node, "null value")
		return nil
	}
	if c.clock.See(r.Timestamp) {
		if err := c.expire(c.clock.Now); err != nil {
			return err
		}
	}
	now := c.clock.Now
	cell, err := c.head(*r.Key.(*K), now)
	if err != nil {
		return err
	}
	if piece := c.onlyPiece(&cell.Value); piece != nil {
		piece.Value.value = c.updater.apply(c.updater.untyped.updateFunc(piece.Lent()), piece.Value.value, r.Value)
		c.store.Update(piece, max(piece.Timestamp, r.Timestamp))
		cell.Value.count++
		c.store.Update(cell, now)
		return nil
	}
	return c.count(r, cell, now)
}

// onlyPiece is the fast path for most records. It returns the cell of a piece if the key's next record only updates
// that piece: the record starts and ends no window, sets no timer, and emits nothing. Otherwise it returns nil.
func (c *countAggregation[K, A]) onlyPiece(head *countRow[A]) *statestore.Cell[countRow[A]] {
	if c.emit == window.OnUpdate || c.orAfter > 0 && head.timer == 0 || head.count+1 == head.oldest*c.every+c.size {
		return nil
	}
	if has := head.count - head.newestAt*c.length; has <= 0 || has >= c.length || c.unit == 0 && head.newestAt != head.oldest {
		return nil
	}
	if piece := c.store.Bookmarked(head.newest); piece != nil && piece.OK {
		return piece
	}
	return nil
}

// count adds a record to its windows, in the general case. cell is the cell of the key's head.
func (c *countAggregation[K, A]) count(r *flow.Record, cell *statestore.Cell[countRow[A]], now int64) (err error) {
	head, headCell := cell.Value, c.store.Bookmark(cell)
	if err := c.take(r, &head, now); err != nil {
		return err
	}
	if head.count%c.every == 0 {
		head.start = now
	}
	head.count++
	w := window.CountKey[K]{Key: *r.Key.(*K), Index: head.oldest}
	full := head.count == w.Index*c.every+c.size
	var result panes.Part[A]
	if full {
		if result, err = c.result(*r.Key.(*K), w.Index, head.count); err != nil {
			return err
		}
		w.Start = result.Start
	}
	if err := c.write(*r.Key.(*K), &head, full, now); err != nil {
		return err
	}
	if cell = c.store.Bookmarked(headCell); cell != nil {
		c.store.Set(cell, head, now)
	} else if err := c.store.Put(countKey[K]{kind: countHead, key: *r.Key.(*K)}, head, now); err != nil {
		return err
	}
	switch {
	case c.emit == window.OnUpdate:
		return c.update(r)
	case !result.Value.OK:
		return nil
	case c.node.Use.BorrowsKeys: // downstream operators may retain the key
		c.ownKey = w.Key
		rawbytes.TargetOf(&c.ownKey).Set(rawbytes.Clone(rawbytes.Bytes(&c.ownKey)))
		w.Key = c.ownKey
	}
	return c.next(processor.Record[window.CountKey[K], flow.Change[A]]{
		Key: w, Value: flow.Change[A]{New: result.Value}, Timestamp: result.Timestamp, Headers: r.Headers,
	})
}

// head returns the cell of a key's head. If the head's timer is overdue, a crash during a commit has lost the timer's
// row. In that case head first completes the key's timed-out windows.
func (c *countAggregation[K, A]) head(key K, now int64) (cell *statestore.Cell[countRow[A]], err error) {
	if c.plainKeys {
		c.encoded = append(append(c.encoded[:0], countHead), rawbytes.Bytes(&key)...)
		cell, err = c.store.CellAt(c.encoded)
	} else {
		cell, err = c.store.Cell(countKey[K]{kind: countHead, key: key})
	}
	if err != nil || cell.Value.timer == 0 || cell.Value.timer > now {
		return cell, err
	}
	if err := c.settle(key, now); err != nil {
		return nil, err
	}
	return c.store.Cell(countKey[K]{kind: countHead, key: key})
}

// take computes the effect of r on its pieces, into c.changes.
func (c *countAggregation[K, A]) take(r *flow.Record, head *countRow[A], now int64) error {
	c.changes = c.changes[:0]
	first, last := head.oldest, head.count/c.every
	if c.unit > 0 {
		first = head.count / c.unit
		last = first
	}
	for number := first; number <= last; number++ {
		cell, err := c.pieceCell(*r.Key.(*K), head, number)
		if err != nil {
			return err
		}
		ch := pieceChange[A]{number: number, start: now, old: cell.Value.value, timestamp: r.Timestamp}
		if cell.OK {
			ch.start, ch.timestamp = cell.Value.start, max(ch.timestamp, cell.Timestamp)
		}
		ch.value = c.updater.apply(c.updater.untyped.updateFunc(cell.Lent()), ch.old, r.Value)
		c.changes = append(c.changes, ch)
	}
	return nil
}

// pieceCell returns the cell of a piece. It keeps a bookmark to the cell in the head, because most records update the
// same piece as the previous record.
func (c *countAggregation[K, A]) pieceCell(key K, head *countRow[A], number int64) (cell *statestore.Cell[countRow[A]], err error) {
	if number == head.newestAt {
		if cell := c.store.Bookmarked(head.newest); cell != nil {
			return cell, nil
		}
	}
	place := countKey[K]{kind: countPiece, at: number, key: key}
	if head.count == number*c.length { // the piece's first record
		cell, err = c.store.NewCell(place)
	} else {
		cell, err = c.store.Cell(place)
	}
	if err == nil {
		head.newest, head.newestAt = c.store.Bookmark(cell), number
	}
	return cell, err
}

// write stores the pieces that the current record has changed, drops the oldest window if it is full, and updates head.
func (c *countAggregation[K, A]) write(key K, head *countRow[A], full bool, now int64) error {
	changes := c.changes
	if last, cell := len(changes)-1, c.store.Bookmarked(head.newest); last >= 0 && cell != nil {
		c.store.Set(cell, changes[last].row(), changes[last].timestamp)
		changes = changes[:last]
	}
	for _, ch := range changes {
		if err := c.store.Put(countKey[K]{kind: countPiece, at: ch.number, key: key}, ch.row(), ch.timestamp); err != nil {
			return err
		}
	}
	if full {
		if err := c.drop(key, head.oldest, now); err != nil {
			return err
		}
		head.oldest++
	}
	if c.orAfter > 0 && head.timer == 0 {
		head.timer = now + c.orAfter
		c.setTimer(key, head.timer)
	}
	return nil
}

// drop removes the pieces of window w that no later window uses.
func (c *countAggregation[K, A]) drop(key K, w, now int64) error {
	first, end := w, w+1
	if c.unit > 0 {
		first, end = w*c.every/c.unit, (w+1)*c.every/c.unit
	}
	for number := first; number < end; number++ {
		if err := c.store.DropKey(countKey[K]{kind: countPiece, at: number, key: key}, now); err != nil {
			return err
		}
	}
	return nil
}

// update emits the new result of each window that contains the current record.
func (c *countAggregation[K, A]) update(r *flow.Record) error {
	for _, ch := range c.changes {
		if !ch.old.OK && !ch.value.OK {
			continue
		}
		err := c.next(processor.Record[window.CountKey[K], flow.Change[A]]{
			Key:   window.CountKey[K]{Key: *r.Key.(*K), Start: ch.start, Index: ch.number},
			Value: flow.Change[A]{Old: ch.old, New: ch.value}, Timestamp: ch.timestamp, Headers: r.Headers,
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// emitDirty emits the latest result of each incomplete window that has changed since the last commit. Complete windows
// were emitted when they completed.
func (c *countAggregation[K, A]) emitDirty() error {
	return c.store.EachDirty(func(p countKey[K], cell *statestore.Cell[countRow[A]]) error {
		if p.kind != countPiece || !cell.OK || !cell.Value.value.OK {
			return nil
		}
		return c.next(processor.Record[window.CountKey[K], flow.Change[A]]{
			Key:   window.CountKey[K]{Key: p.key, Start: cell.Value.start, Index: p.at},
			Value: flow.Change[A]{New: cell.Value.value}, Timestamp: cell.Timestamp,
		})
	})
}
