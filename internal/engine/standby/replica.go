// SPDX-License-Identifier: Apache-2.0

package standby

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"time"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/engine/taskstore"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// readTimeout bounds one fetch. A fetch holds a slot of the semaphore Env.Restores, for which starting tasks may be
// waiting.
const readTimeout = 30 * time.Second

// A replica is the standby of one task. Its goroutine owns the stores until done is closed.
type replica struct {
	manager *Manager
	env     *Env
	cluster kafkaio.Cluster
	log     *slog.Logger
	id      assign.TaskID
	stores  *taskstore.Set
	ctx     context.Context
	cancel  context.CancelFunc
	after   chan struct{} // closed when the task's last run here has closed its stores; nil if it has not run here
	done    chan struct{}

	// Guarded by Env.Mu.
	warmUp    bool
	taken     bool  // the task is starting on this instance and takes over the stores
	end       int64 // sum of the changelogs' end offsets; -1: not known yet
	probeAt   time.Time
	probeWait time.Duration // the last wait between two rebalances that the replica triggered

	// Owned by the replica's goroutine.
	open     bool // all stores are open and match their changelogs
	began    time.Time
	first    int64                  // the stores' position when the field began was set
	caughtUp bool                   // it has reached the end of its changelogs at least once
	logs     []follower             // one for each store
	origins  map[string]task.Origin // the metadata of the task's committed offsets, as last fetched
	liveness liveness
	records  int64               // how many changelog records it has read
	changes  []statestore.Change // scratch buffer
}

// A follower reads the changelog of one store.
type follower struct {
	store  statestore.Core
	part   kafkaio.Partition
	reader kafkaio.Reader // reused until an error, since a new one must find the leader
	epoch  int32          // the leader's epoch when the log was last checked for truncation
}

func (r *replica) run() {
	defer r.finish()
	if r.after != nil {
		select {
		case <-r.after:
		case <-r.ctx.Done():
			return
		}
	}
	for try := 1; ; try++ {
		err := r.follow()
		if err == nil {
			return
		}
		r.open = false
		if cerr := r.stores.Close(false); cerr != nil {
			r.log.Debug("close the stores of a standby that has failed", "task", r.id, "err", cerr)
		}
		rebuild, ok := errors.AsType[*taskstore.RebuildError](err)
		if ok {
			err = r.stores.SetAside(rebuild.Cause)
		}
		if ok && err == nil {
			r.log.Warn("a standby is set aside and rebuilt from the changelogs", "task", r.id, "cause", rebuild.Cause)
		} else if r.ctx.Err() == nil {
			r.log.Warn("a standby can't be kept up to date", "task", r.id, "again", r.env.Retryable(err), "err", err)
		}
		if !r.env.Retryable(err) {
			<-r.ctx.Done()
		}
		if r.env.Backoff.Wait(r.ctx, try) != nil {
			return
		}
	}
}

// finish closes the stores, unless the task takes them over.
func (r *replica) finish() {
	r.env.Mu.Lock()
	taken := r.taken && r.open
	r.env.Mu.Unlock()
	if !taken {
		if r.open && r.caughtUp {
			r.recordUpToDate()
		}
		r.open = false
		if err := r.stores.Close(false); err != nil {
			r.log.Warn("a standby was not closed cleanly: missing records will be read again", "task", r.id, "err", err)
		}
		r.env.Closed(r.stores)
		r.env.MemoryFreed()
	}
	r.env.Mu.Lock()
	delete(r.manager.replicas, r.id)
	if !r.taken { // a newer assignment may want this replica again
		r.manager.Update()
	}
	r.env.Mu.Unlock()
	close(r.done)
}

// recordUpToDate saves in each store that it is up to date now, which can be long after its last record. Whoever opens
// the stores next uses that time to decide whether compaction may have removed tombstones that the stores lack.
func (r *replica) recordUpToDate() {
	for _, st := range r.stores.All {
		if err := st.Core.Restore(nil, st.Header); err != nil {
			r.log.Debug("record that a standby is up to date", "task", r.id, "err", err)
		}
	}
}

// follow opens the stores and reads their changelogs. It returns nil when the replica is stopped.
func (r *replica) follow() error {
	if err := r.openStores(); err != nil || !r.open {
		return err
	}
	r.env.Mu.Lock()
	log := r.log.With("task", r.id, "warm-up", r.warmUp)
	r.env.Mu.Unlock()
	r.began, r.first, r.caughtUp = time.Now(), r.stores.Position(), false
	var logs []kafkaio.Partition
	for _, l := range r.logs {
		logs = append(logs, l.part)
	}
	log.Info("a standby of a task has started", "position", r.first)
	reader, endQueries := &Reader{stores: r.stores, free: make(chan struct{}, 1)}, func() {}
	defer func() {
		close(reader.free)
		endQueries()
	}()
	for wait := time.Duration(0); ; wait = r.manager.interval() {
		var ends map[kafkaio.Partition]kafkaio.Position
		var asked time.Time
		var err error
		if failed := reader.lend(func() {
			if err = backoff.Sleep(r.ctx, wait); err == nil {
				asked = time.Now()
				ends, err = r.cluster.Ends(r.ctx, logs)
			}
		}); failed != nil || r.ctx.Err() != nil {
			return failed
		}
		if err != nil {
			return fmt.Errorf("find the ends of changelogs: %w", err)
		}
		end, err := r.readAll(ends)
		if err != nil || r.ctx.Err() != nil {
			return err
		}
		lag := end - r.stores.Position()
		if lag <= 0 {
			r.liveness.note(asked, r.records)
			reader.current = r.liveness.alive
		}
		if lag <= 0 && !r.caughtUp {
			r.caughtUp, endQueries = true, r.env.Serve(r.id, r.stores.Cores(), reader)
			log.Info("a standby of a task has caught up", "records", r.stores.Position()-r.first, "took", time.Since(r.began))
		}
		r.manager.probe(r, lag)
		if err := r.flushIfDue(time.Now()); err != nil {
			return err
		}
	}
}

// readAll reads all changelogs up to the given ends, and returns the sum of these.
func (r *replica) readAll(ends map[kafkaio.Partition]kafkaio.Position) (end int64, _ error) {
	for _, at := range ends {
		end += at.Offset
	}
	r.env.Mu.Lock()
	r.end = end
	r.env.Mu.Unlock()
	for i, l := range r.logs {
		if err := r.checkLog(i, ends[l.part]); err != nil {
			return 0, err
		}
		if err := r.readUpTo(i, ends[l.part].Offset); err != nil {
			return 0, err
		}
	}
	return end, nil
}

// openStores opens the stores in the task's directory. It leaves r.open false if the replica was stopped meanwhile.
func (r *replica) openStores() error {
	if err := r.stores.Open(); err != nil {
		return err
	}
	r.logs = make([]follower, len(r.stores.All))
	var logs []kafkaio.Partition
	for i, st := range r.stores.All {
		r.logs[i] = follower{store: st.Core, part: st.Partition(), epoch: statestore.NoEpoch}
		logs = append(logs, r.logs[i].part)
	}
	ranges, err := r.cluster.Ranges(r.ctx, logs)
	if err == nil {
		// expire fetches the committed offsets, and must do so after Ranges. A task deletes changelog records only
		// after the commit that expires them, so these offsets account for every deletion that ranges shows.
		r.expire()
	}
	for i, st := range r.stores.All {
		if err == nil {
			err = r.stores.LocateStore(r.ctx, st, ranges[logs[i]], r.origins)
		}
		st.FromStandby, st.Flushed = true, time.Now()
	}
	if r.ctx.Err() != nil {
		return nil
	}
	if err != nil {
		return err
	}
	r.stores.NotePosition()
	r.open = true
	return nil
}

// checkLog checks whether a changelog was truncated, as happens when an out-of-sync broker becomes leader. It does so
// only if the leader has changed, or if the log ends before the store's position.
func (r *replica) checkLog(i int, end kafkaio.Position) error {
	st, l := r.stores.All[i], &r.logs[i]
	if end.Epoch == l.epoch && st.Header.Position <= end.Offset {
		return nil
	}
	cause, err := taskstore.NewValidator(r.cluster).Diverged(r.ctx, st.Header)
	if r.ctx.Err() != nil {
		return nil
	}
	if err != nil {
		return fmt.Errorf("check the changelog of store %q: %w", st.Name(), err)
	}
	if cause != "" {
		return taskstore.Rebuild(st.Name(), cause)
	}
	l.epoch = end.Epoch
	return nil
}

// readUpTo reads the changelog of store i up to the offset end. It returns early if the replica is stopped or memory is
// short.
func (r *replica) readUpTo(i int, end int64) error {
	st := r.stores.All[i]
	for st.Header.Position < end && r.ctx.Err() == nil {
		if r.env.Budget.Full() { // running tasks have priority
			if err := r.unload(); err != nil {
				return err
			}
			_ = backoff.Sleep(r.ctx, pollInterval)
			if r.env.Budget.Full() {
				return nil
			}
		}
		if read, err := r.read(i); err != nil || !read {
			return err
		}
	}
	st.Header.AppliedAt = time.Now().UnixMilli()
	r.changes = nil
	return nil
}

// read fetches once from the changelog of store i. It reports false after a timeout, or if the replica is stopped.
func (r *replica) read(i int) (bool, error) {
	for _, sem := range []chan struct{}{r.manager.reads, r.env.Restores} {
		select {
		case sem <- struct{}{}:
			defer func() { <-sem }()
		case <-r.ctx.Done():
			return false, nil
		}
	}
	st, l := r.stores.All[i], &r.logs[i]
	if l.reader == nil {
		l.reader = r.cluster.Read(l.part, st.Header.ChangelogID, st.Header.Position, math.MaxInt64)
	}
	ctx, cancel := context.WithTimeout(r.ctx, readTimeout)
	defer cancel()
	recs, next, err := l.reader.Next(ctx)
	if err != nil {
		l.reader = nil
		if _, ok := errors.AsType[*kafkaio.OutOfRangeError](err); ok {
			return true, r.handleOutOfRange(i, err)
		}
		if ctx.Err() != nil {
			return false, nil
		}
		return false, fmt.Errorf("read the changelog of store %q: %w", st.Name(), err)
	}
	if r.changes, err = st.Apply(r.changes, recs, next); err != nil {
		return false, err
	}
	r.records += int64(len(recs))
	clear(r.changes) // they point into the fetch buffer
	st.ReleaseRecords()
	r.stores.NotePosition()
	return true, nil
}
