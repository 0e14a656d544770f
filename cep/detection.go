// SPDX-License-Identifier: Apache-2.0

package cep

import (
	"cmp"
	"errors"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/dsl/rulebook"
	"github.com/millrace/millrace/internal/dsl/timers"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
)

// A definition is what all tasks of a Detect operator share.
type definition[K, V any] struct {
	settings
	patterns  *patternSource[V]
	keys      serde.Serde[K]
	values    serde.Serde[V] // of the store
	asItCame  serde.Serde[V] // of the input, for dead letters
	nullValue func(V) bool   // nil if V has no null
}

// A detection is a Detect operator in one task.
type detection[K, V any] struct {
	definition[K, V]
	here flow.Place
	env  plan.Env
	node *plan.Node
	ends bool // a failure stops processing, so no row needs to be rolled back

	matchers matcherSet[V]
	rules    *ruleTask[V] // nil if the patterns are fixed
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
	results []result[V]
	key     []byte // a buffer

	chunks plan.Portions
}

// start builds the operator in one task.
func (def *definition[K, V]) start(env plan.Env, n *plan.Node, next, late flow.Entry) flow.Entry {
	d := &detection[K, V]{
		definition: *def, here: flow.PlaceOf(env, n), env: env, node: n, ends: env.Ends(n),
		matchers: matcherSet[V]{cache: &testCache[V]{}, limit: cmp.Or(def.limit, defaultLimit), all: map[*machine[V]]*matcher[V]{}},
		store:    statestore.Typed[*statestore.KeyValueStore[rowKey[K], *row[V]]](env.Store(n.Name)),
		present:  newKeyFilter(def.keys), origins: origins{env: env, hashes: map[string]origin{}},
		next: flow.Send[K, found[V]](flow.Guard(env, n, next)), late: flow.Send[K, V](late),
	}
	if p := d.patterns; p.rules != nil {
		d.rules = newRuleTask(env.Global(p.book.Name).(*rulebook.Book), p.rules, &d.matchers, d.values)
	}
	for _, m := range d.patterns.fixed[:d.patterns.starts] {
		d.matchers.enable(m)
	}
	core := statestore.KeyValueCoreOf(env.Store(n.Name))
	core.ExpectChurn()
	d.early, d.letter = newEarlyEvents(d.store, core.PrefetcherOf(nil, nil), d.keys), letterOf(&d.waited, d.keys, d.asItCame)
	scanTimers := timers.InvertedScan(d.store, timerKey[K], func(k rowKey[K]) (int64, K) { return k.at, k.key })
	d.timers = timers.NewKeyQueue(scanTimers, d.saveTimer, d.keys.Append, core.PrefetcherOf([]byte{keyRow}, nil))
	env.AtCommit(n, d.timers.Save)
	d.loadPresent()
	d.clock = env.Clock(n, d.advance)
	d.clock.Due = d.wakeAt(min(d.early.queue.Next(), d.timers.Next()))
	if d.lenient {
		env.AtPause(n, func() bool { return d.early.queue.Next() != timers.Never }, d.takeWaiting)
	}
	d.chunks = d.clock.Portions(d.crowded)
	env.InPortions(n, &d.chunks)
	return flow.Take(d.here, d.process)
}

func (d *detection[K, V]) process(r processor.Record[K, V]) error {
	d.here.Enter()
	if d.keys.IsNull != nil && d.keys.IsNull(r.Key) {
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
	if d.rules != nil {
		if err := d.rules.cursor.MoveTo(r.Timestamp); err != nil {
			return err
		}
	}
	mayStart := d.matchers.at(r.Value)
	has, err := d.present.has(r.Key)
	if err != nil || !has && !mayStart {
		return err
	}
	cell := d.store.Cell
	if !has {
		cell = d.store.NewCell
	}
	c, err := cell(rowKey[K]{kind: keyRow, key: r.Key})
	if err != nil {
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
	if err = d.update(r.Key, c, &move{now: r.Timestamp, event: true, origin: at}); errors.Is(err, ErrTooManyMatches) {
		_, err = d.env.Failed(d.node, plan.Processing, 0, err)
		return err
	} else if err != nil {
		return err
	}
	return d.send(r.Key, r.Headers)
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
