// SPDX-License-Identifier: Apache-2.0

// Package application serves the API of a running application: the status of its instances and the contents of its
// stores.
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

// A Status describes one instance at one moment. Records and drops are counted only for the instance's current tasks,
// from the time of their assignment. Times are ms since the Unix epoch.
type Status struct {
	Application string `json:"application"`
	Instance    string `json:"instance,omitzero"` // its id in the group, if it is known
	Address     string `json:"address,omitzero"`  // its query address
	// Topology is a fingerprint of the instance's topology.
	Topology  string `json:"topology"`
	State     string `json:"state"`
	Guarantee string `json:"guarantee"`
	Paused    bool   `json:"paused,omitzero"`
	Error     string `json:"error,omitzero"`
	// Stall describes the tasks that have input but are not committing.
	Stall string `json:"stall,omitzero"`

	Time     int64  `json:"time"`
	Records  int64  `json:"records"`
	Lag      int64  `json:"lag"`
	Commits  int64  `json:"commits"`
	Restarts int64  `json:"restarts"`
	Memory   Memory `json:"memory"`
	Scans    int    `json:"scans"`   // open query scans
	Workers  int    `json:"workers"` // workers that have tasks
	// Misplaced is the number of source topics in which a record was not in the partition of its key.
	Misplaced int64     `json:"misplaced,omitzero"`
	Tasks     []Task    `json:"tasks"`
	Standbys  []Standby `json:"standbys,omitzero"`
	// Watermarks lists the watermarks that records on this instance wait for.
	Watermarks []Watermark `json:"watermarks,omitzero"`
	Steps      []Step      `json:"steps"`
	Globals    []Input     `json:"globals,omitzero"`
	Dead       []string    `json:"deadLetters,omitzero"` // topics
	Replays    bool        `json:"replays,omitzero"`     // this instance allows the replay of dead letters
}

// Memory is the memory limit of an instance and its use, in bytes.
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
	// LagUnknown means that Lag is only a lower bound. It is set in an [Overview].
	LagUnknown bool `json:"lagUnknown,omitzero"`
	// StreamTime is the highest timestamp of the task's records, or nil before the first record.
	StreamTime *int64 `json:"streamTime,omitzero"`
	// Restored is the number of changelog records read, out of ToRestore. RestoreLeft estimates the remaining seconds.
	Restored    int64   `json:"restored"`
	ToRestore   int64   `json:"toRestore"`
	RestoreLeft float64 `json:"restoreLeft,omitzero"`
	StateBytes  int64   `json:"stateBytes"` // on disk
	// Spilled counts the buffers of Suppress and EmitEvery operators that have become too large to index in memory.
	Spilled int64 `json:"spilledBuffers,omitzero"`
	// Portions is above 0 while the task emits a large number of results in chunks. The task's input waits meanwhile.
	Portions int64 `json:"portions,omitzero"`
	// ColdReads is the number of lookups that missed the stores' memory and had to read the storage backend.
	ColdReads int64 `json:"coldReads,omitzero"`
}

// A Standby is the copy of a task's state that an instance keeps while another one runs the task.
type Standby struct {
	Sub       string `json:"subTopology"`
	Partition int32  `json:"partition"`
	WarmUp    bool   `json:"warmUp"` // the task moves here once the copy has caught up
	Lag       int64  `json:"lag"`
}

// A Watermark is the event time that all writers of a repartition topic have reached.
type Watermark struct {
	Topic  string `json:"topic"`
	Time   *int64 `json:"time,omitzero"` // nil if a writer has not started
	HeldBy string `json:"heldBy"`        // the partition that is furthest behind
	Since  int64  `json:"since"`         // when it last advanced
}

// An Input is the progress in one input partition. An offset of -1 is not known yet.
type Input struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Position  int64  `json:"position"`
	Committed int64  `json:"committed"`
	End       int64  `json:"end"`
	Lag       int64  `json:"lag"`
}

// A Step is an operator, with its name in the topology.
type Step struct {
	Name    string         `json:"name"`
	Place   string         `json:"place"`   // location in the source code
	Records int64          `json:"records"` // estimated from a sample, like Seconds
	Seconds float64        `json:"seconds"` // excluding downstream operators
	Dropped []DroppedCount `json:"dropped,omitzero"`
	Waiting int64          `json:"waiting,omitzero"` // records that wait for a retry (the error policy RetryLater)
	// Late is the number of late records that the operator has passed to its Late stream. They are not in Dropped.
	Late int64 `json:"late,omitzero"`
	// Watermark is the highest event time that the operator has reached in any task of the instance.
	Watermark int64 `json:"watermark,omitzero"`
}

// A DroppedCount is the number of records that an operator has dropped for one reason.
type DroppedCount struct {
	Reason string `json:"reason"`
	// Failed means that an error policy skipped the records. They are logged, and may be in a dead-letter topic.
	Failed bool  `json:"failed,omitzero"`
	Count  int64 `json:"count"`
}

// StatusOf returns the status of this instance.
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
	for _, t := range p.Tasks {
		s.Tasks = append(s.Tasks, taskOf(t))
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
	s.Steps = stepsOf(engine, p.Tasks)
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
		inputs = append(inputs, Input{in.Topic, in.Partition, in.Position, in.Committed, in.End, in.Lag()})
	}
	return inputs
}

// stepsOf returns all operators. Drops are counted by source location, and reported for the first operator there.
func stepsOf(engine *engine.App, tasks []processor.TaskProgress) []Step {
	dropped, waiting, late, watermarks := map[processor.Drop]int64{}, map[string]int64{}, map[string]int64{}, map[string]int64{}
	for _, t := range tasks {
		for step, n := range t.Retries {
			waiting[step] += n.Waiting
		}
		for step, n := range t.LateTaken {
			late[step] += n
		}
		for step, at := range t.Watermarks {
			watermarks[step] = max(watermarks[step], at)
		}
		for d, n := range t.Dropped {
			dropped[d] += n
		}
	}
	steps := []Step{}
	for _, sub := range slices.Concat(engine.Plan().Subs, engine.Plan().Globals) {
		for _, n := range sub.Nodes {
			t := engine.StepTime(n)
			s := Step{Name: n.Label(), Place: t.Step, Records: t.Records, Seconds: t.Time.Seconds(), Waiting: waiting[t.Step], Late: late[t.Step], Watermark: watermarks[t.Step]}
			delete(waiting, t.Step)
			delete(late, t.Step)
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
