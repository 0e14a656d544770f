// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"cmp"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/takeover"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/state"
)

// Progress is how far an instance is, at one moment.
type Progress struct {
	State State
	// Guarantee is that of the configuration.
	Guarantee Guarantee
	Records   int64 // processed by the tasks that are assigned now
	Commits   int64 // of all workers, that ended well
	// CommitTime is how long these have taken all together, from sealing the stores until
	// the offsets are committed; tasks go on meanwhile.
	CommitTime time.Duration
	// Restarts counts the restarts of tasks after failures.
	Restarts int64
	// Silences counts how often nothing could be written because the group had not answered
	// for a session, and so may have given the tasks to others: after a pause of the process,
	// or while the brokers were away.
	Silences int64
	// FetchRests counts the pauses between fetches of a steady flow. Each lasts up to the linger, and 10 ms at most.
	FetchRests int64
	// Moves counts how often a task has gone to another worker of this instance: for a light load, or after it.
	Moves int64
	// Workers is the number of workers that have tasks now.
	Workers int
	// Watched is the number of other instances whose death this one would notice before their sessions end, since it
	// keeps standbys of their tasks and reaches them. Failovers counts the deaths that it has noticed.
	Watched, Failovers int64
	// RegistryFailures counts the requests that a schema registry did not answer.
	RegistryFailures int64
	// Dropped counts the tasks that had to end without a commit, as they were given to others.
	Dropped int64
	// Misplaced counts the sources that have had a record in another partition than that of its key.
	Misplaced int64
	// Stall is set while tasks have input and commit nothing.
	Stall     *Stall
	Memory    MemoryUse
	Queries   QueryUse
	Snapshots SnapshotUse
	Tasks     []TaskProgress
	// Standbys are the copies of other instances' tasks that this one keeps up to date.
	Standbys []StandbyProgress
	// Steps estimate how long records have taken in each step on this instance.
	Steps []task.StepTime
	// Globals are the partitions of global tables' topics; they commit nothing.
	Globals []InputProgress
	// Watermarks are those of the repartition topics whose order of event time is restored, while records here wait for them.
	Watermarks []WatermarkProgress
	// TakeOver is that of an application of Kafka Streams.
	TakeOver takeover.Progress
}

// TaskProgress is how far a task is.
type TaskProgress struct {
	ID      assign.TaskID
	Running bool
	Records int64 // processed since it was assigned
	Inputs  []InputProgress
	// Changelog offsets read, and to be read, by the restore at its start.
	Restored, ToRestore int64
	// RestoreLeft is an estimate of how long the restore will still take; 0: it is over,
	// or there is nothing to estimate it from.
	RestoreLeft time.Duration
	// StreamTime is the highest time of the records seen, in ms since the Unix epoch,
	// NoTime before the first one.
	StreamTime int64
	// Watermarks has the event time that each step has reached which closes windows or holds results back, in ms since the
	// Unix epoch. In a partition without records it moves only when results fall due.
	Watermarks map[string]int64
	// Dropped is the number of records that were dropped, by step and reason. It is
	// not changed any more.
	Dropped map[task.Drop]int64
	// LateTaken is the number of records that came too late for the windows of a step and that
	// Late gave to other steps, by step. It is not changed any more.
	LateTaken map[string]int64
	// Retries has the figures of the steps whose policy is RetryLater, by step.
	Retries map[string]task.RetryCounts
	// StateDirty and StateCached are the memory, in bytes, of what the stores have
	// not committed and of what they keep to answer reads, as of the last commit.
	StateDirty, StateCached int64
	// StateDisk is what the stores take on disk, in bytes, as of a look every 30 s; 0 for
	// stores in memory.
	StateDisk int64
	// SpilledBuffers is the number of buffers of Suppress and EmitEvery whose order has outgrown its memory, as of the last commit.
	SpilledBuffers int64
	// Portions is above 0 while the task's records wait for many rows that are due at once. It counts the portions of them
	// that were sent on.
	Portions int64
	// StateMisses counts the lookups of keys that the stores did not have in memory, as of the last commit.
	StateMisses state.Misses
	// Calls has an element for each step of a running task that calls its function on other goroutines.
	Calls []task.CallUse
}

// InputProgress is how far an input of a task is. Offsets are next ones.
type InputProgress struct {
	Topic     string
	Partition int32
	Position  int64 // processed; -1: not known yet
	Committed int64 // -1: none
	End       int64 // high watermark as of the last fetch; -1: not known yet
}

// Lag is the number of offsets not processed yet, 0 if it is not known.
func (p InputProgress) Lag() int64 {
	if p.Position < 0 || p.End < 0 {
		return 0
	}
	return max(0, p.End-p.Position)
}

// Lag is the sum over all inputs.
func (p Progress) Lag() int64 {
	var lag int64
	for _, t := range p.Tasks {
		for _, in := range t.Inputs {
			lag += in.Lag()
		}
	}
	return lag
}

// Progress gives a snapshot, tasks in order of their ids.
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

// sinceNow returns a clock that begins now.
func sinceNow() func() time.Duration {
	began := time.Now()
	return func() time.Duration { return time.Since(began) }
}

// StandbyProgress is how far the copy of a task's state is that an instance keeps while another one runs the task.
type StandbyProgress struct {
	ID     assign.TaskID
	WarmUp bool // the task moves here once the copy has caught up
	// Position and End are offsets of the task's changelogs, summed up: what is read, and what there is. -1: not
	// known yet.
	Position, End int64
}

// Lag is the number of offsets that are not read yet, 0 if it is not known.
func (p StandbyProgress) Lag() int64 {
	if p.Position < 0 || p.End < 0 {
		return 0
	}
	return max(0, p.End-p.Position)
}
