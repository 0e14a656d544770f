// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"errors"
	"math"

	"github.com/millrace/millrace/processor/observe"
	"github.com/millrace/millrace/state"
)

// NoTime is a time before all others: that of a clock that has seen no record.
const NoTime int64 = math.MinInt64

// ErrTooLarge says that a record is larger than its topic takes. An [Output] knows
// it before anything of the record is sent.
var ErrTooLarge = errors.New("the record is larger than its topic takes")

// NoRow is the reason for which an inner join with a table drops a record that finds no row.
const NoRow = "no row to join"

// PauseMs is that of [Env.AtPause].
const PauseMs = 2000

// TurnBytes is the length of what [Env.AppendTurn] appends.
const TurnBytes = 32

// Env is what a node is built with: its task, as far as a node may know it. It
// is used by the task's worker only.
type Env interface {
	// Store gives an open store of this task by name.
	Store(name string) state.Core
	// Global gives an open global store by name, for its committed view: another
	// goroutine writes it.
	Global(name string) state.Core
	// Output gives the way out of a sink: the partition is chosen as the Java
	// client's default partitioner does, murmur2 of the key, any for a null key.
	Output(sink *Node) Output
	// OutputTo is Output to a topic that is chosen as records come.
	OutputTo(sink *Node, topic string) Output
	// Partitions is the number of partitions that the topic of a sink with Partitioned
	// had when the application started.
	Partitions(sink *Node) int32
	// OutputAt is Output into one partition, for a sink with Partitioned.
	OutputAt(sink *Node, partition int32) Output
	// Tombstones returns the edge from a source to the entry that target's Delete builds.
	Tombstones(source, target *Node) any
	// Current is the record that came in, for as long as it is being processed.
	Current() *Current
	// Drop counts a record that n drops by the rules of its operator, by reason.
	Drop(n *Node, reason string)
	// DropMany is Drop for so many.
	DropMany(n *Node, reason string, count int)
	// DropLate is Drop for a record that misses windows of n, once for all of them. They would have taken it with a
	// grace period that is longer by so many ms.
	DropLate(n *Node, by int64)
	// Aside counts a record that comes too late for n, and that n passes on to steps of the
	// program for such records.
	Aside(n *Node)
	// AtCommit registers fn to run at each commit before the stores are sealed,
	// in the order of the graph, so that what fn sends on is part of the commit.
	AtCommit(n *Node, fn func() error)
	// Calls returns the way into the concurrent step n. Calls with equal keys run one after another;
	// a nil key equals none. The task forwards each result, or applies the policy to the failure.
	Calls(n *Node) func(c Call, key []byte) error
	// Concurrent reports whether the task has a concurrent step. Records may then wait before any of its steps.
	Concurrent() bool

	// StreamTime is the highest time of the records that the task has seen, or NoTime.
	StreamTime() int64
	// WallTime is the time of day in ms since the Unix epoch, as of the last look
	// that the task's owner took at the clock: at most a batch old.
	WallTime() int64
	// Observed gives a time that n keeps: the highest that it has seen, in ms, NoTime
	// at first. n moves it. It is committed with the rest, so that a crash changes no
	// result; n must have a name.
	Observed(n *Node) *int64
	// EmitInterval is the shortest time, in ms of the time of day, between two looks of
	// an operator for results that are due by stream time. 0: it looks at each record.
	EmitInterval() int64
	// Watermark says how far the records of n move its time.
	Watermark(n *Node) Watermark
	// Retime says that an operator with MayRetime is about to send a record whose timestamp does not follow from the
	// instant. See [Instant.Retimed].
	Retime()
	// AtTime registers run for when the time of n moves without one of its records. next returns a time before which run
	// has nothing to do, math.MaxInt64 if nothing waits. After run it is later than the time that run got. A step
	// that has no DelayMs and Expires nothing needs no next.
	AtTime(n *Node, next func() int64, run func(now int64) error)
	// AtPause registers run for when the input has paused for PauseMs of the time of day, with nothing on its way. It is
	// called for as long as waits reports true.
	AtPause(n *Node, waits func() bool, run func() error)
	// AppendTurn appends the place of the record in hand in the order of event time, as TurnBytes that sort like it.
	// It appends nothing if no input runs ahead of another, as in the test driver.
	AppendTurn(dst []byte) []byte
	// AfterTurns registers sweep, which is called now and then with a turn that all later records of n come after.
	// It is called again soon if it has not ended.
	AfterTurns(n *Node, sweep func(turn []byte) (ended bool, err error))
	// Clock gives a step its clock, which calls run when it is due.
	Clock(n *Node, run func(now int64) error) *Clock
	// InPortions registers the portions of n, which must have a name.
	InPortions(n *Node, p *Portions)
	// Schedule registers fn to run again and again. It may be called at any time.
	Schedule(n *Node, s Schedule, fn func(at int64) error) (cancel func())

	// At is where a node notes that it runs, before it calls a function of the program.
	At() *At
	// Failed applies the policy to a failure of n at the record in hand: try again,
	// go on without the record (false, nil), or end with the error.
	// try counts from 1; try 0 says that n cannot try again.
	Failed(n *Node, stage Stage, try int, err error) (again bool, _ error)
	// Retries gives a step that retries later its part of the task, while it is built.
	Retries(n *Node) Retries
	// Ends tells whether a function that panics in n ends the processing, so that nothing
	// of the record is kept.
	Ends(n *Node) bool
	// Panicked is Failed for what recover gave, at the node that At tells.
	Panicked(v any) error
}

// Current says where the record in hand came from.
type Current struct {
	Topic     string
	Partition int32
	Raw       *Raw // nil outside of a record, as at a commit or a punctuation
	// Fetched is the batch of Raw before interceptors changed it, nil without them.
	Fetched []Raw
	// Again says that the record comes out of the order of offsets: it is retried later, replayed, or waits for [Portions].
	Again bool
	// Waited is set while an operator takes a record that it has held back. It returns that record, for a dead letter.
	Waited func() Raw
	// Shift is what Position adds to the offset of Raw.
	Shift int64
}

// Position grows with each record of a partition that is processed, and is the same when a record is processed again after a
// crash. It is the offset of Raw, except behind a [Hop], whose records are not processed in the order of their offsets.
func (c *Current) Position() int64 { return c.Raw.Offset + c.Shift }

// A Schedule says when a punctuation is due: at the points Start + n*Every of its
// clock. Where time jumps over several of them it runs once.
type Schedule struct {
	Wall  bool  // by the time of day; else by stream time
	Every int64 // ms, at least 1
	// Start is a point of the grid, in ms since the Unix epoch. NoTime: the epoch for
	// stream time, so that the first record brings the first punctuation; for the time
	// of day Every after the call.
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

// A Policy says what becomes of a record that fails. The zero value ends the
// processing.
type Policy struct {
	Action    Action
	Topic     string // of dead letters
	Retries   int    // tries after the first, before Action
	BackoffMs int64  // the wait before the first of them, doubled with each up to 30 s
	Later     *Later // tries after those, before Action; nil: none
}

// An Action is the end of a Policy.
type Action uint8

// The actions.
const (
	Fail       Action = iota // end with the error
	Skip                     // go on without the record, counted
	DeadLetter               // Skip, and the record that came in goes to a topic
)

// Policies are those of an application, by stage.
type Policies [3]Policy
