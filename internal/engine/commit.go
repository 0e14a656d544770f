// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/engine/taskstore"
	"github.com/millrace/millrace/internal/statestore"
)

// A commit holds the work that a worker's tasks have done since their previous commit, while it is being committed.
type commit struct {
	producer kafkaio.Producer
	txn      kafkaio.TransactionalProducer // producer under exactly-once, else nil
	parts    []commitPart
	offsets  map[kafkaio.Partition]kafkaio.Position
	logs     []kafkaio.Partition // changelog partitions that were appended to
	trims    []trimInfo          // for the changelogs whose rows expire
	began    time.Time
	acked    chan error // capacity 1: receives nil once all records are acknowledged, or the producer's error
	epochs   map[kafkaio.Partition]kafkaio.Position
}

type commitPart struct {
	task   *assignedTask
	frozen *task.Sealed
}

// has reports whether the commit covers a task. A nil commit covers none.
func (c *commit) has(t *assignedTask) bool {
	return c != nil && slices.ContainsFunc(c.parts, func(p commitPart) bool { return p.task == t })
}

// commitIfDue commits all tasks if their commit is due or too much state is uncommitted. Otherwise it commits only the
// tasks that a query or a downstream task waits for. The argument idle is true if the worker has no records.
func (w *worker) commitIfDue(now time.Time, idle bool) {
	w.commitCalling()
	demanded := w.dueByDemand(now)
	if w.inFlight != nil {
		return
	}
	if !w.flushBy.IsZero() {
		w.flushOld(now)
	}
	if now.Before(w.commitDue(now, idle)) && w.dirty < w.openBytes() && !w.shouldCommitEarly() {
		if len(demanded) > 0 {
			if w.startCommit(demanded); w.inFlight != nil && (len(w.demands) > 0 || w.isWatched(now)) {
				w.app.stats.demandedCommits.Add(1)
			}
		}
		return
	}
	w.pacer.Restart(now)
	w.flushOld(now)
	if touched := w.touched(); len(touched) > 0 {
		w.startCommit(touched)
	}
}

// startCommit freezes the write buffers, which hold the stores' uncommitted changes, and appends them to the
// changelogs. The committer goroutine does the rest, while processing continues in new write buffers. Under
// exactly-once the commit covers every task with work, because they all write into one transaction. Tasks that wait for
// asynchronous calls are committed later: see commit_calls.go.
func (w *worker) startCommit(tasks []*assignedTask) {
	if w.out.txn != nil {
		tasks = w.touched()
	}
	defer w.updateTick(slices.Concat(tasks, w.calling)...)
	if len(w.calling) > 0 {
		var err error
		if tasks, err = w.withoutCalls(tasks, time.Now()); err != nil {
			w.fail(err)
		}
		if len(tasks) == 0 {
			return
		}
	}
	c := &commit{
		producer: w.out.producer, txn: w.out.txn, began: time.Now(),
		offsets: map[kafkaio.Partition]kafkaio.Position{}, acked: make(chan error, 1),
	}
	for _, t := range tasks {
		if err := w.freeze(c, t); err != nil {
			w.fail(err)
			return
		}
	}
	w.out.producer.Barrier(func(err error) { c.acked <- err })
	if w.out.txn != nil {
		w.out.txn.Cut()
		w.pacer.Began(c.began)
		w.visible = false
	}
	w.inFlight = c
	w.committer.commits <- c
}

func (w *worker) freeze(c *commit, t *assignedTask) error {
	frozen, err := t.task.Seal()
	if err != nil {
		return err
	}
	frozen.NoteFields(w.app.fingerprint)
	headers := t.commitHeaders(frozen)
	for _, l := range t.drainsLast(frozen.Layers) {
		if w.out.txn == nil && t.drains(l) {
			if err := w.out.awaitAcks(); err != nil {
				return err
			}
		}
		st := t.stores.Of(l.Store)
		if err := w.out.appendChanges(st, l.Layer, headers); err != nil {
			return fmt.Errorf("task %s: changelog of store %q: %w", t.id, l.Store.Name(), err)
		}
		c.logs = append(c.logs, st.Partition())
		if newest, gone, ok := l.Layer.Times(); ok {
			c.trims = append(c.trims, trimInfo{st.Partition(), st.Changelog, newest, gone})
		}
	}
	for topic, pos := range frozen.Next {
		c.offsets[kafkaio.Partition{Topic: topic, Num: t.id.Partition}] = kafkaio.Position{
			Offset: pos.Offset, Epoch: pos.Epoch, Metadata: frozen.Metadata[topic],
		}
	}
	c.parts = append(c.parts, commitPart{t, frozen})
	t.touched, t.frozenAt = false, c.began
	t.planVisibility()
	t.activity.committing.Store(true)
	if t.pool != nil {
		t.resumeCalls(c.began)
	}
	return nil
}

// finishCommit applies a completed commit to the backing stores (the databases behind the write buffers). It then
// releases the tasks that are leaving this instance and were waiting only for this commit.
func (w *worker) finishCommit(c *commit, err error) {
	w.inFlight = nil
	defer w.app.workers.wakeWaiting()
	if c.producer != w.out.producer { // the commit's tasks have ended or restarted: see worker.renew
		return
	}
	if w.failure != nil {
		w.restart()
		return
	}
	if err != nil {
		w.fail(err)
		return
	}
	now := time.Now()
	w.pacer.Ended(now, now.Sub(c.began))
	w.app.stats.commits.Add(1)
	w.app.stats.commitTime.Add(int64(now.Sub(c.began)))
	for _, p := range c.parts {
		if p.task.discarded {
			continue
		}
		if err := w.apply(c, p, now); err != nil {
			w.fail(err)
			return
		}
		if p.task.leaving && !p.task.touched {
			w.finish(p.task)
		}
	}
	leaving := slices.DeleteFunc(w.touched(), func(t *assignedTask) bool { return !t.leaving })
	if len(leaving) > 0 {
		w.startCommit(leaving)
	}
}

func (w *worker) apply(c *commit, p commitPart, now time.Time) error {
	t := p.task
	err := t.task.Commit(p.frozen, func(core statestore.Core) statestore.Header {
		st := t.stores.Of(core)
		if last := st.Changelog.Last(); last >= 0 { // the position can go back if the log was truncated
			st.Header.Position = last + 1
			if st.SentSum != 0 {
				st.Header.LastOffset, st.Header.LastSum = last, st.SentSum
			}
		}
		st.Header.AppliedAt = now.UnixMilli()
		st.Header.LeaderEpoch = statestore.NoEpoch
		if e, ok := c.epochs[st.Partition()]; ok {
			st.Header.LeaderEpoch = e.Epoch
		}
		return st.Header
	})
	if err != nil {
		return err
	}
	w.app.ender.count(p.frozen.Tally)
	t.activity.committed(t.touched)
	t.stores.NotePosition()
	for part, in := range t.inputs() {
		if pos, ok := c.offsets[part]; ok && !p.frozen.Unfinished {
			in.committed.Store(pos.Offset)
		}
	}
	w.noteDirty(t)
	t.noteStateBytes()
	t.misses.note(t.stores.All)
	t.noteSpills()
	t.warnFutureTime(now)
	return t.stores.Flush(func(st *taskstore.Store) bool { return st.Core.Unflushed() >= w.app.cfg.BaseLagBytes }, now)
}
