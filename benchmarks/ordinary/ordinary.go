// SPDX-License-Identifier: Apache-2.0

// Package ordinary is the headline benchmark. It runs ordinary jobs over JSON orders, with default settings and
// exactly-once, on Millrace, Flink SQL and Kafka Streams. It checks every result against a naive computation, and
// reports CPU time, memory and latency. docs/internals/performance.md describes the method.
//
// The jobs themselves are in ./jobs, and in OrdinaryFlink.java, OrdinaryStreams.java and byhand under ../peers.
package ordinary

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/millrace/millrace/benchmarks/internal/rig"
)

// Options select what to measure.
type Options struct {
	// Only has names of jobs and loads. Default: all jobs, and all loads.
	Only []string
	// Sides has some of the names that [Sides] returns.
	Sides []string
	// Scale multiplies the size of the backlogs and warm-ups. Above 1, it also lengthens the flows.
	Scale float64
	// Limit is the time limit for one load on one side.
	Limit time.Duration
	// Bin is the directory of the programs millrace, bench-ordinary and bench-byhand.
	Bin string
	// Against is the Bin of another build, which is then measured too. Default: none.
	Against string
	// Profiles is the directory for the profiles of Millrace. Default: none are written.
	Profiles string
	// Dir is an empty directory for data and logs.
	Dir string
	// Logf prints progress.
	Logf func(format string, args ...any)
}

// A group is the state of one call of Run.
type group struct {
	Options
	jobs      []job
	selection selection
	start     time.Time           // of event time: in the past, since Apache Kafka rejects timestamps from the future
	java      map[string][]string // the commands of the Java programs, by engine
	brokers   map[string]*broker

	// The input of the latest run, which the next side can often use again.
	inputOf string
	events  []event
	want    *expectation
}

// Run measures what o selects. If a side fails a job, Run continues with the next. It then returns an error and a report
// of all other rows, if there are any.
func Run(ctx context.Context, o Options) (_ *Report, err error) {
	g := &group{
		Options: o, java: map[string][]string{}, brokers: map[string]*broker{},
		start: time.Now().Add(-12 * time.Hour).Truncate(time.Hour),
	}
	if g.jobs, g.selection, err = selectJobs(o.Only, o.Scale); err != nil {
		return nil, err
	}
	defer func() {
		for _, b := range g.brokers {
			err = errors.Join(err, b.stop())
		}
	}()
	r := &Report{jobs: g.jobs}
	var failed error
	for _, j := range g.jobs {
		for _, s := range rig.Sides(o.Sides, o.Against != "") {
			runs := plan(j, s.Engine, g.selection, g.start)
			if len(runs) == 0 || slices.Contains(j.without, s.Engine) {
				continue
			}
			if err := errors.Join(ctx.Err(), g.prepare(ctx, s)); err != nil {
				return r.orNil(), errors.Join(failed, err)
			}
			t := &trial{group: g, job: j, side: s, broker: g.brokers[s.Broker], data: filepath.Join(g.Dir, j.name+"-"+s.Name)}
			rows, err := t.measure(ctx, runs)
			if err != nil {
				err = fmt.Errorf("%s, %s: %w", j.name, s, err)
				g.Logf("%v", err)
				failed = errors.Join(failed, err)
			}
			r.rows = append(r.rows, rows...)
		}
	}
	if len(r.rows) == 0 && failed == nil {
		return nil, errors.New("none of the selected sides runs the selected jobs and loads")
	}
	return r.orNil(), failed
}

// selectJobs sorts the names on the command line into jobs and loads.
func selectJobs(names []string, scale float64) (selected []job, s selection, err error) {
	known := []string{loadBacklog}
	s = selection{scale: scale, backlog: slices.Contains(names, loadBacklog)}
	for _, f := range flows {
		if known = append(known, f.name); slices.Contains(names, f.name) {
			s.flows = append(s.flows, f)
		}
	}
	if !s.backlog && len(s.flows) == 0 {
		s.backlog, s.flows = true, flows
	}
	for _, j := range catalog() {
		known = append(known, j.name)
		if slices.Contains(names, j.name) || j.name == jobTumbling && slices.Contains(names, jobHopping) {
			selected = append(selected, j)
		}
	}
	for _, name := range names {
		if !slices.Contains(known, name) {
			return nil, s, fmt.Errorf("%q is no group, and none of the loads and jobs %v", name, known)
		}
	}
	if len(selected) == 0 {
		selected = catalog()
	}
	if !slices.ContainsFunc(selected, func(j job) bool { return j.flows }) {
		s.flows = nil
	}
	return selected, s, nil
}

// prepare compiles a side's program and starts its broker, unless an earlier side has done so.
func (g *group) prepare(ctx context.Context, s rig.Side) error {
	if g.java[s.Engine] == nil {
		if err := g.compile(ctx, s.Engine); err != nil {
			return err
		}
	}
	if g.brokers[s.Broker] == nil {
		b, err := g.startBroker(ctx, s.Broker)
		if err != nil {
			return err
		}
		g.brokers[s.Broker] = b
	}
	return nil
}

// input returns the events of a run and their expected results.
func (g *group) input(j job, r run) ([]event, *expectation) {
	if of := fmt.Sprint(j.name, r); of != g.inputOf {
		g.inputOf, g.events = of, generate(r.phases, j.customers)
		g.want = expect(j.naive, g.events, r.grace)
	}
	return g.events, g.want
}
