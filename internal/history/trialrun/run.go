// SPDX-License-Identifier: Apache-2.0

// Package trialrun tries a new version of an application on the history of the deployed one. It only reads the deployed
// cluster: it copies the input to a private broker, runs the new version there, and compares the results.
//
// The deployed version keeps running, and its tasks are at different points. So a trial reads a cut (cut.go), which
// brackets the input that the deployed results reflect, and replays in up to three runs:
//
//  1. up to the lower bound. The deployed version must have these results.
//  2. up to the upper bound. The deployed version may have these results.
//  3. with all windows closed, because wall-clock time may have closed some in the deployed version.
//
// Package rowdiff compares the results. The trial of a rule (rule.go) uses the same copy, and compares nothing.
// docs/guide/trial.md has the rules for users.
package trialrun

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/history/savepoint"
	"github.com/millrace/millrace/internal/history/trialrun/rowdiff"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/trial"
)

// The bounds of time.
const (
	always int64 = math.MinInt64
	never  int64 = math.MaxInt64
)

// Config has the surroundings of a trial.
type Config struct {
	trial.Options
	// Deployed is the cluster of the deployed version.
	Deployed *kafkaio.Kafka
	// Private leads to an empty cluster that creates topics on demand, and deletes no records.
	Private kafkaio.Config
	// Engine configures the runs on the private cluster.
	Engine processor.Config
	// Rows is an empty backend for the rows to compare.
	Rows statestore.Backend
	Log  *slog.Logger
	// Watch shows the progress of a run until its context ends.
	Watch func(context.Context, *processor.App)
}

// A run is one trial.
type run struct {
	Config
	topology *processor.Topology
	plan     *plan.Plan
	flows    flows
	private  *kafkaio.Kafka
	saved    *savepoint.Savepoint // nil: the new version starts without state
	cut      *cut
	inputs   []*input
	results  []*result
	rows     statestore.BackingStore
	offsets  offsetMap
	records  int64 // copied

	mu    sync.Mutex
	notes []string
}

// Run runs a trial of t.
func Run(ctx context.Context, t *processor.Topology, cfg Config) (_ trial.Report, err error) {
	graph := plan.GraphOf(t)
	r := &run{Config: cfg, topology: t}
	if r.plan, err = graph.Build(); err != nil {
		return trial.Report{}, err
	}
	try := r.tryVersion
	if cfg.Rule != nil {
		rule, err := newRuleRun(r, graph)
		if err != nil {
			return trial.Report{}, err
		}
		defer rule.addSink(graph)()
		if r.plan, err = graph.Build(); err != nil {
			return trial.Report{}, err
		}
		try = rule.try
	}
	r.flows = newFlows(graph.Nodes)
	r.noteStarts()
	end, err := graph.BeginTrial(&plan.Trial{Calls: cfg.Calls, OriginalOffset: r.offsets.original, WallTimer: r.noteWallTimer})
	if err != nil {
		return trial.Report{}, err
	}
	defer end()
	for _, registry := range r.plan.Schemas.Registries() {
		restore, err := registry.ReadOnly()
		if err != nil {
			return trial.Report{}, err
		}
		defer restore()
	}
	if r.private, err = kafkaio.Open(cfg.Private); err != nil {
		return trial.Report{}, err
	}
	defer r.private.Close()
	return try(ctx)
}

// tryVersion compares the results of the new version with the deployed ones.
func (r *run) tryVersion(ctx context.Context) (trial.Report, error) {
	for _, step := range []func(context.Context) error{r.openRows, r.openSavepoint, r.survey, r.readDeployed, r.replay, r.readRest} {
		if err := step(ctx); err != nil {
			return trial.Report{}, err
		}
	}
	return r.compare(ctx)
}

// rowsMemory is the budget from which the backend of the rows sizes its buffers.
const rowsMemory = 128 << 20

func (r *run) openRows(context.Context) error {
	if budgeted, ok := r.Rows.(statestore.Budgeted); ok {
		budgeted.UseBudget(statestore.NewBudget(rowsMemory), 1)
	}
	db, err := r.Rows.Open("trial") // the backend's Close closes it
	if err != nil {
		return err
	}
	if r.rows, err = db.Base("rows"); err == nil && slices.ContainsFunc(r.flows.nodes, func(n *plan.Node) bool { return n.OwnState }) {
		r.offsets.gaps, err = db.Base("offsets") // only such operators can see offsets
	}
	return err
}

// survey reads the state of the deployed cluster, and decides what to copy and to compare.
func (r *run) survey(ctx context.Context) (err error) {
	if r.cut, err = r.describeCluster(ctx); err != nil {
		return err
	}
	if r.inputs, err = r.findInputs(); err != nil {
		return err
	}
	r.results = r.findResults()
	if err := r.takeCut(ctx); err != nil {
		return err
	}
	r.noteLimits()
	return nil
}

// readDeployed reads the deployed version's results and the input, before compaction and retention change them.
func (r *run) readDeployed(ctx context.Context) error {
	r.Log.Info("reading the deployed results")
	for i, res := range r.results {
		if err := r.begin(ctx, res, i); err != nil {
			return err
		}
	}
	r.Log.Info("copying the input")
	if err := r.createTopics(ctx); err != nil {
		return err
	}
	if err := r.loadSavepoint(ctx); err != nil {
		return err
	}
	return r.copyInputs(ctx, true)
}

// replay runs the new version, and reads its results after each run.
func (r *run) replay(ctx context.Context) error {
	r.Log.Info("running the new version", "records", r.records)
	defer r.shiftPositions()()
	c := r.cut
	first := processor.End{Finish: c.finished && !c.moving}
	if c.settled != never {
		first.Time = time.UnixMilli(max(c.settled, 0))
	}
	if err := r.runTo(ctx, first, rowdiff.Settled); err != nil {
		return err
	}
	if c.moving {
		if err := r.copyInputs(ctx, false); err != nil {
			return err
		}
		if err := r.runTo(ctx, processor.End{Finish: c.finished}, rowdiff.Unsettled); err != nil {
			return err
		}
	}
	// To finish, the new version would wait for all its delayed retries.
	if c.finished || !slices.ContainsFunc(r.results, (*result).waitsForTime) || slices.ContainsFunc(r.flows.nodes, retriesLater) {
		return nil
	}
	return r.runTo(ctx, processor.End{Finish: true}, rowdiff.Finishing)
}

// runTo runs the new version up to an end, and adds its new results with the given origin.
func (r *run) runTo(ctx context.Context, end processor.End, origin rowdiff.Origin) error {
	if err := r.runApp(ctx, end, func(*processor.App) error { return nil }); err != nil {
		return err
	}
	return r.readTried(ctx, origin)
}

// runApp runs the topology up to an end, and calls atEnd before it closes the application.
func (r *run) runApp(ctx context.Context, end processor.End, atEnd func(*processor.App) error) error {
	cfg := r.Engine
	cfg.End = &end
	app, err := processor.Start(ctx, r.topology, cfg)
	if err != nil {
		return err
	}
	running, stop := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() { r.Watch(running, app) })
	if _, err = app.AwaitEnd(ctx); err == nil {
		err = atEnd(app)
	}
	stop()
	watching.Wait()
	if closing := app.Close(ctx); err == nil {
		err = closing
	}
	if err = errors.Join(err, r.offsets.failure()); err != nil {
		return fmt.Errorf("run the new version: %w", err)
	}
	return nil
}

// compare judges all rows.
func (r *run) compare(ctx context.Context) (trial.Report, error) {
	r.Log.Info("comparing")
	report, compared := trial.Report{Application: r.plan.App, Records: r.records}, int64(0)
	for _, res := range r.results {
		if res.Skipped == "" {
			if err := res.join.Compare(ctx, res.visitor(r.OnDifference)); err != nil {
				return trial.Report{}, fmt.Errorf("compare %s: %w", res.Name, err)
			}
		}
		report.Results, compared = append(report.Results, res.Result), compared+res.Equal+res.Differences()
	}
	if report.Notes = r.notes; compared == 0 {
		return report, trial.ErrNothingCompared
	}
	return report, nil
}
