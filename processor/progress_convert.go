// SPDX-License-Identifier: Apache-2.0

package processor

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/task"
)

// progressOf converts the engine's snapshot to the public types.
func progressOf(p engine.Progress) Progress {
	out := Progress{
		State: State(p.State), Guarantee: Guarantee(p.Guarantee),
		Records: p.Records, Commits: p.Commits, CommitTime: p.CommitTime, Restarts: p.Restarts, Silences: p.Silences,
		FetchRests: p.FetchRests, Moves: p.Moves, Workers: p.Workers, Watched: p.Watched, Failovers: p.Failovers,
		RegistryFailures: p.RegistryFailures, Dropped: p.Dropped, Misplaced: p.Misplaced,
		Memory: MemoryUse(p.Memory), Queries: QueryUse(p.Queries), Snapshots: SnapshotUse(p.Snapshots),
		TakeOver: TakeOverProgress(p.TakeOver),
		Tasks:    convertAll(p.Tasks, taskProgressOf),
		Standbys: convertAll(p.Standbys, func(s engine.StandbyProgress) StandbyProgress { return StandbyProgress(s) }),
		Globals:  convertAll(p.Globals, inputProgressOf),
		Steps:    convertAll(p.Steps, func(s task.StepTime) StepTime { return StepTime(s) }),
		Watermarks: convertAll(p.Watermarks, func(w engine.WatermarkProgress) WatermarkProgress {
			return WatermarkProgress{w.Topic, w.Time, w.HeldBy.String(), w.Stalled}
		}),
	}
	if s := p.Stall; s != nil {
		out.Stall = &Stall{s.Tasks, s.Task, s.Since, s.Cause.String(), s.String()}
	}
	return out
}

func taskProgressOf(t engine.TaskProgress) TaskProgress {
	out := TaskProgress{
		ID: t.ID, Running: t.Running, Records: t.Records, Inputs: convertAll(t.Inputs, inputProgressOf),
		Restored: t.Restored, ToRestore: t.ToRestore, RestoreLeft: t.RestoreLeft,
		StreamTime: t.StreamTime, Watermarks: t.Watermarks, LateTaken: t.LateTaken,
		Dropped: map[Drop]int64{}, Retries: map[string]RetryCounts{},
		Calls:      convertAll(t.Calls, func(c task.CallUse) CallUse { return CallUse(c) }),
		StateDirty: t.StateDirty, StateCached: t.StateCached, StateDisk: t.StateDisk, StateMisses: CacheMisses(t.StateMisses),
		SpilledBuffers: t.SpilledBuffers, Portions: t.Portions,
	}
	for drop, n := range t.Dropped {
		out.Dropped[Drop(drop)] = n
	}
	for operator, counts := range t.Retries {
		out.Retries[operator] = RetryCounts(counts)
	}
	return out
}

func inputProgressOf(in engine.InputProgress) InputProgress { return InputProgress(in) }

// convertAll returns the converted elements, or nil if there are none.
func convertAll[A, B any](from []A, convert func(A) B) []B {
	var to []B
	for _, a := range from {
		to = append(to, convert(a))
	}
	return to
}
