// SPDX-License-Identifier: Apache-2.0

// Package application answers for a running application: how its instances are, and what is in its stores.
package application

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/instance"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
)

// A Status is how one instance is, at one moment. Records and drops are those of the tasks that it has now, since it
// has them; times are ms since the Unix epoch.
type Status struct {
	Application string `json:"application"`
	Instance    string `json:"instance,omitzero"` // its id in the group, if it is known
	Address     string `json:"address,omitzero"`  // where it answers
	// Topology differs between instances whose topologies do.
	Topology  string `json:"topology"`
	State     string `json:"state"`
	Guarantee string `json:"guarantee"`
	Paused    bool   `json:"paused,omitzero"`
	Error     string `json:"error,omitzero"`
	// Stall describes the tasks that have input and commit nothing.
	Stall string `json:"stall,omitzero"`

	Time     int64  `json:"time"`
	Records  int64  `json:"records"`
	Lag      int64  `json:"lag"`
	Commits  int64  `json:"commits"`
	Restarts int64  `json:"restarts"`
	Memory   Memory `json:"memory"`
	Scans    int    `json:"scans"`   // of queries, that are open
	Workers  int    `json:"workers"` // that have tasks
	// Misplaced is the number of source topics whose keys were found in other partitions than those of the topics that
	// their records are to meet.
	Misplaced int64     `json:"misplaced,omitzero"`
	Tasks     []Task    `json:"tasks"`
	Standbys  []Standby `json:"standbys,omitzero"`
	// Watermarks are those that records of the instance wait for.
	Watermarks []Watermark `json:"watermarks,omitzero"`
	Steps      []Step      `json:"steps"`
	Globals    []Input     `json:"globals,omitzero"`
	Dead       []string    `json:"deadLetters,omitzero"` // topics
	Replays    bool        `json:"replays,omitzero"`     // they can be replayed here
}

// Memory is what an instance takes of its limit, in bytes.
type Memory struct {
	Limit       int64 `json:"limit"`
	Uncommitted int64 `json:"uncommitted"`
	Cached      int64 `json:"cached"`
	Queued      int64 `json:"queued"`
}

// A Task is a task of an instance.
type Task struct {
	Sub       string  `json:"subTopology"`
	Partition int32   `json:"partition"`
	Running   bool    `json:"running"`
	Records   int64   `json:"records"`
	Lag       int64   `json:"lag"`
	Inputs    []Input `json:"inputs"`
	// StreamTime is the highest time of its records; none: it has seen no record.
	StreamTime *int64 `json:"streamTime,omitzero"`
	// Restored of ToRestore records of changelogs are read, and about RestoreLeft seconds are left.
	Restored    int64   `json:"restored"`
	ToRestore   int64   `json:"toRestore"`
	RestoreLeft float64 `json:"restoreLeft,omitzero"`
	StateBytes  int64   `json:"stateBytes"` // on disk
	// Spilled is the number of buffers of Suppress and EmitEvery whose order has outgrown its memory.
	Spilled int64 `json:"spilledBuffers,omitzero"`
	// Portions is above 0 while the task's records wait for many rows that are due at once.
	Portions int64 `json:"portions,omitzero"`
	// ColdReads is the number of lookups for which the stores read their backend.
	ColdReads int64 `json:"coldReads,omitzero"`
}

// A Standby is the copy of a task's state that an instance keeps while another one runs the task.
type Standby struct {
	Sub       string `json:"subTopology"`
	Partition int32  `json:"partition"`
	WarmUp    bool   `json:"warmUp"` // the task moves here once the copy has caught up
	Lag       int64  `json:"lag"`
}

// A Watermark is the event time that the writers of a repartition topic have reached.
type Watermark struct {
	Topic  string `json:"topic"`
	Time   *int64 `json:"time,omitzero"` // none: a writer has not begun
	HeldBy string `json:"heldBy"`        // the partition that is furthest behind
	Since  int64  `json:"since"`         // when it has moved last
}

// An Input is how far a partition is processed. -1: it is not known yet.
type Input struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Position  int64  `json:"position"`
	Committed int64  `json:"committed"`
	End       int64  `json:"end"`
}

// A Step is a step of the topology, by its name there.
type Step struct {
	Name    string         `json:"name"`
	Place   string         `json:"place"`   // in the program
	Records int64          `json:"records"` // estimated from a sample, as Seconds
	Seconds float64        `json:"seconds"` // without the steps behind it
	Dropped []DroppedCount `json:"dropped,omitzero"`
	Waiting int64          `json:"waiting,omitzero"` // records, for RetryLater
	// Watermark is the highest event time that the step has reached in a task of the instance.
	Watermark int64 `json:"watermark,omitzero"`
}

// A DroppedCount says how many records a step has dropped for a reason.
type DroppedCount struct {
	Reason string `json:"reason"`
	// Failed says that a policy went on without the records: they are logged, and may be dead letters.
	Failed bool  `json:"failed,omitzero"`
	Count  int64 `json:"count"`
}

// StatusOf is how an instance is.
func StatusOf(app *processor.App) Status {
	self, p := instance.Of(app), app.Progress()
	engine := self.Engine
	s := Status{
		Application: engine.Plan().App, Address: self.Address, Topology: fingerprint(app.Describe()), State: p.State.String(), Guarantee: p.Guarantee.String(), Paused: app.Paused(),
		Time: time.Now().UnixMilli(), Records: p.Records, Lag: p.Lag(), Commits: p.Commits, Restarts: p.Restarts, Workers: p.Workers,
		Memory: Memory{p.Memory.Limit, p.Memory.Uncommitted, p.Memory.Cached, p.Memory.Queued}, Scans: p.Queries.Scans, Misplaced: p.Misplaced,
		Tasks: []Task{}, Globals: inputsOf(p.Globals), Dead: engine.DeadLetters(),
	}
	if p.Stall != nil {
		s.Stall = p.Stall.String()
	}
	if err := app.Err(); err != nil {
		s.Error = err.Error()
	}
	for _, h := range app.Hosts() {
		if h.QueryAddress == self.Address && self.Address != "" {
			s.Instance = h.Instance
		}
	}
	dropped, waiting, watermarks := map[processor.Drop]int64{}, map[string]int64{}, map[string]int64{}
	for _, t := range p.Tasks {
		s.Tasks = append(s.Tasks, taskOf(t))
		for step, n := range t.Retries {
			waiting[step] += n.Waiting
		}
		for step, at := range t.Watermarks {
			watermarks[step] = max(watermarks[step], at)
		}
		for d, n := range t.Dropped {
			dropped[d] += n
		}
	}
	for _, c := range p.Standbys {
		s.Standbys = append(s.Standbys, Standby{c.ID.Sub, c.ID.Partition, c.WarmUp, c.Lag()})
	}
	for _, w := range p.Watermarks {
		mark := Watermark{Topic: w.Topic, HeldBy: w.HeldBy, Since: s.Time - w.Stalled.Milliseconds()}
		if w.Time != plan.NoTime {
			mark.Time = &w.Time
		}
		s.Watermarks = append(s.Watermarks, mark)
	}
	s.Steps = stepsOf(engine, dropped, waiting, watermarks)
	return s
}

func taskOf(t processor.TaskProgress) Task {
	out := Task{
		Sub: t.ID.Sub, Partition: t.ID.Partition, Running: t.Running, Records: t.Records, Inputs: inputsOf(t.Inputs),
		Restored: t.Restored, ToRestore: t.ToRestore, RestoreLeft: t.RestoreLeft.Seconds(), StateBytes: t.StateDisk, Spilled: t.SpilledBuffers, Portions: t.Portions,
		ColdReads: t.StateMisses.Batched + t.StateMisses.Single + t.StateMisses.Long,
	}
	for _, in := range t.Inputs {
		out.Lag += in.Lag()
	}
	if t.StreamTime != plan.NoTime {
		out.StreamTime = &t.StreamTime
	}
	return out
}

func inputsOf(all []processor.InputProgress) []Input {
	inputs := make([]Input, 0, len(all))
	for _, in := range all {
		inputs = append(inputs, Input{in.Topic, in.Partition, in.Position, in.Committed, in.End})
	}
	return inputs
}

// stepsOf gives all steps. Of those that are described alike the first has what was dropped.
func stepsOf(engine *engine.App, dropped map[processor.Drop]int64, waiting, watermarks map[string]int64) []Step {
	steps := []Step{}
	for _, sub := range slices.Concat(engine.Plan().Subs, engine.Plan().Globals) {
		for _, n := range sub.Nodes {
			t := engine.StepTime(n)
			s := Step{Name: n.Label(), Place: t.Step, Records: t.Records, Seconds: t.Time.Seconds(), Waiting: waiting[t.Step], Watermark: watermarks[t.Step]}
			delete(waiting, t.Step)
			for d, count := range dropped {
				if d.Node == t.Step {
					s.Dropped = append(s.Dropped, DroppedCount{d.Reason, d.Failed(), count})
					delete(dropped, d)
				}
			}
			steps = append(steps, s)
		}
	}
	return steps
}

func fingerprint(d *processor.Description) string {
	sum := sha256.Sum256([]byte(d.JSON()))
	return hex.EncodeToString(sum[:6])
}
