// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/backoff"
	"github.com/millrace/millrace/state"
)

// startTask makes a task ready and gives it to its worker: it waits until the stores
// of the last holder of the task are closed, opens them, restores them, and lets
// the inputs flow.
func (a *App) startTask(s *slot, before chan struct{}) {
	err := a.prepare(s, before)
	if err == nil && s.rewind {
		err = a.rewind(s)
	}
	err = a.explain(s.ctx, err)
	a.mu.Lock()
	stopped := s.phase == ending
	if err == nil && !stopped {
		s.phase, s.given = running, true
		a.begun(s)
		s.do(func(w *worker) { w.start(s) })
		a.member.Resume(slices.Collect(maps.Keys(s.inputs()))...)
		a.begin() // what came for it meanwhile
		a.life.set(a.stateNow())
		a.mu.Unlock()
		a.wakeWaiting()
		return
	}
	a.mu.Unlock()
	fails := err != nil && !stopped && a.hard.Err() == nil
	if fails && a.cfg.OnFailure == RestartTasks && retryable(err) {
		a.prepareAgain(s, err)
		fails = false
	}
	a.mu.Lock()
	s.phase = ending
	a.mu.Unlock()
	close(s.released)
	a.closeSlot(s)
	if fails {
		a.fail(fmt.Errorf("task %s: %w", s.id, err))
	}
}

// prepareAgain has a task that could not be made ready tried again, after a wait that doubles.
func (a *App) prepareAgain(s *slot, err error) {
	delay := restartBackoff.After(s.delay)
	a.restarts.Add(1)
	a.log.Error("a task could not be made ready, and is tried again", "task", s.id, "after", delay, "err", err)
	a.again(s, delay)
}

func (a *App) prepare(s *slot, before chan struct{}) error {
	if before != nil {
		select {
		case <-before:
		case <-s.ctx.Done():
			return s.ctx.Err()
		}
	}
	if s.delay > 0 {
		if err := backoff.Sleep(s.ctx, s.delay); err != nil {
			return err
		}
	}
	if err := s.takePlace(a.openings); err != nil {
		return err
	}
	defer s.leavePlace()
	if s.failedOn != nil {
		if err := s.failedOn.begin(s.ctx); err != nil {
			return err
		}
	}
	err := s.worker().begin(s.ctx)
	if err != nil {
		return err
	}
	if s.origins, err = a.locate(s.ctx, s, s.inputs()); err != nil {
		return err
	}
	s.kept = map[string]keptInput{}
	for topic, at := range s.origins {
		s.kept[topic] = keptInput{id: a.topics.Load().Topics[topic].ID, Position: kafkaio.Position{Offset: at.Offset, Epoch: at.Epoch, Metadata: at.Metadata}}
	}
	if err := a.findWitnesses(s); err != nil {
		return err
	}
	if err := a.openStores(s); err != nil {
		return err
	}
	s.task, err = task.New(task.Config{
		App: a.plan.App, Sub: s.sub, Partition: s.id.Partition, Matches: s.matches(), Stores: storesOf(s.stores), Out: laneOutputs{a, s},
		Backlogs: a.backlogsOf(s), Start: s.origins, Now: time.Now().UnixMilli(), Pool: s.pool, Retention: a.retentions(s.ctx),
		MaxAhead: a.cfg.MaxAhead.Milliseconds(), MaxIdle: a.cfg.maxIdle(), SourceIdleness: a.cfg.SourceIdleness.Milliseconds(),
		ConfirmEvery: confirmEvery.Milliseconds(), EmitInterval: a.cfg.EmitInterval.Milliseconds(), Portion: a.portionRows(),
		Keys: a.keyRule, Space: a.memory.hops.Load(),
		Global: a.globalStore, Times: a.times, Trace: a.cfg.Trace, Interceptors: a.cfg.Interceptors, Retrying: a.retrying(),
		Policies: a.cfg.Policies, Pause: s.pause, Report: func(e *task.RecordError) { s.failures.report(a.log, e) },
	})
	return err
}

func storesOf(opened []*openStore) []state.Core {
	var stores []state.Core
	for _, o := range opened {
		stores = append(stores, o.store)
	}
	return stores
}

// errRebuild says that the bases of a task must be set aside, and why.
type errRebuild struct{ cause string }

func (e *errRebuild) Error() string { return e.cause }

// openStores opens the bases of a task and brings them up to the end of their
// changelogs. Bases that do not fit are set aside, the whole folder of the task,
// and built again from the start.
func (a *App) openStores(s *slot) error {
	if len(s.sub.Stores) == 0 {
		return nil
	}
	path := a.dir.task(a.clusterID, s.id)
	for try := 0; ; try++ {
		err := a.tryOpen(s, path)
		rebuild, ok := errors.AsType[*errRebuild](err)
		if !ok || try > 0 {
			return err
		}
		if err := a.closeStores(s); err != nil {
			a.log.Debug("close stores that are set aside", "task", s.id, "err", err)
		}
		a.log.Warn("the task's state is set aside and rebuilt from its changelogs", "task", s.id, "path", path, "cause", rebuild.cause)
		if err := a.cfg.Stores.SetAside(path, rebuild.cause); err != nil {
			return fmt.Errorf("set state aside: %w", err)
		}
	}
}

func (a *App) tryOpen(s *slot, path string) error {
	s.stores, s.ahead = nil, map[kafkaio.Partition]int64{}
	s.restored.Store(0)
	s.toRestore.Store(0)
	if !a.standbys.handOver(s) {
		if err := a.openBases(s, path); err != nil {
			return err
		}
	}
	ranges, err := a.survey(s)
	if err != nil {
		return err
	}
	stale, err := a.awaitRestore(s)
	if err == nil && stale {
		ranges, err = a.survey(s)
	}
	if err != nil {
		return err
	}
	changed, err := a.checkForms(s, ranges)
	if err != nil {
		return err
	}
	s.beginRestore()
	reads := aheads{
		count:   len(s.stores),
		offsets: func(i int) int64 { return ranges[s.stores[i].log()].End - s.stores[i].header.Position },
		open:    func(i int) *ahead { return a.readChangelog(s, s.stores[i], ranges[s.stores[i].log()].End) },
	}
	defer reads.close()
	for _, o := range s.stores {
		if err := a.restore(s, o, reads.next()); err != nil {
			return err
		}
	}
	a.endRestore(s)
	return a.commitForms(s, changed)
}

// survey finds what the stores of a task lack. It returns the ranges of their changelogs.
func (a *App) survey(s *slot) (map[kafkaio.Partition]kafkaio.Range, error) {
	logs := make([]kafkaio.Partition, len(s.stores))
	for i, o := range s.stores {
		logs[i] = o.log()
	}
	ranges, err := a.cluster.Ranges(s.ctx, logs)
	if err != nil {
		return nil, err
	}
	lacked := int64(0)
	for i, o := range s.stores {
		if err := a.findPosition(s, o, ranges[logs[i]]); err != nil {
			return nil, err
		}
		lacked += ranges[logs[i]].End - o.header.Position
	}
	s.toRestore.Store(lacked)
	return ranges, nil
}

// log returns the store's partition of its changelog.
func (o *openStore) log() kafkaio.Partition {
	return kafkaio.Partition{Topic: o.header.Changelog, Num: o.header.Partition}
}

// readChangelog begins to read what a store lacks.
func (a *App) readChangelog(s *slot, o *openStore, end int64) *ahead {
	r := a.cluster.Read(o.log(), o.header.ChangelogID, o.header.Position, end)
	if s.place == a.openings {
		kafkaio.ReadWithin(r, a.memory.openingRead)
	}
	return readAhead(s.ctx, r)
}

// openBases opens the stores of a task from its folder.
func (a *App) openBases(s *slot, path string) error {
	db, err := a.openDB(path, s.sub)
	if errors.Is(err, state.ErrUnusable) {
		return &errRebuild{err.Error()}
	}
	if err != nil {
		return fmt.Errorf("open state: %w", err)
	}
	s.db, s.stores = db, nil
	for _, def := range s.sub.Stores {
		o, err := a.openStore(s, def)
		if err != nil {
			return err
		}
		s.stores = append(s.stores, o)
	}
	return nil
}

// openDB opens the DB of a task of sub.
func (a *App) openDB(path string, sub *plan.Sub) (state.DB, error) {
	b, ok := a.cfg.Stores.(state.Informed)
	if !ok {
		return a.cfg.Stores.Open(path)
	}
	names := make([]string, len(sub.Stores))
	for i, def := range sub.Stores {
		names[i] = def.Name
	}
	return b.OpenFor(path, names)
}

func (a *App) openStore(s *slot, def *plan.Store) (*openStore, error) {
	base, err := s.db.Base(def.Name)
	if err != nil {
		return nil, fmt.Errorf("open the base of store %q: %w", def.Name, err)
	}
	st := def.Open(base, a.cfg.StoreOptions)
	topic := a.plan.Changelog(def.Name)
	return &openStore{
		base:      base,
		store:     st,
		changelog: kafkaio.NewDest(topic, s.id.Partition),
		header: state.Header{
			Cluster: a.clusterID, ChangelogID: a.topics.Load().Topics[topic].ID, Changelog: topic, Partition: s.id.Partition,
			LeaderEpoch: state.NoEpoch, Kind: st.Kind(), Serdes: st.Serdes(), Format: state.Format,
		},
	}, nil
}

// findPosition sets the position in a store's header to the offset that it is restored from.
func (a *App) findPosition(s *slot, o *openStore, log kafkaio.Range) error {
	have, ok, err := o.base.Header()
	if o.copied {
		have, ok, err = o.header, true, nil
	}
	if errors.Is(err, state.ErrDamaged) || errors.Is(err, state.ErrUnusable) {
		return &errRebuild{fmt.Sprintf("store %q: %v", o.store.Name(), err)}
	}
	if err != nil {
		return fmt.Errorf("read the header of store %q: %w", o.store.Name(), err)
	}
	if !ok {
		o.header.Position = log.Start
		return nil
	}
	check := checker{a.cluster, time.Now()}
	if changed := a.changedStore(s.id, o.store.Name(), have, o.header); changed != nil {
		if cause, err := check.replaced(s.ctx, have); cause == "" { // else the base says nothing about this changelog
			return cmp.Or(err, changed)
		}
	}
	a.skipExpired(s, o, &have, log)
	cause, err := check.misfit(s.ctx, upgradedHeader(have, o.header), o.header, log)
	if err != nil {
		return fmt.Errorf("check the base of store %q: %w", o.store.Name(), err)
	}
	if cause != "" {
		return &errRebuild{fmt.Sprintf("store %q: %s", o.store.Name(), cause)}
	}
	o.header.Position, o.header.LeaderEpoch = have.Position, have.LeaderEpoch
	o.header.LastOffset, o.header.LastSum = have.LastOffset, have.LastSum
	return nil
}

// restore reads a changelog up to its end, as it was when the restore began, and closes r.
func (a *App) restore(s *slot, o *openStore, r *ahead) error {
	began, from := time.Now(), o.header.Position
	defer r.close()
	var changes []state.Change
	for {
		recs, next, err := r.next(s.ctx)
		if errors.Is(err, io.EOF) {
			break
		}
		if _, ok := errors.AsType[*kafkaio.OutOfRangeError](err); ok {
			return &errRebuild{fmt.Sprintf("store %q: %v", o.store.Name(), err)}
		}
		if err != nil {
			return fmt.Errorf("restore store %q: %w", o.store.Name(), err)
		}
		if err := a.checkRestored(s, o, recs); err != nil {
			return err
		}
		if changes, err = o.restore(changes, recs, next); err != nil {
			return err
		}
		s.restored.Add(next.Offset - from)
		a.tellRestore(s, o.store.Name())
		from = next.Offset
	}
	s.noteAhead(o.last)
	o.last = lastCommit{}
	if err := o.store.Restored(); err != nil {
		return fmt.Errorf("restore store %q: %w", o.store.Name(), err)
	}
	a.log.Debug("store restored", "task", s.id, "store", o.store.Name(), "offset", from, "took", time.Since(began))
	return nil
}

// restore gives records of the changelog to the store, of which next is the position behind them. It uses the memory
// of changes, and returns it.
func (o *openStore) restore(changes []state.Change, recs []plan.Raw, next kafkaio.Position) ([]state.Change, error) {
	changes = slices.Grow(changes[:0], len(recs))
	for i := range recs {
		changes = append(changes, state.Change{Key: recs[i].Key, Value: recs[i].Value, Timestamp: recs[i].Timestamp})
		o.last.note(recs[i].Headers)
	}
	o.header.Position = next.Offset
	if len(recs) > 0 && o.header.ChangelogID == [16]byte{} {
		last := kafkaio.WitnessOf(&recs[len(recs)-1])
		o.header.LastOffset, o.header.LastSum = last.Offset, last.Sum
	}
	if next.Epoch >= 0 {
		o.header.LeaderEpoch = next.Epoch
	}
	o.header.AppliedAt = time.Now().UnixMilli()
	if err := o.store.Restore(changes, o.header); err != nil {
		return changes, fmt.Errorf("restore store %q: %w", o.store.Name(), err)
	}
	return changes, nil
}

// closeSlot closes a task's stores, when no worker has it any more.
func (a *App) closeSlot(s *slot) {
	defer close(s.closed)
	a.noteDormant(s)
	s.abort()
	s.pool.join()
	if s.task != nil {
		s.task.Close()
	}
	s.failures.tell(a.log, time.Now(), true)
	err := a.closeStores(s)
	a.wakeWaiting()
	if err != nil {
		a.log.Warn("the task's state was not closed well: what is missing is restored later", "task", s.id, "err", err)
	}
}

func (a *App) closeStores(s *slot) error {
	var errs []error
	for _, o := range s.stores {
		if s.discarded {
			o.store.Discard()
		}
		errs = append(errs, o.store.Close())
	}
	s.stores = nil
	if s.db != nil {
		errs = append(errs, s.db.Close())
		s.db = nil
	}
	return errors.Join(errs...)
}
