// SPDX-License-Identifier: Apache-2.0

package task

import (
	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/ending"
	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/engine/task/keytrace"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// Config configures a task. The owner is the code that calls the task, usually a worker of package engine.
type Config struct {
	App       string // the application id
	Sub       *plan.Sub
	Partition int32
	// Matches are the topics that match the sub-topology's patterns and have a partition with this number.
	Matches plan.Matches
	// Backlogs maps each backlog topic (see backlog.go) to its original topic, which is read only after the backlog.
	Backlogs map[string]string
	// Merged returns the times that keys had before rescales, by the name under which the time is committed. MergedErr
	// is set if they could not be read. Both matter only if a rescale has merged several tasks into this one.
	Merged    func(name string) plan.KeyTimes
	MergedErr error
	// Stores are the sub-topology's stores, open and restored. The task does not close them.
	Stores []statestore.Core
	Out    Outputs
	// Start has the position of each input topic that has a committed offset.
	Start map[string]Origin
	// Now is the wall-clock time, in ms since the Unix epoch.
	Now int64

	// Keys returns the rule for checking the keys of a source in one of its topics, or nil for no check. Nil: no keys
	// are checked.
	Keys func(source *plan.Node, topic string) *KeyRule
	// Global returns a global store by name. Nil: there are none.
	Global func(name string) statestore.Core
	// EmitInterval is the value that EmitInterval of [plan.Env] returns.
	EmitInterval int64

	// ChunkRows is how many results an operator may emit for one record before it stops, so that the owner can commit:
	// see [Task.Unfinished]. 0: operators never stop.
	ChunkRows int

	// MaxAhead is how far, in ms, the time of a record may be ahead of the wall clock. 0: no limit.
	MaxAhead int64
	// Retention returns the retention of the topics that the task writes. Nil: results of any age are written.
	Retention RetentionOf

	// Times collects the time that records take in each operator. Nil: no record is timed.
	Times *StepTimes
	// Trace is called for each record. Nil: no tracing.
	Trace Trace
	// Follow holds the keys that somebody follows through the topology. Nil: nobody can.
	Follow *keytrace.Hub
	// Interceptors may change the records that are read and written.
	Interceptors []Interceptor
	// Retrying holds the callbacks for operators that retry later.
	Retrying Retrying

	// Policies are the application's error policies.
	Policies plan.Policies
	// Pause waits before a record is retried, and fails if the task is being stopped. Nil: retries do not wait.
	Pause func(ms int64) error
	// Report is called for each record that an error policy has skipped.
	Report func(*RecordError)

	// Space holds the records of repartition topics while they are sorted by event time. Nil: the owner itself delivers
	// these records in the right order.
	Space *order.Space
	// CombineBytes is the memory for each sink that combines records. If it is 0, sinks write each record.
	CombineBytes int64
	// Instant is set by an owner that orders records itself and simulates the wall clock, such as the test driver. All
	// its tasks share the value, which the owner sets to the event time of each repartitioned record.
	Instant *plan.Instant

	// Pool runs the calls of concurrent operators. Nil: each call is made synchronously, on the task's goroutine.
	Pool Pool

	// End is the run that bounds the input, and Finishes are the plan's steps for it: see [Task.Follow]. Nil: the input
	// has no end.
	End      *ending.Run
	Finishes ending.Finishes

	// MaxIdle is how long, in ms, the task waits for an empty input, to keep the records of its inputs in time order. 0
	// waits only for records that the broker is known to have, and -1 never waits.
	MaxIdle int64
	// SourceIdleness is how long, in ms, all inputs must be known to be idle before stream time advances without
	// records. 0: it never does.
	SourceIdleness int64
	// ConfirmEvery is the longest gap, in ms, between two calls of [Task.Confirm] that still counts as idle time.
	ConfirmEvery int64
}

// Outputs opens the outputs of a task.
type Outputs interface {
	// Output returns the output for a topic. It is called once per sink and task.
	Output(topic string) plan.Output
}

// SinkOutputs are [Outputs] that write to brokers. Plain Outputs have one partition and reject no record.
type SinkOutputs interface {
	Outputs
	// Partitions is the number of partitions that a topic had at the start.
	Partitions(topic string) int32
	// OutputOf returns the output for a destination.
	OutputOf(Destination) plan.Output
}

// A Destination is the topic and partition that a sink writes to.
type Destination struct {
	Topic     string
	Partition int32 // AnyPartition: by key
	KeySuffix int   // see plan.Node
	// OnReject is called for a record that the broker rejects, which happens after the task has moved on. It may be
	// called on any goroutine. It returns a function for the owner to run on the task's goroutine, or an error that
	// ends the task.
	OnReject func(Rejected) (then func() error, _ error)
}

// AnyPartition is the Partition of a [Destination] whose records are partitioned by key.
const AnyPartition int32 = -1

// A Rejected is a record that the broker has rejected.
type Rejected struct {
	Partition assign.Partition
	Record    plan.Raw // without an offset
	TooNew    bool     // it was rejected because its timestamp is too far ahead
	Err       error    // the broker's error
}
