// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/engine/taskstore"
	"github.com/millrace/millrace/internal/engine/topics"
	"github.com/millrace/millrace/internal/kafka/topicidentity"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// A taskStarter prepares newly assigned tasks and hands them to their workers. Each task gets a goroutine for that.
type taskStarter struct {
	app *App
	// openings and restores are semaphores: see task_start_limits.go.
	openings, restores chan struct{}
	firstCommits       *firstCommits
}

// start opens and restores a task's stores, resumes fetching its inputs, and hands the task to its worker. If the task
// has run here earlier, start first waits for the given channel, which is closed once the old stores are closed.
func (ts *taskStarter) start(t *assignedTask, before chan struct{}) {
	a := ts.app
	err := ts.prepare(t, before)
	if err == nil && t.rewind {
		err = a.fetcher.rewind(t)
	}
	err = a.setup.explain(t.ctx, err)
	a.mu.Lock()
	stopped := t.phase == releasing
	if err == nil && !stopped {
		t.phase, t.handedOver = running, true
		a.tasks.logStarted(t)
		t.do(func(w *worker) { w.start(t) })
		a.member.Resume(slices.Collect(maps.Keys(t.inputs()))...)
		a.tasks.advance() // for partitions that were assigned meanwhile
		a.life.set(a.currentState())
		a.mu.Unlock()
		a.workers.wakeWaiting()
		return
	}
	a.mu.Unlock()
	fails := err != nil && !stopped && a.hard.Err() == nil
	if fails && a.cfg.OnFailure == RestartTasks && retryable(err) {
		ts.prepareAgain(t, err)
		fails = false
	}
	a.mu.Lock()
	t.phase = releasing
	a.mu.Unlock()
	close(t.released)
	t.close()
	if fails {
		a.fail(fmt.Errorf("task %s: %w", t.id, err))
	}
}

// prepareAgain replaces a task that could not be prepared. The wait doubles with each attempt.
func (ts *taskStarter) prepareAgain(t *assignedTask, err error) {
	a := ts.app
	delay := restartBackoff.After(t.delay)
	a.stats.restarts.Add(1)
	a.log.Error("a task failed to start and will be retried", "task", t.id, "after", delay, "err", err)
	a.tasks.replace(t, delay)
}

func (ts *taskStarter) prepare(t *assignedTask, before chan struct{}) error {
	a := ts.app
	if before != nil {
		select {
		case <-before:
		case <-t.ctx.Done():
			return t.ctx.Err()
		}
	}
	if t.delay > 0 {
		if err := backoff.Sleep(t.ctx, t.delay); err != nil {
			return err
		}
	}
	if err := t.acquire(ts.openings); err != nil {
		return err
	}
	defer t.releaseSemaphore()
	if t.failedOn != nil {
		if err := t.failedOn.awaitTransaction(t.ctx); err != nil {
			return err
		}
	}
	err := t.worker().awaitTransaction(t.ctx)
	if err != nil {
		return err
	}
	if t.origins, err = ts.locate(t.ctx, t, t.inputs()); err != nil {
		return err
	}
	t.positions = map[string]taskstore.InputPosition{}
	for topic, at := range t.origins {
		t.positions[topic] = taskstore.InputPosition{
			TopicID:  a.topics.Load().Topics[topic].ID,
			Position: kafkaio.Position{Offset: at.Offset, Epoch: at.Epoch, Metadata: at.Metadata},
		}
	}
	if err := ts.findWitnesses(t); err != nil {
		return err
	}
	if err := ts.openStores(t); err != nil {
		return err
	}
	cfg := task.Config{
		App: a.plan.App, Sub: t.sub, Partition: t.id.Partition, Matches: t.matches(), Stores: t.stores.Cores(), Out: taskOutputs{a, t},
		Backlogs: ts.backlogsOf(t), Start: t.origins, Now: time.Now().UnixMilli(), Pool: t.pool, Retention: ts.retentions(t.ctx),
		MaxAhead: a.cfg.MaxAhead.Milliseconds(), MaxIdle: a.cfg.maxIdle(), SourceIdleness: a.cfg.SourceIdleness.Milliseconds(),
		ConfirmEvery: confirmationMaxAge.Milliseconds(), EmitInterval: a.cfg.EmitInterval.Milliseconds(), ChunkRows: a.workers.chunkRows(),
		Keys: a.keys.rule, Space: a.memory.ordering.Load(), CombineBytes: a.memory.combineBytes(a.topics.Load()),
		Global: a.globals.store, Times: a.times, Trace: a.cfg.Trace, Follow: &a.traces, Interceptors: a.cfg.Interceptors, Retrying: ts.retrying(),
		Merged: a.setup.merged.Times, MergedErr: a.setup.layoutUnread,
		Policies: a.cfg.Policies, Pause: t.sleep, Report: func(e *task.RecordError) { t.failures.report(a.log, e) },
	}
	if a.ender != nil {
		cfg.End, cfg.Finishes = a.ender.run.Load(), a.ender.finishes
	}
	t.task, err = task.New(cfg)
	return err
}

// openStores opens the stores of a task and restores them to the ends of their changelogs. If any store does not match
// its changelog, the task's whole directory is set aside and rebuilt.
func (ts *taskStarter) openStores(t *assignedTask) error {
	a := ts.app
	if len(t.sub.Stores) == 0 {
		return nil
	}
	for try := 0; ; try++ {
		err := ts.tryOpen(t)
		rebuild, ok := errors.AsType[*taskstore.RebuildError](err)
		if !ok || try > 0 {
			return err
		}
		if err := t.stores.Close(t.discarded); err != nil {
			a.log.Debug("close stores that are set aside", "task", t.id, "err", err)
		}
		a.log.Warn("the task's state is set aside and rebuilt from its changelogs", "task", t.id, "path", a.stores.TaskDir(t.id), "cause", rebuild.Cause)
		if err := t.stores.SetAside(rebuild.Cause); err != nil {
			return fmt.Errorf("set state aside: %w", err)
		}
	}
}

func (ts *taskStarter) tryOpen(t *assignedTask) error {
	a := ts.app
	t.reprocessTo = map[kafkaio.Partition]int64{}
	t.stores.Progress.Reset()
	if !a.standbys.HandOver(t.stores, t.closed) {
		if err := t.stores.Open(); err != nil {
			return err
		}
	}
	ranges, err := t.stores.Locate(t.ctx, t.origins)
	if err != nil {
		return err
	}
	stale, err := ts.awaitRestore(t)
	if err == nil && stale {
		ranges, err = t.stores.Locate(t.ctx, t.origins)
	}
	if err != nil {
		return err
	}
	changed, err := a.formats.checkTask(t, ranges)
	if err != nil {
		return err
	}
	opts := taskstore.RestoreOptions{
		Check: func(st *taskstore.Store, recs []plan.Raw) error { return a.formats.checkRestored(t, st, recs) },
		Done:  t.noteLastCommit,
	}
	if t.semaphore == ts.openings {
		opts.ReadBytes = a.memory.openingRead
	}
	if err := t.stores.Restore(t.ctx, ranges, opts); err != nil {
		return err
	}
	return ts.commitFormats(t, changed)
}

// locate waits for the start offsets of a task's inputs. It returns, by topic, the offsets that are committed, with
// their metadata. A restarted task reads its committed offsets again.
//
// In four cases, locate commits a start offset before any record is processed. The first is a task with stores, so that
// a changelog with records but no committed offsets proves that the offsets were lost. The second is a start offset
// that depends on the current time, because after a crash it would be later and skip records. The third is a run
// to an end, whose progress is committed with the offset of each input. The fourth is a task that inherits a
// [task.Rewind].
func (ts *taskStarter) locate(ctx context.Context, t *assignedTask, inputs map[kafkaio.Partition]*inputState) (map[string]task.Origin, error) {
	a := ts.app
	parts := slices.Collect(maps.Keys(inputs))
	found, err := a.offsets.await(ctx, parts)
	if err != nil {
		return nil, err
	}
	if t.rewind {
		now, err := a.offsets.find(ctx, parts)
		if err != nil {
			return nil, err
		}
		for p, at := range now {
			if at.committed {
				found[p] = at
			}
		}
	}
	rewind, err := a.offsets.inheritedRewind(ctx, t.sub, found)
	if err != nil {
		return nil, err
	}
	origins, fresh := map[string]task.Origin{}, map[kafkaio.Partition]kafkaio.Position{}
	for p, at := range found {
		if at.err != nil {
			return nil, at.err
		}
		in := inputs[p]
		in.position.Store(at.Offset)
		in.fetched.Store(at.Offset)
		in.end.Store(at.end)
		if !at.committed && (len(t.sub.Stores) > 0 || a.topics.Load().Resets[p.Topic].From != plan.ResetStart || a.ender != nil || rewind != task.Rewind{}) {
			if at.Metadata == "" {
				at.Metadata = rewind.Metadata()
			}
			fresh[p], at.committed = at.Position, true
		}
		if at.committed {
			in.committed.Store(at.Offset)
			origins[p.Topic] = task.Origin{Position: task.Position{Offset: at.Offset, Epoch: at.Epoch}, Metadata: at.Metadata}
		}
	}
	if len(fresh) > 0 {
		err = ts.firstCommits.commit(ctx, a.member, fresh)
	}
	return origins, err
}

// findWitnesses finds a witness for each input without a topic id: the offset and checksum of the last record that was
// read, by which readWitnesses detects a recreated topic. Fetches yield witnesses too, but an input may stay idle.
func (ts *taskStarter) findWitnesses(t *assignedTask) error {
	a := ts.app
	for p, in := range t.inputs() {
		at := t.origins[p.Topic].Offset
		if at <= 0 || in.internal || a.topics.Load().Topics[p.Topic].HasID() {
			continue
		}
		found, err := a.cluster.Find(t.ctx, p, at-1)
		if err != nil {
			return err
		}
		if found.Status == topicidentity.Present {
			in.witness.Store(&found.Record)
			a.watcher.witnesses.note(p, found.Record)
		}
	}
	return nil
}

// backlogsOf maps the task's backlog topics to their original topics. A backlog topic holds the records that were still
// unread when the original got more partitions.
func (ts *taskStarter) backlogsOf(t *assignedTask) map[string]string {
	backlogs := map[string]string{}
	for p, in := range t.inputs() {
		input, ok := ts.app.topics.Load().Backlogs[p.Topic]
		if !ok {
			continue
		}
		backlogs[p.Topic] = input
		if n := in.end.Load() - in.position.Load(); n > 0 {
			ts.app.log.Info("a task first reads the records that were unread at a rescale", "task", t.id, "topic", input, "records", n)
		}
	}
	return backlogs
}

// commitFormats commits the new formats of stores before the task writes to them, even if no records arrive. After any
// crash, an older program then detects that it cannot read the changelogs.
func (ts *taskStarter) commitFormats(t *assignedTask, changed []statestore.Core) error {
	if len(changed) == 0 {
		return nil
	}
	offsets := map[kafkaio.Partition]kafkaio.Position{}
	for topic, at := range t.origins {
		offsets[kafkaio.Partition{Topic: topic, Num: t.id.Partition}] = kafkaio.Position{
			Offset: at.Offset, Epoch: at.Epoch, Metadata: task.WithForms(at.Metadata, changed),
		}
	}
	if err := ts.app.member.Commit(t.ctx, offsets); err != nil {
		return fmt.Errorf("commit the formats of stores: %w", err)
	}
	for _, store := range changed {
		ts.app.log.Info("a store continues in a new format", "task", t.id, "store", store.Name(), "encodings", store.Serdes())
	}
	return nil
}

// retentions returns the function for task.Config.Retention, which contacts the cluster only if it is told to wait.
func (ts *taskStarter) retentions(ctx context.Context) task.RetentionOf {
	a := ts.app
	if a.cfg.WriteExpiredResults {
		return nil
	}
	return func(topic string, wait bool) (task.Retention, bool, error) {
		if r, ok := a.topics.Load().Limits.Ages[topic]; ok || !wait {
			return r, ok, nil
		}
		r, err := topics.RetentionOf(ctx, a.cluster, topic, a.log)
		return r, err == nil, err
	}
}
