// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"errors"
	"math"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/processor/observe"
)

// NoTime is earlier than all other times. It is the time of a clock that has seen no record.
const NoTime int64 = math.MinInt64

// ErrTooLarge means that a record exceeds the maximum size of its topic. An [Output] returns it before any part of the
// record is sent.
var ErrTooLarge = errors.New("the record exceeds the maximum size of its topic")

// NoRow is the drop reason of an inner join with a table, for a record that has no matching row.
const NoRow = "no row to join"

// PauseMs is how long the input must be idle before the functions of [Env.AtPause] run.
const PauseMs = 2000

// TurnBytes is the number of bytes that [Env.AppendTurn] appends.
const TurnBytes = 32

// KeyTimes assigns a time to each key.
type KeyTimes struct {
	Of     func(encodedKey []byte) int64 // may return NoTime
	Latest int64                         // no key has a later time
}

// Env is the interface through which a node uses its task. Only the task's worker goroutine may call it.
type Env interface {
	// Store returns an open store of this task by name.
	Store(name string) statestore.Core
	// Global returns an open global store by name. Read only its committed view, because another goroutine writes it.
	Global(name string) statestore.Core
	// Output returns the function that writes a sink's records. It partitions like the Java client's default
	// partitioner: by murmur2 of the key, and to any partition for a null key.
	Output(sink *Node) Output
	// OutputTo is Output for a sink that chooses the topic per record.
	OutputTo(sink *Node, topic string) Output
	// Partitions returns the partition count, as of the application's start, of the topic of a sink with Partitioned
	// set.
	Partitions(sink *Node) int32
	// OutputAt is Output to one partition, for a sink with Partitioned set.
	OutputAt(sink *Node, partition int32) Output
	// Combine returns the aggregation for which the sink of a repartition topic may combine records, or nil if the sink
	// must write each record. See [Partials]. If the sink may combine, the task calls flush before each commit.
	Combine(sink *Node, flush func() error) (*Node, Combining)
	// Tombstones returns the function through which source sends tombstones to target. See [Node.Delete].
	Tombstones(source, target *Node) any
	// Muted returns a function that reports whether a side effect of n with a given timestamp must be skipped, because
	// the application is reprocessing from a later time. It returns nil if none is. Outputs are muted already.
	Muted(n *Node) func(timestamp int64) bool
	// WholeFrom returns the time before which a window of n may lack records, because the application is reprocessing
	// input whose start is missing. Otherwise it returns NoTime.
	WholeFrom(n *Node) int64
	// Current describes the input record that is being processed.
	Current() *Current
	// Drop counts a record that the operator n drops by design, under the given reason.
	Drop(n *Node, reason string)
	// DropMany is Drop for count records.
	DropMany(n *Node, reason string, count int)
	// DropLate is Drop for a record that is too late for windows of n. It is called once per record, not per window.
	// The last argument is how many more ms of grace period would have admitted the record.
	DropLate(n *Node, by int64)
	// Aside counts a late record that n sends to its side output for late records.
	Aside(n *Node)
	// AtCommit registers fn to run at each commit, in graph order. It runs before the stores are frozen, so the records
	// that it emits are part of the commit.
	AtCommit(n *Node, fn func() error)
	// Calls returns the function that submits a call to the concurrent operator n. Calls with equal keys run one after
	// another; a nil key equals no other. The task forwards each result, or applies the error policy to a failure.
	Calls(n *Node) func(c Call, key []byte) error
	// Concurrent reports whether the task has a concurrent operator. If so, records may be queued before any of its
	// operators.
	Concurrent() bool

	// StreamTime returns the highest timestamp that the task has seen, or NoTime.
	StreamTime() int64
	// WallTime returns the wall-clock time in ms since the Unix epoch. The task's owner refreshes it at least once per
	// batch.
	WallTime() int64
	// Observed returns a variable in which n keeps the highest time it has seen, in ms. It starts at NoTime, and n
	// advances it. It is committed with the task's state, so that a crash changes no result. n must have a name.
	Observed(n *Node) *int64
	// ObservedByKey returns how far that variable had advanced for each key before a rescale merged several tasks into
	// this one. It returns the zero value if the variable has caught up with all keys.
	ObservedByKey(n *Node) KeyTimes
	// EmitInterval returns the minimum wall-clock time, in ms, between two checks of an operator for results that are
	// due by stream time. 0: it checks at every record.
	EmitInterval() int64
	// Watermark returns the rule by which records advance the event time of n.
	Watermark(n *Node) Watermark
	// Retime announces that an operator with MayRetime is about to emit a record whose timestamp is not derived from
	// the current [Instant]. See [Instant.Retimed].
	Retime()
	// AtTime registers the function run, which is called when the event time of n advances without a record reaching n.
	// The function next returns the earliest time at which run may have work, or math.MaxInt64. After run(now), next
	// must return a time later than now. An operator with neither DelayMs nor Expires needs no next.
	AtTime(n *Node, next func() int64, run func(now int64) error)
	// AtPause registers the function run, which is called when the input has been idle for PauseMs of wall-clock time
	// and no record is in flight. The calls repeat while the function waits returns true.
	AtPause(n *Node, waits func() bool, run func() error)
	// AtFinish registers the function run, in which a custom processor does its pending work when a run finishes. If it
	// stops after a chunk (see [Portions]), it is called again.
	AtFinish(n *Node, run func() error)
	// Finishing reports whether the input has ended for good, so that operators emit all results that they hold.
	Finishing() bool
	// AppendTurn appends the turn of the current record: its position in event-time order, encoded as TurnBytes bytes
	// that sort in that order. It appends nothing if no input runs ahead of another, as in the test driver.
	AppendTurn(dst []byte) []byte
	// AfterTurns registers sweep, which is called periodically with a turn that precedes all future records of n. If
	// sweep reports that it has not ended, it is called again soon.
	AfterTurns(n *Node, sweep func(turn []byte) (ended bool, err error))
	// Clock returns the event-time clock of n. The clock calls the function run when it reaches [Clock.Due].
	Clock(n *Node, run func(now int64) error) *Clock
	// InPortions lets n split the work on many due rows into chunks, with commits in between. n must have a name.
	InPortions(n *Node, p *Portions)
	// Schedule registers fn to run periodically. It may be called at any time.
	Schedule(n *Node, s Schedule, fn func(at int64) error) (cancel func())

	// At returns the tracker in which a node marks itself as running before it calls a user function.
	At() *At
	// Failed applies the error policy to a failure of n on the current record. The result is to retry (true, nil), to
	// skip the record (false, nil), or to stop with an error. try counts from 1; 0 means that n cannot retry.
	Failed(n *Node, stage Stage, try int, err error) (again bool, _ error)
	// Retries returns the task's support for an operator with delayed retries. It is called while the operator is
	// built.
	Retries(n *Node) Retries
	// Ends reports whether a panic in a function of n stops processing, so that no effect of the record is committed.
	Ends(n *Node) bool
	// Panicked is Failed for a value returned by recover. It attributes the failure to the node that At holds.
	Panicked(v any) error
}

// Current describes the input record that is being processed.
type Current struct {
	Topic     string
	Partition int32
	Raw       *Raw // nil outside of a record, as at a commit or a punctuation
	// Fetched is the batch that contains Raw, as it was before interceptors changed it; nil if there are no
	// interceptors.
	Fetched []Raw
	// Again is true if the record is processed out of offset order: it is a delayed retry, a replayed dead letter, or
	// has waited for an operator to finish its chunks (see [Portions]).
	Again bool
	// Waited is set while an operator processes a record that it had buffered. It returns that record, for the
	// dead-letter topic.
	Waited func() Raw
	// Shift is what Position adds to the offset of Raw.
	Shift int64
}

// Position returns a number that increases with each processed record of a partition, and is the same when a record is
// reprocessed after a crash. It is the offset of Raw, except after an ordered repartition topic ([Hop]), whose
// records are not processed in offset order.
func (c *Current) Position() int64 { return c.Raw.Offset + c.Shift }

// A Schedule defines when a punctuation is due: at the times Start + n*Every. If time jumps over several of them, the
// punctuation runs once.
type Schedule struct {
	Wall  bool  // true: wall-clock time; false: stream time
	Every int64 // ms, at least 1
	// Start is one of the due times, in ms since the Unix epoch. With stream time, NoTime means the epoch, so that the
	// first record triggers the first punctuation. With wall-clock time, it means Every after the call of
	// [Env.Schedule].
	Start int64
}

// Stage is declared in package observe, where programs can look it up.
type Stage = observe.Stage

// The stages of a record.
const (
	Decoding   = observe.Decoding
	Processing = observe.Processing
	Producing  = observe.Producing
)

// A Policy defines how a failed record is handled. The zero value stops processing.
type Policy struct {
	Action    Action
	Topic     string // the dead-letter topic
	Retries   int    // immediate retries after the first attempt
	BackoffMs int64  // the wait before the first retry; it doubles with each retry, up to 30 s
	Later     *Later // delayed retries, after the immediate ones; nil: none
}

// An Action is what a Policy does with a record once all retries have failed.
type Action uint8

// The actions.
const (
	Fail       Action = iota // stop with the error
	Skip                     // count the record and continue without it
	DeadLetter               // like Skip, and write the input record to the dead-letter topic
)

// Policies holds the default policies of an application, indexed by [Stage].
type Policies [3]Policy
