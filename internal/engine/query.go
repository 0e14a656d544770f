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
	"github.com/millrace/millrace/internal/engine/standby"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/engine/topics"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/processor/observe"
)

// ErrStarting reports that the application does not know its topics yet.
var ErrStarting error = &ElsewhereError{Starting: true}

// ElsewhereError is declared in package observe, where programs can look it up.
type ElsewhereError = observe.UnavailableError

// A Part gives queries access to the stores of one task on this instance, or to those of a global table or a standby.
type Part struct {
	app     *App
	id      assign.TaskID
	task    *assignedTask   // nil for a global table or a standby
	standby *standby.Reader // set for a standby
	stores  []statestore.Core
	ended   atomic.Bool

	mu    sync.Mutex
	scans map[*Scan]struct{} // the open ones
}

// wholeTopic is the partition number in the TaskID of a global table, which holds all partitions.
const wholeTopic = -1

// A partRegistry holds the Parts that queries can read at the moment.
type partRegistry struct {
	app  *App
	byID sync.Map // assign.TaskID or standbyID to *Part
	// recency is set to queryMemory by each query, and counts down once per second. Unlike the time of the last query,
	// this needs no clock read in a query.
	recency atomic.Int32
}

// queryMemory is the number of seconds after a query for which an instance counts as queried.
const queryMemory = 10

func (r *partRegistry) noteQuery() {
	if r.recency.Load() != queryMemory { // writing on every query would bounce the cache line between cores
		r.recency.Store(queryMemory)
	}
}

// queried reports whether a store was read recently.
func (r *partRegistry) queried() bool { return r.recency.Load() > 0 }

// age counts r.recency down. It is called once per second.
func (r *partRegistry) age() {
	if n := r.recency.Load(); n > 0 {
		r.recency.CompareAndSwap(n, n-1)
	}
}

// serve opens the stores of a task to queries until Part.end. t is nil for a global table.
func (r *partRegistry) serve(id assign.TaskID, t *assignedTask, stores []statestore.Core) *Part {
	p := &Part{app: r.app, id: id, task: t, stores: stores, scans: map[*Scan]struct{}{}}
	r.byID.Store(id, p)
	return p
}

// end closes the Part to queries and aborts its scans. A nil Part, which was never served, is allowed.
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

// Part returns the stores of a task. The error is an [*ElsewhereError].
func (a *App) Part(id assign.TaskID) (*Part, error) {
	if p, ok := a.parts.byID.Load(id); ok {
		return p.(*Part), nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	e := &ElsewhereError{Task: id}
	if t := a.tasks.byID[id]; t != nil {
		restore := &t.stores.Progress
		e.Restoring, e.Restored, e.ToRestore, e.Left = true, restore.Restored(), restore.Total(), restore.Left(time.Now())
	}
	return nil, e
}

// Partition returns the task's partition.
func (p *Part) Partition() int32 { return p.id.Partition }

// Global returns the stores of the global table of a topic.
func (a *App) Global(topic string) (*Part, error) {
	return a.Part(assign.TaskID{Sub: topic, Partition: wholeTopic})
}

// Check returns an error if another instance may own the task by now. If it returns nil, the rows that were read before
// the call are valid, because no other instance can have changed them.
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

// Store returns one of the stores, or nil. Only its committed contents may be read.
func (p *Part) Store(name string) statestore.Core {
	if i := slices.IndexFunc(p.stores, func(s statestore.Core) bool { return s.Name() == name }); i >= 0 {
		return p.stores[i]
	}
	return nil
}

// View returns the committed contents of one of the stores.
func (p *Part) View(store string) (statestore.RawView, error) {
	if p.task != nil {
		p.app.parts.noteQuery()
	}
	for _, s := range p.stores {
		if r, ok := s.(statestore.Readable); ok && s.Name() == store {
			return r.Raw(), nil
		}
	}
	return statestore.RawView{}, fmt.Errorf("task %s has no queryable store %q", p.id, store)
}

// QueryUse describes the load that queries put on an instance.
type QueryUse struct {
	Scans   int           // currently open
	Oldest  time.Duration // the age of the oldest open scan
	Commits int64         // early commits that queries have triggered
	// Watches is the number of open watches, which are queries that follow a store's changes. WatchesBehind is how many
	// of them lag so far that they need a changelog reader of their own.
	Watches, WatchesBehind int64
}

// CountWatch adds one to QueryUse.Watches, until the returned function is called.
func (a *App) CountWatch() (end func()) { return countOpen(&a.stats.watches) }

// CountWatchBehind adds one to QueryUse.WatchesBehind, until the returned function is called.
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

// Plan returns the plan that the App runs.
func (a *App) Plan() *plan.Plan { return a.plan }

// StepTime estimates how many records an operator has processed on this instance, and how long that took.
func (a *App) StepTime(n *plan.Node) task.StepTime { return a.times.Of(n) }

// DeadLetters returns the dead letter topics.
func (a *App) DeadLetters() []string { return a.plan.DeadLetters(a.cfg.Policies) }

// Partitions returns a topic's number of partitions, as this instance knows it. The error is [ErrStarting].
func (a *App) Partitions(topic string) (int32, error) {
	known := a.topics.Load()
	if known == nil {
		return 0, ErrStarting
	}
	return known.Topics[topic].Partitions, nil
}

// Tasks returns the tasks of a sub-topology. The error is [ErrStarting].
func (a *App) Tasks(sub *plan.Sub) (topics.Tasks, error) {
	known := a.topics.Load()
	if known == nil {
		return topics.Tasks{}, ErrStarting
	}
	return known.Tasks[sub], nil
}

// PartitionFor returns the partition of a key among n partitions.
func PartitionFor(key []byte, n int32) int32 { return kafkaio.PartitionFor(key, n) }
