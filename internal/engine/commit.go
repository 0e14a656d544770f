// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/engine/taskstore"
	"github.com/millrace/millrace/internal/kafka/topicidentity"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/state"
)

// A commit is what a worker's tasks have done since the last one, on its way.
type commit struct {
	lane    kafkaio.Producer
	txn     kafkaio.TransactionalProducer // lane under exactly-once, else nil
	parts   []commitPart
	offsets map[kafkaio.Partition]kafkaio.Position
	logs    []kafkaio.Partition // changelog partitions that were appended to
	trims   []trim              // of those whose rows expire
	began   time.Time
	acked   chan error // capacity 1: the answer of the barrier
	epochs  map[kafkaio.Partition]kafkaio.Position
}

type commitPart struct {
	slot   *slot
	sealed *task.Sealed
}

// has tells whether the commit covers a slot. A nil commit covers none.
func (c *commit) has(s *slot) bool {
	return c != nil && slices.ContainsFunc(c.parts, func(p commitPart) bool { return p.slot == s })
}

// commitIfDue starts a commit when the interval is over or too much is open, or of the tasks that queries or watermarks wait for.
// idle says that there is nothing else to do.
func (w *worker) commitIfDue(now time.Time, idle bool) {
	w.commitCalling()
	demanded := w.demanded(now)
	if w.inFlight != nil {
		return
	}
	if !w.flushBy.IsZero() {
		w.flushOld(now)
	}
	early := false
	if idle {
		at, ok := w.mayCommitAt()
		early = ok && !now.Before(at)
	}
	if now.Sub(w.lastCommit) < w.app.cfg.CommitInterval && w.dirty < w.openBytes() && !w.shouldCommitEarly() && !early {
		if len(demanded) > 0 {
			if w.startCommit(demanded); w.inFlight != nil && (len(w.demands) > 0 || w.isWatched(now)) {
				w.app.demanded.Add(1)
			}
		}
		return
	}
	w.lastCommit = now
	w.flushOld(now)
	if touched := w.touched(); len(touched) > 0 {
		w.startCommit(touched)
	}
}

// startCommit seals tasks, appends their changelogs, and hands the rest to the
// committer: processing goes on in new layers. A transaction has the records of all tasks of the worker, so it
// takes all that have done something. Tasks that wait for calls are committed later: see calls.go.
func (w *worker) startCommit(slots []*slot) {
	if w.txn != nil {
		slots = w.touched()
	}
	defer w.expect(slices.Concat(slots, w.calling)...)
	if len(w.calling) > 0 {
		var err error
		if slots, err = w.withoutCalls(slots, time.Now()); err != nil {
			w.failed(err)
		}
		if len(slots) == 0 {
			return
		}
	}
	c := &commit{lane: w.lane, txn: w.txn, began: time.Now(), offsets: map[kafkaio.Partition]kafkaio.Position{}, acked: make(chan error, 1)}
	for _, s := range slots {
		if err := w.seal(c, s); err != nil {
			w.failed(err)
			return
		}
	}
	w.lane.Barrier(func(err error) { c.acked <- err })
	if w.txn != nil {
		w.txn.Cut()
	}
	w.inFlight = c
	w.commits <- c
}

func (w *worker) seal(c *commit, s *slot) error {
	sealed, err := s.task.Seal()
	if err != nil {
		return err
	}
	sealed.NoteFields(w.app.fingerprint)
	kept := s.keep(w.app, sealed)
	for _, l := range s.drainsLast(sealed.Layers) {
		if err := w.awaitDrained(s, l); err != nil {
			return err
		}
		o := s.stores.Of(l.Store)
		if err := w.appendChanges(o, l.Layer, kept); err != nil {
			return fmt.Errorf("task %s: changelog of store %q: %w", s.id, l.Store.Name(), err)
		}
		c.logs = append(c.logs, o.Partition())
		if newest, gone, ok := l.Layer.Times(); ok {
			c.trims = append(c.trims, trim{o.Partition(), o.Changelog, newest, gone})
		}
	}
	for topic, pos := range sealed.Next {
		c.offsets[kafkaio.Partition{Topic: topic, Num: s.id.Partition}] = kafkaio.Position{
			Offset: pos.Offset, Epoch: pos.Epoch, Metadata: sealed.Metadata[topic],
		}
	}
	c.parts = append(c.parts, commitPart{s, sealed})
	s.touched, s.sealed = false, c.began
	s.activity.committing.Store(true)
	if s.pool != nil {
		w.resumeCalls(s, c.began)
	}
	return nil
}

// appendChanges appends a layer to its changelog. The last record gets the headers kept, if they fit.
func (w *worker) appendChanges(o *taskstore.Store, layer *state.Layer, kept []plan.Header) error {
	d, left := o.Changelog, layer.Len()
	if lane, ok := w.lane.(kafkaio.BurstProducer); ok && left >= burstRecords {
		lane.BeginBurst()
		defer lane.EndBurst()
	}
	send := d.InBursts(math.MaxInt, func(key, value []byte, timestamp int64, headers []plan.Header) error {
		d.Following = left
		return w.lane.Append(d, key, value, timestamp, headers)
	})
	return layer.Each(func(ch state.Change) error {
		var headers []plan.Header
		if left--; left == 0 && kafkaio.RecordBytes(ch.Key, ch.Value, kept) <= w.app.maxRecord(d.Topic) {
			headers = kept
		}
		if left == 0 && o.Header.ChangelogID == [16]byte{} {
			o.SentSum = topicidentity.Of(0, ch.Timestamp, ch.Key, ch.Value, headers).Sum
		}
		return send(ch.Key, ch.Value, ch.Timestamp, headers)
	})
}

// runCommits waits for what the broker has to say to a worker's commits.
func (w *worker) runCommits(ctx context.Context) {
	purge := newPurger(w.app)
	defer purge.due.Stop()
	for {
		select {
		case c := <-w.commits:
			err := w.awaitAcksAndCommit(ctx, c)
			if ctx.Err() != nil {
				return
			}
			if err == nil {
				purge.note(c)
			}
			w.do(func() { w.finishCommit(c, err) })
			if err == nil {
				purge.run(ctx)
			}
		case <-purge.due.C:
			purge.run(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// awaitAcksAndCommit waits until all is acknowledged, then commits the offsets.
func (w *worker) awaitAcksAndCommit(ctx context.Context, c *commit) error {
	for again := true; again; again = w.afterLetters(c) {
		select {
		case err := <-c.acked:
			if err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if len(c.logs) > 0 {
		// The epoch that goes into a base's header must not be older than that of the
		// last record, or a restart of the broker would look like a lost log: the
		// leader says in which one it is now. Without an answer none is noted.
		ends, err := w.app.cluster.Ends(ctx, c.logs)
		if err != nil && ctx.Err() == nil {
			w.app.log.Debug("leader epochs of changelogs are not known", "err", err)
		}
		c.epochs = ends
	}
	live := c.live()
	switch {
	case c.txn == nil:
		return w.app.member.Commit(ctx, live)
	case len(live) < len(c.offsets):
		return kafkaio.ErrGivenAway
	}
	return c.txn.Commit(ctx, w.app.member, live)
}

// live are the offsets of tasks that were not dropped meanwhile: another instance may
// have gone on with those, and the partitions may be back since.
func (c *commit) live() map[kafkaio.Partition]kafkaio.Position {
	live := maps.Clone(c.offsets)
	for _, p := range c.parts {
		if p.slot.abortCtx.Err() == nil {
			continue
		}
		for in := range p.slot.inputs() {
			delete(live, in)
		}
	}
	return live
}

// finishCommit hands the layers of a commit to the bases, and lets those tasks go
// that waited for it.
func (w *worker) finishCommit(c *commit, err error) {
	w.inFlight = nil
	defer w.app.wakeWaiting()
	if c.lane != w.lane { // its tasks were dropped: see renew
		return
	}
	if w.failure != nil {
		w.restart()
		return
	}
	if err != nil {
		w.failed(err)
		return
	}
	now := time.Now()
	w.committed, w.took = now, [2]time.Duration{now.Sub(c.began), w.took[0]}
	w.app.commits.Add(1)
	w.app.committing.Add(int64(now.Sub(c.began)))
	for _, p := range c.parts {
		if p.slot.discarded {
			continue
		}
		if err := w.apply(c, p, now); err != nil {
			w.failed(err)
			return
		}
		if p.slot.leaving && !p.slot.touched {
			w.finish(p.slot)
		}
	}
	leaving := slices.DeleteFunc(w.touched(), func(s *slot) bool { return !s.leaving })
	if len(leaving) > 0 {
		w.startCommit(leaving)
	}
}

func (w *worker) apply(c *commit, p commitPart, now time.Time) error {
	s := p.slot
	err := s.task.Commit(p.sealed, func(st state.Core) state.Header {
		o := s.stores.Of(st)
		if last := o.Changelog.Last(); last >= 0 { // less than before where the log was cut
			o.Header.Position = last + 1
			if o.SentSum != 0 {
				o.Header.LastOffset, o.Header.LastSum = last, o.SentSum
			}
		}
		o.Header.AppliedAt = now.UnixMilli()
		o.Header.LeaderEpoch = state.NoEpoch
		if e, ok := c.epochs[o.Partition()]; ok {
			o.Header.LeaderEpoch = e.Epoch
		}
		return o.Header
	})
	if err != nil {
		return err
	}
	s.activity.committed(s.touched)
	s.stores.NotePosition()
	for part, in := range s.inputs() {
		if pos, ok := c.offsets[part]; ok && !p.sealed.Unfinished {
			in.committed.Store(pos.Offset)
		}
	}
	w.noteDirty(s)
	s.noteStateBytes()
	s.misses.note(s.stores.All)
	w.app.noteSpills(s)
	w.app.warnAhead(s, now)
	return s.stores.Flush(func(o *taskstore.Store) bool { return o.Core.Unflushed() >= w.app.cfg.BaseLagBytes }, now)
}
