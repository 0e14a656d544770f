// SPDX-License-Identifier: Apache-2.0

package standby

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/taskstore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/sys/backoff"
)

const (
	// A replica polls for new records every pollInterval. With more than 100 replicas, the interval is pollIntervalEach
	// times their number, so that an instance sends at most 100 such requests per second.
	pollInterval     = time.Second
	pollIntervalEach = 10 * time.Millisecond

	// A warm-up replica is one whose task is meant to move to this instance. Once it has caught up, it triggers a
	// rebalance. If the task does not move, it tries again after firstProbe, and doubles the wait up to probingInterval
	// (probing.rebalance.interval.ms in Kafka Streams).
	firstProbe      = 10 * time.Second
	probingInterval = 10 * time.Minute
	// probeGap is the minimum time between two rebalances that an instance triggers, so that warm-up replicas that catch
	// up together share one.
	probeGap = 5 * time.Second
)

// An Env is what standbys need from the instance that keeps them.
type Env struct {
	Stores *taskstore.Env
	// Budget is the memory of all stores. While it is full, standbys stop reading.
	Budget *statestore.Budget
	// Restores is the semaphore that bounds concurrent reads of changelogs, shared with starting tasks.
	Restores chan struct{}
	// AcceptableLag is the number of records by which a warm-up replica may lag when its task moves.
	AcceptableLag int64
	// Backoff spaces the attempts of a failing replica. Retryable reports whether another attempt can succeed.
	Backoff   backoff.Exponential
	Retryable func(error) bool

	// Go runs a function on a goroutine that the instance waits for when it closes.
	Go func(func())
	// Rebalance triggers a rebalance of the group.
	Rebalance func()
	// MemoryFreed is called when a replica has returned memory to Budget.
	MemoryFreed func()
	// Closed is called when a replica has closed its stores, which stay on disk.
	Closed func(*taskstore.Set)
	// Serve opens the stores of a replica that has caught up to queries, until the returned function is called.
	Serve func(assign.TaskID, []statestore.Core, *Reader) (end func())

	// Mu is the lock of the instance's task assignment. It also guards the Manager, so that a task and a standby never
	// open the same directory. The functions below are called with Mu held.
	Mu *sync.Mutex
	// Closing reports whether the instance is closing.
	Closing func() bool
	// Assigned reports whether a task is assigned to this instance.
	Assigned func(assign.TaskID) bool
	// StoresClosed returns a channel that is closed once the last run of a task on this instance has closed its stores.
	// It returns nil if the task has not run here.
	StoresClosed func(assign.TaskID) chan struct{}
}

// A Manager starts and stops the standby replicas of an instance as the group leader assigns them.
type Manager struct {
	env  Env
	log  *slog.Logger
	ctx  context.Context // parent of all replicas' contexts
	stop context.CancelFunc
	// reads is a semaphore for the replicas' fetches. Each fetch also takes a slot of Env.Restores, which bounds the
	// memory for reading changelogs. reads has half as many slots, so starting tasks always have the other half.
	reads chan struct{}

	// Guarded by Env.Mu.
	wanted     map[assign.TaskID]bool // the replicas of the last assignment; the value is true for a warm-up
	rebalanced time.Time              // when the last rebalance happened or was triggered
	triggered  time.Time              // when this instance last triggered one
	replicas   map[assign.TaskID]*replica
}

// NewManager returns a Manager without replicas. All replicas stop when ctx ends.
func NewManager(ctx context.Context, env Env) *Manager {
	m := &Manager{
		env: env, log: env.Stores.Log, reads: make(chan struct{}, max(1, cap(env.Restores)/2)),
		replicas: map[assign.TaskID]*replica{},
	}
	m.ctx, m.stop = context.WithCancel(ctx)
	return m
}

// Stop stops all replicas for good. It does not wait for them: see Env.Go.
func (m *Manager) Stop() { m.stop() }

// Assign records which replicas the group leader has assigned to this instance. It starts and stops none: the instance
// calls Update for that, once it knows which tasks it runs.
func (m *Manager) Assign(a assign.Assignment) {
	m.env.Mu.Lock()
	defer m.env.Mu.Unlock()
	m.wanted, m.rebalanced = map[assign.TaskID]bool{}, time.Now()
	for _, id := range a.Standby {
		m.wanted[id] = false
	}
	for _, id := range a.Warmup {
		m.wanted[id] = true
	}
}

// Update starts the wanted replicas and stops the others, except those that a task of this instance is about to take
// over. The caller holds Env.Mu.
func (m *Manager) Update() {
	if m.env.Closing() || m.ctx.Err() != nil {
		return
	}
	for id, r := range m.replicas {
		warmUp, wanted := m.wanted[id]
		if !wanted && !m.env.Assigned(id) {
			r.cancel()
		}
		r.warmUp = warmUp
	}
	for id, warmUp := range m.wanted {
		if m.replicas[id] == nil && !m.env.Assigned(id) {
			m.start(id, warmUp)
		}
	}
}

func (m *Manager) start(id assign.TaskID, warmUp bool) {
	subs := m.env.Stores.Plan.Subs
	i := slices.IndexFunc(subs, func(s *plan.Sub) bool { return s.Name == id.Sub })
	if i < 0 || len(subs[i].Stores) == 0 { // the leader runs another version of the program
		return
	}
	r := &replica{
		manager: m, env: &m.env, cluster: m.env.Stores.Cluster, log: m.log, id: id,
		stores: taskstore.NewSet(m.env.Stores, id, subs[i]),
		after:  m.env.StoresClosed(id), done: make(chan struct{}), warmUp: warmUp, end: -1,
		liveness: liveness{alive: m.rebalanced}, // the task's owner took part in that rebalance
	}
	r.ctx, r.cancel = context.WithCancel(m.ctx)
	m.replicas[id] = r
	m.env.Go(r.run)
}

// HandOver stops the replica of a starting task and gives its open stores to the task. closed is the channel that the
// task will close when it has closed its stores (see Env.StoresClosed). HandOver reports false if there is no replica
// with open stores; in that case nobody has the task's directory open.
func (m *Manager) HandOver(to *taskstore.Set, closed chan struct{}) bool {
	m.env.Mu.Lock()
	r := m.replicas[to.ID]
	if r != nil && r.after == closed { // the task is already ending, and the replica waits for it
		r = nil
	}
	if r != nil {
		r.taken = true
		r.cancel()
	}
	m.env.Mu.Unlock()
	if r == nil {
		return false
	}
	<-r.done
	if !r.open {
		return false
	}
	to.Adopt(r.stores)
	m.log.Debug("a task takes over the stores of its standby", "task", to.ID)
	return true
}

// Progress is the progress of one replica.
type Progress struct {
	ID     assign.TaskID
	WarmUp bool
	// Position and End are the offsets read and the end offsets, summed over the task's changelogs; -1 if unknown.
	Position, End int64
}

// Progress returns the progress of all replicas. The caller holds Env.Mu.
func (m *Manager) Progress() map[assign.TaskID]Progress {
	all := make(map[assign.TaskID]Progress, len(m.replicas))
	for id, r := range m.replicas {
		all[id] = Progress{ID: id, WarmUp: r.warmUp, Position: r.stores.Position(), End: r.end}
	}
	return all
}

// interval returns the time between two polls of a replica.
func (m *Manager) interval() time.Duration {
	m.env.Mu.Lock()
	defer m.env.Mu.Unlock()
	return max(pollInterval, time.Duration(len(m.replicas))*pollIntervalEach)
}

// probe triggers a rebalance if r is a warm-up replica that has caught up, so that its task can move here. A warm-up
// replica that still lags triggers one too, after probingInterval without any rebalance. Some ordinary standby may have
// caught up in that time, and the leader can then move that standby's task.
func (m *Manager) probe(r *replica, lag int64) {
	now := time.Now()
	m.env.Mu.Lock()
	ready := lag <= m.env.AcceptableLag && !now.Before(r.probeAt)
	trigger := r.warmUp && !m.env.Assigned(r.id) && now.Sub(m.triggered) >= probeGap &&
		(ready || now.Sub(m.rebalanced) >= probingInterval)
	if trigger {
		m.triggered, m.rebalanced = now, now
	}
	if trigger && ready {
		r.probeWait = min(max(2*r.probeWait, firstProbe), probingInterval)
		r.probeAt = now.Add(r.probeWait)
	}
	m.env.Mu.Unlock()
	if trigger {
		m.log.Debug("triggering a rebalance to move a task", "task", r.id, "lag", lag)
		m.env.Rebalance()
	}
}
