// SPDX-License-Identifier: Apache-2.0

package ending

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/millrace/millrace/internal/engine/assign"
)

// Unbounded is the time or offset of an end that is never reached.
const Unbounded int64 = math.MaxInt64

// Topic names the topic that stores the runs of an application. Its suffix makes a reset delete it.
func Topic(app string) string { return app + "-millrace.end-repartition" }

// A Goal is the end that a program asks for.
type Goal struct {
	// Time ends an input before the record that takes its event time to Time, in ms since the Unix epoch, or beyond. It
	// may be Unbounded.
	Time   int64 `json:"time"`
	Finish bool  `json:"finish"`
}

// String describes the goal for a message.
func (g Goal) String() string {
	verb, place := "stop", "the end of the input"
	if g.Finish {
		verb = "finish"
	}
	if g.Time != Unbounded {
		place = time.UnixMilli(g.Time).UTC().Format(time.RFC3339Nano)
	}
	return verb + " at " + place
}

// A Step is a stage of a run, which all tasks complete before any task begins the next.
type Step int

// The first steps of a run. The steps from Finishing on are those of [Finishes].
const (
	Reading Step = iota
	Settling
	Finishing
)

// A Run is the state that all instances share while they run to an end.
type Run struct {
	ID   int64 `json:"id"` // random; it distinguishes the marks of this run from those of earlier ones
	Goal Goal  `json:"goal"`
	// Ends has the end offsets by topic and partition. A topic that the application writes itself has Unbounded ends.
	Ends map[string][]int64 `json:"ends"`
	Step Step               `json:"step"`
	Done bool               `json:"done"`
}

// EndOf returns the offset at which a partition ends. A partition that did not exist when the run began is empty.
func (r *Run) EndOf(p assign.Partition) int64 {
	if ends := r.Ends[p.Topic]; int(p.Num) < len(ends) {
		return ends[p.Num]
	}
	return 0
}

// ErrFinished reports input for an application that has finished. Its windows have closed for good, so it would drop
// each record as late.
var ErrFinished = errors.New("the application has finished, and accepts no more input")

// Remedy says how to continue after [ErrFinished].
const Remedy = `return to a savepoint ("millrace app restore"), reset it ("millrace app reset"), or use another application id`

// Join returns the run that a starting instance follows. The argument own has its goal and the current end offsets, and
// last is the latest run of the application, or nil.
//
// A new run replaces the last one, so that each instance reads at least the records that existed at its own start. The
// exception is a run that has begun to finish, whose input can no longer change.
func Join(last, own *Run) (*Run, error) {
	if last == nil || last.Step < Finishing {
		return own, nil
	}
	if last.Goal != own.Goal {
		return nil, fmt.Errorf("%w: an earlier run had to %s; %s", ErrFinished, last.Goal, Remedy)
	}
	for topic, ends := range own.Ends {
		for num, end := range ends {
			p := assign.Partition{Topic: topic, Num: int32(num)} //nolint:gosec // a partition count
			if last.Done && last.Goal.Time == Unbounded && end > last.EndOf(p) {
				return nil, fmt.Errorf("%w: topic %q has new records; %s", ErrFinished, topic, Remedy)
			}
		}
	}
	return last, nil
}

// An Input is the committed state of one input partition of a task.
type Input struct {
	Partition assign.Partition
	Mark      Mark
	Drained   bool // the committed offset is the end of the log
	Source    bool // it is not a repartition topic
}

// Awaited returns an input that keeps the run in its current step, or false if there is none.
//
// The marks must be read before the ends of the logs. A settled task then has no work unless it gets a record, and the
// task that has written such a record is either not settled, or has left an input undrained.
func (r *Run) Awaited(inputs []Input) (Input, bool) {
	for _, in := range inputs {
		read := in.Mark.Ended || in.Drained
		if r.Step == Reading && in.Source && !read || r.Step > Reading && !(read && in.Mark.Step == r.Step && in.Mark.Settled) {
			return in, true
		}
	}
	return Input{}, false
}

// Next returns the run after its current step is complete.
func (r *Run) Next(finishes Finishes) *Run {
	next := *r
	if r.Step >= Settling && (!r.Goal.Finish || int(r.Step-Settling) >= len(finishes)) {
		next.Done = true
	} else {
		next.Step++
	}
	return &next
}
