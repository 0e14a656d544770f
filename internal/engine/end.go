// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/engine/ending"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/engine/runlog"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
)

// An ender drives a run to an end: see package ending. It works in the rounds of the watermarker, which reads the same
// offsets. The methods that the rounds and the commits call do nothing if the ender is nil.
type ender struct {
	*env
	finishes ending.Finishes
	run      atomic.Pointer[ending.Run] // nil until begin returns
	reached  chan struct{}              // closed when a run is done
	meter    endMeter

	// Owned by the goroutine of App.control, and then by the watermarker.
	runs    *runlog.Log
	stalled rateLimit
}

func newEnder(e *env) *ender {
	return &ender{env: e, finishes: ending.FinishesOf(e.plan), reached: make(chan struct{})}
}

var (
	errOtherEnd = errors.New("all instances must run to the same end")
	// errStaleRound ends a round whose commits may be older than the step that another instance has begun.
	errStaleRound = errors.New("the run has moved on")
)

// markersWait is how long the start of a run waits for open transactions in the inputs. Apache Kafka acknowledges a
// commit before it writes the markers, so a transaction may look open although its producer has seen it succeed.
const markersWait = time.Second

// begin reads the ends of the inputs, and begins a run or joins the one that is finishing.
func (e *ender) begin(ctx context.Context) (err error) {
	if e.cfg.Filled != nil {
		if err := e.cfg.Filled(ctx); err != nil {
			return err
		}
	}
	if e.runs, err = runlog.Open(ctx, e.cluster, e.plan.App, e.cfg.Replication); err != nil {
		return err
	}
	own := &ending.Run{ID: rand.Int64(), Goal: *e.cfg.End} //nolint:gosec // not a secret
	if own.Ends, err = e.readEnds(ctx); err != nil {
		return err
	}
	run, err := e.runs.Latest(ctx)
	for err == nil && (run == nil || run.ID != own.ID) {
		var joined *ending.Run
		if joined, err = ending.Join(run, own); joined != own {
			break
		}
		run, err = e.runs.Propose(ctx, own)
	}
	if err != nil {
		return err
	}
	return e.follow(run)
}

// readEnds returns the last stable offsets of the inputs.
func (e *ender) readEnds(ctx context.Context) (map[string][]int64, error) {
	known := e.topics.Load()
	sources := slices.DeleteFunc(known.Inputs(), func(p kafkaio.Partition) bool { return e.writes(p.Topic) })
	brief, cancel := context.WithTimeout(ctx, markersWait)
	defer cancel()
	_, _ = e.cluster.Settled(brief, sources, nil) // Ends reports any error other than the timeout
	stable, err := e.cluster.Ends(ctx, sources)
	if err != nil {
		return nil, err
	}
	ends := map[string][]int64{}
	for _, p := range known.Inputs() {
		end := ending.Unbounded
		if at, ok := stable[p]; ok {
			end = at.Offset
		}
		ends[p.Topic] = append(ends[p.Topic], end)
	}
	return ends, nil
}

// writes reports whether the application writes a topic that it reads.
func (e *ender) writes(topic string) bool {
	return slices.ContainsFunc(e.plan.Subs, func(s *plan.Sub) bool {
		return slices.ContainsFunc(s.Nodes, func(n *plan.Node) bool { return n.Kind == plan.Sink && n.Topic == topic })
	})
}

// follow makes a run the current one.
func (e *ender) follow(run *ending.Run) error {
	if run.Goal != *e.cfg.End {
		return fmt.Errorf("%w: this one is to %s, and a later one is to %s", errOtherEnd, e.cfg.End, run.Goal)
	}
	if e.run.Store(run); run.Done && !isClosed(e.reached) {
		close(e.reached)
	}
	return nil
}

// checkForNewRun follows the run of an instance that has started after the end was reached. That run needs the tasks
// of this instance too.
func (e *ender) checkForNewRun(ctx context.Context) error {
	run, err := e.runs.Latest(ctx)
	if err != nil {
		return err
	}
	return e.follow(run)
}

// observe moves the run to its next step if the commits of a round allow it, and returns the run. It adapts the round
// so that the watermarks follow the run.
func (e *ender) observe(ctx context.Context, committed map[kafkaio.Partition]kafkaio.Position, r *order.Round) (*ending.Run, error) {
	if e == nil {
		return nil, nil //nolint:nilnil // there is no run
	}
	run, err := e.runs.At(ctx, r.Ends[e.runs.Partition()])
	if err != nil {
		return nil, err
	}
	if run != e.run.Load() {
		return nil, cmp.Or(e.follow(run), errStaleRound)
	}
	inputs := e.inputsOf(run, committed, r)
	e.meter.note(run, inputs, r)
	if awaited, waits := run.Awaited(inputs); waits {
		e.warnIfStalled(awaited)
	} else if run, err = e.runs.Propose(ctx, run.Next(e.finishes)); err != nil {
		return nil, err
	}
	for p, c := range r.Commits {
		mark, due := task.MarkOf(run, committed[p].Metadata)
		if mark.Ended {
			r.Ends[p] = min(r.Ends[p], c.Offset)
		}
		c.Finishing = e.finishingKey(run.Step, mark, due)
		r.Commits[p] = c
	}
	return run, e.follow(run)
}

func (e *ender) inputsOf(run *ending.Run, committed map[kafkaio.Partition]kafkaio.Position, r *order.Round) (inputs []ending.Input) {
	for p, c := range r.Commits {
		mark, _ := task.MarkOf(run, committed[p].Metadata)
		source := run.EndOf(p) != ending.Unbounded || !e.topics.Load().Internal[p.Topic]
		inputs = append(inputs, ending.Input{Partition: p, Mark: mark, Drained: c.Offset >= r.Ends[p], Source: source})
	}
	return inputs
}

// finishingKey returns the value for order.Commit.Finishing. It makes the readers of ordered topics wait for all
// results of the step, so that their order does not depend on which task is first.
func (e *ender) finishingKey(step ending.Step, mark ending.Mark, due int64) *order.Key {
	switch {
	case step >= ending.Finishing && mark.Step < step:
		return &order.MinKey
	case e.finishes.TimeHasEnded(step) && due != task.Never:
		return new(order.DueKey(due, 0, 0))
	}
	return nil
}

// endTime makes all timers due if the run has come to that step. The rows of tables do not expire.
func (e *ender) endTime(run *ending.Run, r *order.Round) {
	if e == nil || !e.finishes.TimeHasEnded(run.Step) {
		return
	}
	for _, sub := range e.plan.Subs {
		for _, n := range sub.Nodes {
			if sub.TimeRule(n).Follows && !n.Expires {
				r.Reaches[n] = order.Reach{Time: task.Never - 1, Seen: r.At, Settled: r.At}
			}
		}
	}
}

func (e *ender) warnIfStalled(awaited ending.Input) {
	if still := e.meter.still(); still >= longStall && e.stalled.due(time.Now(), logInterval) {
		e.log.Warn("the run waits for an input: its task may be restoring, paused, retrying a record, without an instance, "+
			"or on an instance that does not run to an end", "input", awaited.Partition.String(), "for", still.Round(time.Second))
	}
}

// AwaitEnd waits until all tasks of the application have reached Config.End. The App then keeps running, but processes
// no more records unless another instance starts.
func (a *App) AwaitEnd(ctx context.Context) error {
	if a.ender == nil {
		return errors.New("the application has no end: set Config.End")
	}
	select {
	case <-a.ender.reached:
		return nil
	case <-a.done:
	case <-ctx.Done():
	}
	switch {
	case a.Err() != nil:
		return a.Err()
	case isClosed(a.ender.reached):
		return nil
	}
	return fmt.Errorf("stopped before the end: %w", cmp.Or(context.Cause(ctx), errClosing))
}
