// SPDX-License-Identifier: Apache-2.0

package task

import (
	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/task/keytrace"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// A Task runs the operators of a sub-topology on one partition. A sub-topology is a connected part of an application's
// graph that has no topic between its operators.
//
// The code that calls a task is its owner. Only one goroutine may use a task at a time. A task starts no goroutine,
// reads no clock, and does no I/O except through its stores and outputs.
//
// The methods of Task are the calls of the owner. The work is done by the parts below, which connect.go links. They
// point to each other, so a Task must not be copied.
type Task struct {
	id     assign.TaskID
	cfg    Config
	stores []statestore.Core // in the order of the plan
	byName map[string]statestore.Core
	graph  graph

	// What is running, and at which time.
	scope   scope
	wall    wallClock
	streams streamClocks
	order   eventOrder
	saved   savedTimes

	// Reading and processing records.
	inputs   Inputs
	picker   picker
	merge    merge
	path     recordPath
	keys     keyChecks
	replayer replayer
	held     int64 // see Hold
	end      endState

	// Work between records.
	caller  caller
	clocks  operatorClocks
	timers  timerSet
	puncts  punctuator
	sweeps  sweeper
	pauses  pauseHooks
	chunks  chunker
	planner chunkPlanner
	queues  *orderingQueues // nil: the task has no concurrent operator
	hooks   []hook          // run at each commit
	imports []*Import       // put at the next commit
	sealing bool            // between BeginSeal and Seal

	// Results and failures.
	outputs   topicOutputs
	sinks     sinks
	combining []*combiningSink
	policy    errorPolicy

	follow *keytrace.Tracer // nil while nobody follows a key: see follow.go

	// Statistics. The lists do not change after New.
	drops      DropCounts
	watermarks []*operatorWatermark
	retries    []*retries
}

// A Position is a place in a partition's log: the next offset, and the leader epoch
// of the record before it, -1 if unknown.
type Position struct {
	Offset int64
	Epoch  int32
}

// ID returns the task's id.
func (t *Task) ID() assign.TaskID { return t.id }

// Records is the number of records processed.
func (t *Task) Records() int64 { return t.path.count }

// Close ends open traces and frees the task's buffers. It does not close the stores. The owner calls it when it gives
// up the task.
func (t *Task) Close() {
	endTraces(t.inputs.all, t.queues)
	for _, in := range t.merge.ordered {
		in.ordered.Close()
	}
}

// Inputs returns the task's inputs.
func (t *Task) Inputs() *Inputs { return &t.inputs }

// Offer is short for [Inputs.Offer].
func (t *Task) Offer(topic string, batch []plan.Raw) error { return t.inputs.Offer(topic, batch) }

// Drops returns the counts of the records that operators have dropped.
func (t *Task) Drops() *DropCounts { return &t.drops }
