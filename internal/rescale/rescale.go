// SPDX-License-Identifier: Apache-2.0

// Package rescale changes the number of partitions of a stopped application, and preserves its state and its position
// in the input.
//
// Kafka can neither rename a topic nor remove partitions from it. So each topic is first copied, with every record in
// the new partition of its key. Copying changes nothing, so a failed check leaves the application as it was. Then the
// input topics get their new partitions, and the other topics are deleted, recreated and filled from their copies.
// docs/reference/rescale.md describes the formats.
//
// The journal is a topic that records the progress, so that an interrupted rescale can be resumed. The layout is a
// document in which an application describes its topics and stores. A backlog is a topic with the unread records of an
// input, moved to the new partitions of their keys.
//
//	survey.go, moves.go           inspect the application, and plan the work
//	mergeable.go                  check that no unread record becomes late
//	stage.go, switch.go           copy the topics, and then replace them
//	rows.go, formats.go           find the new partition of a store's row; no I/O
//	records.go, repartition.go    route and order unread records
//	times.go                      derive the times of the new tasks
//	journal.go                    the journal
//	settings.go                   preserve the settings of recreated topics
//	rewind.go                     check a reset against earlier rescales
package rescale

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/topicadmin"
	"github.com/millrace/millrace/internal/kafka/partitioning"
	"github.com/millrace/millrace/internal/plan"
)

// MaxPartitions is the highest supported partition count.
const MaxPartitions = 10_000

// Options configures a rescale.
type Options struct {
	// Link configures the connection to the cluster. Its Group is the id of the application.
	Link kafkaio.Config
	// Partitions is the new partition count of each input. 0: resume an unfinished rescale.
	Partitions int32
	// Partitioner is the partitioner of the inputs' producers. Default: the one in the application's layout, or
	// murmur2.
	Partitioner partitioning.Partitioner
	// RewriteInputs allows deleting and rewriting the inputs, which is necessary to reduce their partitions.
	RewriteInputs bool
	// KeyedByRecord promises that user-defined stores are keyed by the record keys, for cases in which that can't be
	// verified.
	KeyedByRecord bool
	// OrderedByTimestamp promises that the Kafka timestamps of unread records are in the order of their event times, for
	// applications in which that can't be verified.
	OrderedByTimestamp bool
	// Settle is how long to wait for active producers to notice the new partitions.
	Settle time.Duration
	// DryRun reads and checks all rows, and changes nothing.
	DryRun bool
	// Stopped returns an error if an instance of the application is running.
	Stopped func(context.Context) error
	// Progress is called with a description of each step before it is taken.
	Progress func(step string)
}

// A Report summarizes a rescale.
type Report struct {
	Application string   `json:"application"`
	Executed    bool     `json:"executed"`
	Topics      []Change `json:"topics"`
	Notes       []string `json:"notes"`
}

// A Change describes how one topic was changed.
type Change struct {
	Topic   string `json:"topic"`
	Role    Role   `json:"role"`
	From    int32  `json:"from"` // partitions
	To      int32  `json:"to"`
	Records int64  `json:"records"` // number of records moved
}

// A permanentError is an error that a retry would not fix.
type permanentError struct{ error }

func permanentf(format string, args ...any) error { return permanentError{fmt.Errorf(format, args...)} }

// A job is one run of the command.
type job struct {
	Options
	*topicadmin.Cluster
	*journal // nil until it is loaded or created
	app      string
	owner    uint64 // distinguishes this run from others
	saved    time.Time
}

func open(ctx context.Context, o Options) (*job, error) {
	c, err := topicadmin.Connect(o.Link, o.Progress)
	if err != nil {
		return nil, err
	}
	j := &job{Options: o, Cluster: c, app: o.Link.Group, owner: rand.Uint64()}
	if j.journal, err = j.load(ctx); err != nil {
		c.Close()
		return nil, err
	}
	return j, nil
}

// Run rescales an application, or resumes an unfinished rescale.
func Run(ctx context.Context, o Options) (*Report, error) {
	j, err := open(ctx, o)
	if err != nil {
		return nil, err
	}
	defer j.Close()
	if err := j.prepare(ctx); err != nil {
		return nil, err
	}
	if len(j.Moves) == 0 {
		return j.report(), nil
	}
	if o.DryRun {
		if err := j.dryRun(ctx); err != nil {
			return nil, err
		}
		return j.report(), nil
	}
	err = topicadmin.Steps(ctx, j.claim, j.stage, j.switchOver)
	if _, permanent := errors.AsType[permanentError](err); permanent && !j.Switching {
		return nil, errors.Join(fmt.Errorf("%w. Nothing was changed", err), j.cleanUp(ctx))
	}
	if err != nil {
		return nil, fmt.Errorf("%w. The rescale is not finished: run the same command to resume it", err)
	}
	return j.report(), nil
}

// Cancel abandons a rescale that has not changed anything yet.
func Cancel(ctx context.Context, o Options) error {
	j, err := open(ctx, o)
	if err != nil {
		return err
	}
	defer j.Close()
	switch {
	case j.journal == nil: // the journal topic may exist and be empty
		return j.Drop(ctx, plan.RescaleTopic(j.app))
	case j.Switching:
		return fmt.Errorf("topics of application %s are being replaced already: finish the rescale, and rescale again", j.app)
	}
	return topicadmin.Steps(ctx, j.claim, j.cleanUp)
}

// prepare creates the journal for a new rescale, or checks that the existing journal matches the options.
func (j *job) prepare(ctx context.Context) error {
	switch {
	case j.journal == nil && j.Partitions == 0:
		return fmt.Errorf("no rescale of application %s is in progress: start one with --partitions", j.app)
	case j.journal == nil:
		return topicadmin.Steps(ctx, j.Stopped, j.survey, j.planMoves, j.checkPreconditions)
	case j.DryRun || cmp.Or(j.Partitions, j.Target) != j.Target || cmp.Or(j.Partitioner, j.Layout.Partitioner) != j.Layout.Partitioner:
		return fmt.Errorf("a rescale of application %s to %d partitions by %s is not finished: resume it (millrace app rescale %[1]s), or --cancel it",
			j.app, j.Target, j.Layout.Partitioner)
	}
	j.Progress(fmt.Sprintf("resuming the rescale to %d partitions", j.Target))
	return j.Stopped(ctx)
}

func (j *job) report() *Report {
	r := &Report{Application: j.app, Executed: !j.DryRun, Topics: []Change{}, Notes: append([]string{}, j.Notes...)}
	for _, m := range j.Moves {
		if m.Role == Backlog {
			if from := j.Before[m.Input].Partitions; from < m.Partitions {
				r.Topics = append(r.Topics, Change{m.Input, Input, from, m.Partitions, 0})
			}
		}
		if !m.isEmptyBacklog() {
			r.Topics = append(r.Topics, Change{m.Topic, m.Role, j.Before[m.Topic].Partitions, m.Partitions, m.Copy.records()})
		}
	}
	return r
}
