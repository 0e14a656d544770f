// SPDX-License-Identifier: Apache-2.0

// Package restore returns a stopped application to a savepoint. What it has done since is the abandoned run.
//
// Everything is checked first. Then a journal is written, which keeps the application from starting. Each later step
// takes what it needs from the savepoint, and can be repeated. So an interrupted restore is completed by running it
// again from the beginning, with the same savepoint or another one.
//
// The internal topics are deleted and created again. The stores and standbys of all instances notice that as they do
// after a reset, and are rebuilt.
//
//	restore.go   the steps and the journal
//	check.go     compares the cluster with the savepoint
//	outputs.go   decides what happens to each output
//	tables.go    takes back the changes of an output table
//	rows.go      pairs its rows with those of the savepoint
package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/layout"
	"github.com/millrace/millrace/internal/engine/topicadmin"
	"github.com/millrace/millrace/internal/history/savepoint"
)

// Options configures a restore.
type Options struct {
	// Link configures the connection to the cluster. Its Group is the id of the application.
	Link kafkaio.Config
	// Dir is the directory of a snapshot.
	Dir string
	// KeepOutputs lists output tables that are left as they are.
	KeepOutputs []string
	// SoleWriter promises that only the application writes the outputs that it reads back.
	SoleWriter bool
	// DryRun checks and counts everything, and changes nothing.
	DryRun bool
	// Stopped returns an error if an instance of the application is running.
	Stopped func(context.Context) error
	// Progress is called with a description of each step before it is taken.
	Progress func(step string)
}

// A Report summarizes a restore.
type Report struct {
	Application string    `json:"application"`
	Executed    bool      `json:"executed"`
	Savepoint   time.Time `json:"savepoint"`
	// Inputs has the records that will be processed again: from the savepoint's offset to the one committed last.
	Inputs   []Range  `json:"inputs"`
	Replaced []string `json:"replacedTopics"` // internal topics
	Deleted  []string `json:"deletedTopics"`  // internal topics that the savepoint lacks
	Tables   []Table  `json:"tables"`
	// Abandoned has the records of the abandoned run in the outputs that are not corrected.
	Abandoned []Range  `json:"abandoned"`
	Notes     []string `json:"notes"`
}

// A Range is the offsets of a partition from From up to, but not including, To.
type Range struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	From      int64  `json:"from"`
	To        int64  `json:"to"`
}

// A Table counts the rows of an output table that got their value of the savepoint again, or a tombstone.
type Table struct {
	Topic    string `json:"topic"`
	Restored int64  `json:"restored"`
	Deleted  int64  `json:"deleted"`
}

// A journal marks an unfinished restore.
type journal struct {
	Version int    `json:"version"`
	Owner   uint64 `json:"owner"` // the run that wrote it last
	// Settings has the settings that the internal topics had before the first attempt deleted them.
	Settings map[string]topicadmin.Settings `json:"settings"`
}

const journalVersion = 1

// A job is one run of the command.
type job struct {
	Options
	*topicadmin.Cluster
	saved   *savepoint.Savepoint
	all     map[string]kafkaio.Topic // the cluster's topics at the start
	current layout.Layout            // the layout of the abandoned version; empty after a reset
	tables  []table
	journal journal
	report  Report
}

// Run returns an application to a savepoint.
func Run(ctx context.Context, o Options) (*Report, error) {
	saved, err := savepoint.Open(o.Dir, o.Link.Group)
	if err != nil {
		return nil, err
	}
	c, err := topicadmin.Connect(o.Link, o.Progress)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	j := &job{Options: o, Cluster: c, saved: saved, report: Report{
		Application: c.App(), Executed: !o.DryRun, Savepoint: saved.Time, Replaced: saved.Names(savepoint.Role.IsInternal),
		Inputs: []Range{}, Deleted: []string{}, Tables: []Table{}, Abandoned: []Range{}, Notes: []string{},
	}}
	j.Progress("checking the savepoint and the cluster")
	if err := topicadmin.Steps(ctx, j.survey, j.checkInputs, saved.Verify, j.Stopped, j.planOutputs, j.findAdded, j.prepareJournal); err != nil {
		return nil, fmt.Errorf("%w. Nothing was changed", err)
	}
	if o.DryRun {
		return &j.report, j.correctTables(ctx)
	}
	if err := topicadmin.Steps(ctx, j.claim, j.Stopped, j.correctTables, j.deleteAdded, j.load, j.finish); err != nil {
		return nil, fmt.Errorf("%w. The return to the savepoint is not finished: run the same command again", err)
	}
	return &j.report, nil
}

// prepareJournal finds the settings of the internal topics. Those that an operator has changed since the savepoint
// stay in effect.
func (j *job) prepareJournal(ctx context.Context) (err error) {
	var earlier journal
	if err := j.Document(ctx, layout.RestoreTopic(j.App()), &earlier); err != nil {
		return err
	}
	if earlier.Version > journalVersion {
		return errors.New("a later release has begun a return to a savepoint: finish it with that release")
	}
	j.journal = journal{journalVersion, rand.Uint64(), map[string]topicadmin.Settings{}}
	var existing []string
	for _, name := range j.report.Replaced {
		if _, ok := j.all[name]; ok {
			existing = append(existing, name)
		}
	}
	if len(existing) > 0 {
		if j.journal.Settings, err = j.SettingsOf(ctx, existing); err != nil {
			return err
		}
	}
	maps.Copy(j.journal.Settings, earlier.Settings)
	_, err = j.Logs(ctx, existing...) // waits for the transactions of dead instances, whose markers would land in the new topics
	return err
}

func (j *job) settings(t *savepoint.Topic) topicadmin.Settings {
	if s, ok := j.journal.Settings[t.Name]; ok {
		return s
	}
	return t.Settings
}

// claim writes the journal. An earlier run that is still alive fails at its next step.
func (j *job) claim(ctx context.Context) error {
	j.Progress("writing the journal")
	name := layout.RestoreTopic(j.App())
	if err := layout.Create(ctx, j.Kafka, name, j.saved.Replication(j.settings)); err != nil {
		return err
	}
	return layout.Save(ctx, j.Kafka, name, j.journal)
}

// step reports the next step, and fails if another run has written the journal since.
func (j *job) step(ctx context.Context, step string) error {
	if j.Progress(step); j.DryRun {
		return nil
	}
	var last journal
	err := j.Document(ctx, layout.RestoreTopic(j.App()), &last)
	if err == nil && last.Owner != j.journal.Owner {
		return errors.New("another run of the command has taken over")
	}
	return err
}

func (j *job) deleteAdded(ctx context.Context) error {
	if err := j.step(ctx, "deleting the topics that the savepoint lacks"); err != nil {
		return err
	}
	return j.Drop(ctx, j.report.Deleted...)
}

func (j *job) load(ctx context.Context) error {
	return j.saved.Load(ctx, j.Cluster, savepoint.LoadOptions{Settings: j.settings, Step: j.step})
}

func (j *job) finish(ctx context.Context) error {
	if err := j.step(ctx, "deleting the journal"); err != nil {
		return err
	}
	return j.Drop(ctx, layout.RestoreTopic(j.App()))
}

func (j *job) notef(format string, args ...any) {
	j.report.Notes = append(j.report.Notes, fmt.Sprintf(format, args...))
}
