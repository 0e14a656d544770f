// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/global"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// globalTables are an instance's global tables: stores that hold all partitions of a topic on every instance.
type globalTables struct {
	app *App
	all []*globalTable // appended to under App.mu, before any task starts
}

// A globalTable is a [global.Table] with the instance's bookkeeping for it.
type globalTable struct {
	*global.Table
	sub      *plan.Sub
	part     *Part // for queries
	failures failureLog
}

// open opens the tables and reads their topics up to their current ends.
func (gs *globalTables) open(ctx context.Context) error {
	a := gs.app
	for _, sub := range a.plan.Globals {
		g := &globalTable{sub: sub}
		g.Table = global.New(global.Env{
			Stores: &a.stores, Policies: a.cfg.Policies, Interceptors: a.cfg.Interceptors, Follow: &a.traces,
			Pause:      func(ms int64) error { return backoff.Sleep(a.hard, time.Duration(ms)*time.Millisecond) },
			Report:     func(e *task.RecordError) { g.failures.report(a.log, e) },
			Output:     a.output,
			Witness:    a.watcher.witnesses.note,
			BeginRound: func() func() { return gs.beginRound(g) },
		}, sub)
		a.mu.Lock()
		gs.all = append(gs.all, g)
		a.mu.Unlock()
		began := time.Now()
		if err := g.Open(ctx); err != nil {
			return fmt.Errorf("global table of topic %q: %w", sub.Name, err)
		}
		g.part = a.parts.serve(assign.TaskID{Sub: sub.Name, Partition: wholeTopic}, nil, g.Stores())
		a.log.Debug("global table is up to date", "topic", sub.Name, "took", time.Since(began))
	}
	return nil
}

// start starts a goroutine for each table. A failure ends the App.
func (gs *globalTables) start() {
	a := gs.app
	for _, g := range gs.all {
		a.wg.Go(func() {
			if err := g.Run(a.hard); err != nil {
				a.fail(fmt.Errorf("global table of topic %q: %w", g.sub.Name, err))
			}
		})
	}
}

// store returns a global store by name, or nil.
func (gs *globalTables) store(name string) statestore.Core {
	for _, g := range gs.all {
		if s := g.Store(name); s != nil {
			return s
		}
	}
	return nil
}

// close closes the tables, after all tasks and the tables' goroutines have ended.
func (gs *globalTables) close() {
	a := gs.app
	for _, g := range gs.all {
		g.part.end()
		g.failures.flush(a.log, time.Now(), true)
		var err error
		if a.Err() == nil {
			err = g.Checkpoint()
		}
		if err = errors.Join(err, g.Close()); err != nil {
			a.log.Warn("a global table was not closed cleanly: missing records will be read again", "topic", g.sub.Name, "err", err)
		}
	}
}
