// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/engine/topics"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor/observe"
	"github.com/millrace/millrace/state"
)

// ErrStarting says that an application does not know its topics yet.
var ErrStarting error = &ElsewhereError{Starting: true}

// ElsewhereError is declared in package observe, where programs can look it up.
type ElsewhereError = observe.UnavailableError

// A Part is what this instance has of the stores of one task, or all of the stores of a global table.
type Part struct {
	app    *App
	id     assign.TaskID
	task   *assignedTask // nil: of a global table
	stores []state.Core
	ended  atomic.Bool

	mu    sync.Mutex
	scans map[*Scan]struct{} // that are open
}

// wholeTopic is the partition under which a global table is served, which every instance has whole.
const wholeTopic = -1

// A partRegistry holds the Parts that queries can read at the moment.
type partRegistry struct {
	app  *App
	byID sync.Map // assign.TaskID to *Part
}

// serve lets queries read the stores of a task, or of a global table if s is nil, until end.
func (r *partRegistry) serve(id assign.TaskID, t *assignedTask, stores []state.Core) *Part {
	p := &Part{app: r.app, id: id, task: t, stores: stores, scans: map[*Scan]struct{}{}}
	r.byID.Store(id, p)
	return p
}

// end ends the reading. A nil Part was never served.
func (p *Part) end() {
	if p == nil {
		return
	}
	p.app.parts.byID.CompareAndDelete(p.id, p)
	p.ended.Store(true)
	p.mu.Lock()
	scans := slices.Collect(maps.Keys(p.scans))
	p.mu.Unlock()
	for _, s := range scans {
		s.abort()
	}
}

// Part gives the stores of a task. The error is an [*ElsewhereError].
func (a *App) Part(id assign.TaskID) (*Part, error) {
	if p, ok := a.parts.byID.Load(id); ok {
		return p.(*Part), nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	e := &ElsewhereError{Task: id}
	if t := a.tasks.byID[id]; t != nil {
		e.Restoring, e.Restored, e.ToRestore, e.Left = true, t.stores.Progress.Restored(), t.stores.Progress.Total(), t.stores.Progress.Left(time.Now())
	}
	return nil, e
}

// Partition is that of the task.
func (p *Part) Partition() int32 { return p.id.Partition }

// Global gives the stores of a global table's topic.
func (a *App) Global(topic string) (*Part, error) {
	return a.Part(assign.TaskID{Sub: topic, Partition: wholeTopic})
}

// Check returns an error if another instance may have the task by now. What was read before a call that gives
// none is right: nobody else can have changed it.
func (p *Part) Check() error {
	if p.ended.Load() {
		return &ElsewhereError{Task: p.id}
	}
	if p.task != nil && !p.app.member.Holds() {
		return &ElsewhereError{Task: p.id, Unsure: true}
	}
	return nil
}

// Ended reports whether the task has left this instance.
func (p *Part) Ended() bool { return p.ended.Load() }

// View gives what is committed in one of the stores.
func (p *Part) View(store string) (state.RawView, error) {
	for _, s := range p.stores {
		if r, ok := s.(state.Readable); ok && s.Name() == store {
			return r.Raw(), nil
		}
	}
	return state.RawView{}, fmt.Errorf("task %s has no store %q that can be asked", p.id, store)
}

// QueryUse is what queries keep open on an instance, and how often they had something committed.
type QueryUse struct {
	Scans   int           // open now
	Oldest  time.Duration // since when the first of these is open
	Commits int64         // brought on by queries, before their time
	// Watches are open now. Of these, WatchesBehind read a changelog by themselves.
	Watches, WatchesBehind int64
}

// CountWatch counts a watch until end is called.
func (a *App) CountWatch() (end func()) { return countOpen(&a.stats.watches) }

// CountWatchBehind counts a watch that reads a changelog by itself, until end is called.
func (a *App) CountWatchBehind() (end func()) { return countOpen(&a.stats.watchesBehind) }

func countOpen(n *atomic.Int64) (end func()) {
	n.Add(1)
	return func() { n.Add(-1) }
}

func (r *partRegistry) use(now time.Time) QueryUse {
	a := r.app
	u := QueryUse{Commits: a.stats.demandedCommits.Load(), Watches: a.stats.watches.Load(), WatchesBehind: a.stats.watchesBehind.Load()}
	r.byID.Range(func(_, served any) bool {
		p := served.(*Part)
		p.mu.Lock()
		defer p.mu.Unlock()
		for s := range p.scans {
			u.Scans++
			u.Oldest = max(u.Oldest, now.Sub(s.began))
		}
		return true
	})
	return u
}

// Plan is what the application runs.
func (a *App) Plan() *plan.Plan { return a.plan }

// StepTime estimates how many records a step has taken on this instance, and how long.
func (a *App) StepTime(n *plan.Node) task.StepTime { return a.times.Of(n) }

// DeadLetters lists the topics of dead letters.
func (a *App) DeadLetters() []string { return a.plan.DeadLetters(a.cfg.Policies) }

// Partitions is how many a topic has, as this instance knows it. The error is [ErrStarting].
func (a *App) Partitions(topic string) (int32, error) {
	known := a.topics.Load()
	if known == nil {
		return 0, ErrStarting
	}
	return known.Topics[topic].Partitions, nil
}

// Tasks are those of a sub-topology. The error is [ErrStarting].
func (a *App) Tasks(sub *plan.Sub) (topics.Tasks, error) {
	known := a.topics.Load()
	if known == nil {
		return topics.Tasks{}, ErrStarting
	}
	return known.Tasks[sub], nil
}

// PartitionFor is where a key lies among n partitions.
func PartitionFor(key []byte, n int32) int32 { return kafkaio.PartitionFor(key, n) }
