// SPDX-License-Identifier: Apache-2.0

// Package rescale gives a stopped application another number of partitions, and keeps its state and its place in the input.
//
// Kafka can neither rename a topic nor take partitions from it. So each topic is first copied, with every record in the
// partition that its key will have. Until then nothing has changed, and a refusal leaves the application as it was. Then
// inputs get their partitions, and the other topics are deleted, made again and filled from their copies. A journal
// says how far that is, so each step can be taken up again. docs/reference/rescale.md has the formats.
//
//	survey.go, moves.go        what there is, and what is to be done
//	stage.go, switch.go        the two halves of the work
//	rows.go, formats.go        where a row of a store goes; no I/O
//	records.go                 where an unread record goes, and in which order
//	times.go                   what the new tasks know of time
//	journal.go, cluster.go     the journal; requests to the brokers
//	settings.go                what a topic keeps when it is made again
//	rewind.go                  what a reset must know of earlier rescales
package rescale

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/kafka/partitioning"
	"github.com/millrace/millrace/internal/plan"
)

// MaxPartitions is the most that can be asked for.
const MaxPartitions = 10_000

// Options say what is to be done.
type Options struct {
	// Link is the way to the cluster. Its Group is the id of the application.
	Link kafkaio.Config
	// Partitions is how many each input is to have. 0: go on with the rescale that was begun.
	Partitions int32
	// Partitioner is that of the producers of the inputs. "": murmur2.
	Partitioner partitioning.Partitioner
	// RewriteInputs allows that inputs are deleted and written again, which fewer partitions need.
	RewriteInputs bool
	// KeyedByRecord promises that the program uses the keys of the records in its own stores, where that can't be checked.
	KeyedByRecord bool
	// Settle is how long producers that write during the rescale get to notice the new partitions.
	Settle time.Duration
	// DryRun reads and checks all rows, and changes nothing.
	DryRun bool
	// Stopped fails if an instance of the application runs.
	Stopped func(context.Context) error
	// Tell is told of each step before it is taken.
	Tell func(step string)
}

// A Report says what was done.
type Report struct {
	Application string   `json:"application"`
	Executed    bool     `json:"executed"`
	Topics      []Change `json:"topics"`
	Notes       []string `json:"notes"`
}

// A Change is what was done to a topic.
type Change struct {
	Topic   string `json:"topic"`
	Role    Role   `json:"role"`
	From    int32  `json:"from"` // partitions
	To      int32  `json:"to"`
	Records int64  `json:"records"` // that were moved
}

// A refusal is an error that another try would meet again.
type refusal struct{ error }

func refuse(format string, args ...any) error { return refusal{fmt.Errorf(format, args...)} }

// A job is one run of the command.
type job struct {
	Options
	*cluster
	*journal // nil until it is read or made
	app      string
	owner    uint64 // tells this run from others
	saved    time.Time
}

func open(ctx context.Context, o Options) (*job, error) {
	c, err := connect(o.Link, o.Tell)
	if err != nil {
		return nil, err
	}
	j := &job{Options: o, cluster: c, app: o.Link.Group, owner: rand.Uint64()}
	if j.journal, err = j.load(ctx); err != nil {
		c.close()
		return nil, err
	}
	return j, nil
}

// Run rescales an application, or goes on with a rescale that was stopped.
func Run(ctx context.Context, o Options) (*Report, error) {
	j, err := open(ctx, o)
	if err != nil {
		return nil, err
	}
	defer j.close()
	if err := j.prepare(ctx); err != nil {
		return nil, err
	}
	if len(j.Moves) == 0 {
		return j.report(), nil
	}
	if o.DryRun {
		if err := j.rehearse(ctx); err != nil {
			return nil, err
		}
		return j.report(), nil
	}
	err = steps(ctx, j.claim, j.stage, j.switchOver)
	if _, refused := errors.AsType[refusal](err); refused && !j.Switching {
		return nil, errors.Join(fmt.Errorf("%w. Nothing was changed", err), j.cleanUp(ctx))
	}
	if err != nil {
		return nil, fmt.Errorf("%w. The rescale is not finished: the same command goes on with it", err)
	}
	return j.report(), nil
}

// Cancel gives up a rescale that has changed nothing yet.
func Cancel(ctx context.Context, o Options) error {
	j, err := open(ctx, o)
	if err != nil {
		return err
	}
	defer j.close()
	switch {
	case j.journal == nil: // its topic may be there, and empty
		return j.drop(ctx, plan.RescaleTopic(j.app))
	case j.Switching:
		return fmt.Errorf("topics of application %s are being replaced already: finish the rescale, and rescale again", j.app)
	}
	return steps(ctx, j.claim, j.cleanUp)
}

// prepare makes the journal of a new rescale, or checks that the one found is what was asked for.
func (j *job) prepare(ctx context.Context) error {
	switch {
	case j.journal == nil && j.Partitions == 0:
		return fmt.Errorf("no rescale of application %s is under way: --partitions begins one", j.app)
	case j.journal == nil:
		return steps(ctx, j.Stopped, j.survey, j.planMoves, j.checkRights)
	case j.DryRun || cmp.Or(j.Partitions, j.Target) != j.Target || cmp.Or(j.Partitioner, j.Layout.Partitioner) != j.Layout.Partitioner:
		return fmt.Errorf("a rescale of application %s to %d partitions by %s is not finished: go on with it (millrace app rescale %[1]s), or --cancel it",
			j.app, j.Target, j.Layout.Partitioner)
	}
	j.Tell(fmt.Sprintf("going on with the rescale to %d partitions", j.Target))
	return j.Stopped(ctx)
}

// steps runs functions in order, until one fails.
func steps(ctx context.Context, all ...func(context.Context) error) error {
	for _, step := range all {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (j *job) report() *Report {
	r := &Report{Application: j.app, Executed: !j.DryRun, Topics: []Change{}, Notes: append([]string{}, j.Notes...)}
	for _, m := range j.Moves {
		if m.Role == Backlog {
			if from := j.Before[m.Input].Partitions; from < m.Partitions {
				r.Topics = append(r.Topics, Change{m.Input, Input, from, m.Partitions, 0})
			}
		}
		if !m.needless() {
			r.Topics = append(r.Topics, Change{m.Topic, m.Role, j.Before[m.Topic].Partitions, m.Partitions, m.Copy.records()})
		}
	}
	return r
}
