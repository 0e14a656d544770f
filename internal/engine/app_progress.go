// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"cmp"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/takeover"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/statestore"
)

// Progress is a snapshot of an instance's progress.
type Progress struct {
	State State
	// Guarantee is the configured processing guarantee.
	Guarantee Guarantee
	Records   int64 // processed by the currently assigned tasks
	Commits   int64 // successful commits of all workers
	// CommitTime is the total duration of those commits, from freezing the stores until the offsets are committed.
	// Tasks keep processing meanwhile.
	CommitTime time.Duration
	// Restarts counts the restarts of tasks after failures.
	Restarts int64
	// Silences counts how often writing stopped because the group coordinator had not responded for a session timeout,
	// and so may have reassigned the tasks. That happens after the process was suspended, or while the brokers are
	// unreachable.
	Silences int64
	// FetchRests counts the pauses between fetches under a steady load. Each lasts at most 100 ms.
	FetchRests int64
	// Moves counts the moves of tasks between this instance's workers, as the load becomes light or rises again.
	Moves int64
	// Workers is the number of workers that currently have tasks.
	Workers int
	// Watched is the number of other instances that this one monitors, to detect a crash before the session timeout.
	// Failovers counts the crashes that it has detected.
	Watched, Failovers int64
	// RegistryFailures counts the requests to a schema registry that got no response.
	RegistryFailures int64
	// Dropped counts the tasks that ended without a commit because they were reassigned.
	Dropped int64
	// Misplaced counts the sources that have read a record from a partition that does not match its key.
	Misplaced int64
	// Stall is set while tasks have input but do not commit.
	Stall     *Stall
	Memory    MemoryUse
	Queries   QueryUse
	Snapshots SnapshotUse
	Tasks     []TaskProgress
	// Standbys lists the standby replicas that this instance keeps of other instances' tasks.
	Standbys []StandbyProgress
	// Steps estimates the time that each operator has taken on this instance.
	Steps []task.StepTime
	// Globals lists the partitions of the global tables' topics. They have no committed offsets.
	Globals []InputProgress
	// Watermarks lists the repartition topics whose records wait on this instance to be processed in event-time order.
	Watermarks []WatermarkProgress
	// TakeOver is the progress of a migration from Kafka Streams.
	TakeOver takeover.Progress
}

// TaskProgress is the progress of one task.
type TaskProgress struct {
	ID      assign.TaskID
	Running bool
	Records int64 // processed since it was assigned
	Inputs  []InputProgress
	// Restored is how many changelog offsets the task's restore has read, out of ToRestore.
	Restored, ToRestore int64
	// RestoreLeft estimates the remaining time of the restore. It is 0 if the restore is over or has read nothing yet.
	RestoreLeft time.Duration
	// StreamTime is the highest record timestamp seen, in ms since the Unix epoch, or NoTime before the first record.
	StreamTime int64
	// Watermarks holds the event time of each operator that closes windows or holds results back, in ms since the Unix
	// epoch. While the task's partition gets no records, an operator's time advances only when its results are due.
	Watermarks map[string]int64
	// Dropped counts the dropped records, by operator and reason. The map is immutable.
	Dropped map[task.Drop]int64
	// LateTaken counts, by operator, the late records that were routed to a Late stream instead of being dropped. The
	// map is immutable.
	LateTaken map[string]int64
	// Retries holds the counts of each operator whose policy is RetryLater.
	Retries map[string]task.RetryCounts
	// StateDirty and StateCached are the bytes of the stores' uncommitted writes and of their read caches, as of the
	// last commit.
	StateDirty, StateCached int64
	// StateDisk is the stores' size on disk in bytes, measured every 30 s. It is 0 for in-memory stores.
	StateDisk int64
	// SpilledBuffers is the number of Suppress and EmitEvery buffers whose index no longer fits in memory, as of the
	// last commit.
	SpilledBuffers int64
	// Portions is above 0 while the task emits a large set of results in chunks, during which its input waits. It
	// counts the chunks emitted so far.
	Portions int64
	// StateMisses counts the lookups of keys that were not in memory, as of the last commit.
	StateMisses statestore.Misses
	// Calls has an element for each concurrent operator of a running task.
	Calls []task.CallUse
}

// InputProgress is the progress of one input partition. Each offset is that of the next record.
type InputProgress struct {
	Topic     string
	Partition int32
	Position  int64 // processed; -1: not known yet
	Committed int64 // -1: none
	End       int64 // high watermark as of the last fetch; -1: not known yet
}

// Lag returns the number of unprocessed offsets, or 0 if it is not known.
func (p InputProgress) Lag() int64 {
	if p.Position < 0 || p.End < 0 {
		return 0
	}
	return max(0, p.End-p.Position)
}

// Lag returns the total lag of all inputs.
func (p Progress) Lag() int64 {
	var lag int64
	for _, t := range p.Tasks {
		for _, in := range t.Inputs {
			lag += in.Lag()
		}
	}
	return lag
}

// Progress returns a snapshot of the instance's progress, with tasks sorted by id.
func (a *App) Progress() Progress {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now()
	c := &a.stats
	p := Progress{
		State:            a.life.get(),
		Guarantee:        a.cfg.Guarantee,
		Commits:          c.commits.Load(),
		CommitTime:       time.Duration(c.commitTime.Load()),
		Restarts:         c.restarts.Load(),
		Silences:         c.silences.Load(),
		FetchRests:       c.fetchRests.Load(),
		Moves:            c.moves.Load(),
		Watched:          c.watchedHosts.Load(),
		Failovers:        c.failovers.Load(),
		RegistryFailures: a.registries.failures.Load(),
		Dropped:          c.dropped.Load(),
		Misplaced:        a.keys.misplaced.Load(),
		Stall:            a.Stall(),
		Memory:           a.memory.use(),
		Queries:          a.parts.use(now),
		Snapshots:        SnapshotUse{Tasks: c.snapshotTasks.Load(), Bytes: c.snapshotBytes.Load()},
		Steps:            a.times.Steps(),
		Watermarks:       a.Watermarks(),
		TakeOver:         a.fromJava.Progress(),
	}
	for _, s := range a.standbys.Progress() {
		p.Standbys = append(p.Standbys, StandbyProgress(s))
	}
	slices.SortFunc(p.Standbys, func(x, y StandbyProgress) int { return compareID(x.ID, y.ID) })
	workers := map[*worker]bool{}
	for _, t := range a.tasks.sorted() {
		workers[t.worker()] = true
		tp := t.progress(now)
		p.Records += tp.Records
		p.Tasks = append(p.Tasks, tp)
	}
	p.Workers = len(workers)
	for _, g := range a.globals.all {
		for _, in := range g.Progress() {
			p.Globals = append(p.Globals, InputProgress{
				Topic: in.Topic, Partition: in.Num, Position: in.Position, Committed: -1, End: in.End,
			})
		}
	}
	return p
}

// progress returns the progress of the task. The caller holds App.mu.
func (t *assignedTask) progress(now time.Time) TaskProgress {
	p := TaskProgress{
		ID: t.id, Running: t.phase == running, Records: t.processed.Load(),
		Restored: t.stores.Progress.Restored(), ToRestore: t.stores.Progress.Total(),
		RestoreLeft: t.stores.Progress.Left(now),
		StreamTime:  t.streamTime.Load(), StateDirty: t.stateDirty.Load(), StateCached: t.stateCached.Load(),
		StateDisk: t.disk.Load(), SpilledBuffers: t.spilled.Load(),
		Portions: t.chunks.count.Load(), StateMisses: t.misses.load(),
	}
	if dropped := t.dropped.Load(); dropped != nil {
		p.Dropped = *dropped
	}
	if p.Running {
		p.Calls, p.Retries, p.Watermarks = t.task.Calls(), t.task.Retries(), t.task.Watermarks()
	}
	if taken := t.lateTaken.Load(); taken != nil {
		p.LateTaken = *taken
	}
	for part, in := range t.inputs() {
		p.Inputs = append(p.Inputs, InputProgress{
			Topic: part.Topic, Partition: part.Num,
			Position: in.position.Load(), Committed: in.committed.Load(), End: in.end.Load(),
		})
	}
	slices.SortFunc(p.Inputs, func(x, y InputProgress) int { return cmp.Compare(x.Topic, y.Topic) })
	return p
}

func compareID(x, y assign.TaskID) int {
	return cmp.Or(cmp.Compare(x.Sub, y.Sub), cmp.Compare(x.Partition, y.Partition))
}

// sinceNow returns a clock that starts at zero now.
func sinceNow() func() time.Duration {
	began := time.Now()
	return func() time.Duration { return time.Since(began) }
}

// StandbyProgress is the progress of a standby replica: a copy of the state of a task that another instance runs.
type StandbyProgress struct {
	ID     assign.TaskID
	WarmUp bool // the task moves here once the replica has caught up
	// Position and End are the offsets read and the end offsets, summed over the task's changelogs; -1 if unknown.
	Position, End int64
}

// Lag returns the number of unread offsets, or 0 if it is not known.
func (p StandbyProgress) Lag() int64 {
	if p.Position < 0 || p.End < 0 {
		return 0
	}
	return max(0, p.End-p.Position)
}
