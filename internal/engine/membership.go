// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/standby"
	"github.com/millrace/millrace/internal/engine/taskstore"
)

// balancing is what the group's leader is told of this instance, and what it tells.
func (a *App) balancing(subs []assign.Sub) kafkaio.Balancing {
	return kafkaio.Balancing{Subs: subs, Data: a.data, Gone: a.endTransactions, Config: assign.Config{
		Replicas: a.cfg.Standbys, Warmups: max(a.cfg.Warmups, 0), AcceptableLag: a.cfg.AcceptableLag,
	}, Told: func(told assign.Assignment) {
		a.told.Store(&told)
		signal(a.reassigned)
		a.standbys.Assign(told)
	}}
}

// instance is the id under which the group knows this instance again, "" if it has none.
func (a *App) instance() string {
	if a.cfg.Instance != "" {
		return a.cfg.Instance
	}
	return a.dir.Instance
}

// Instance returns the id of this instance, or "" if it has none that lasts.
func (a *App) Instance() string { return a.instance() }

// Is reports whether a host of the view has the id of this instance.
func (a *App) Is(h assign.Host) bool { return h.Instance == a.instance() }

// data is what the instance says of itself when it joins: where it answers queries, and
// how far the states are that it has. A task whose owner has gone goes to who has the
// best copy of its state.
func (a *App) data() assign.Data {
	a.mu.Lock()
	defer a.mu.Unlock()
	d := assign.Data{ClientID: a.cfg.Link.ClientID, Address: a.cfg.Address, Queries: a.cfg.QueryAddress, Rack: a.cfg.Rack, Capacity: int32(len(a.workers)), Standbys: true, Hops: true}
	standbys := a.standbys.Progress()
	// position is how far the standby or the dormant state of a task is; -1: not known.
	position := func(id assign.TaskID) int64 {
		if p, ok := standbys[id]; ok && p.Position >= 0 {
			return p.Position
		}
		if at, ok := a.dormant[id]; ok {
			return at
		}
		return -1
	}
	for id, at := range a.dormant {
		if _, kept := standbys[id]; !kept && a.slots[id] == nil {
			d.Copies = append(d.Copies, assign.Copy{Task: id, Role: assign.Dormant, Position: at})
		}
	}
	for _, s := range a.tasks() {
		if len(s.sub.Stores) > 0 && (s.phase == restoring || s.phase == running) {
			at := s.stores.Position()
			if at < 0 {
				at = position(s.id)
			}
			d.Copies = append(d.Copies, assign.Copy{Task: s.id, Role: assign.Active, Position: at})
		}
	}
	for id := range standbys { // of a task that is Active here, the first copy counts
		d.Copies = append(d.Copies, assign.Copy{Task: id, Role: assign.Standby, Position: position(id)})
	}
	return d
}

// View says where each task of the application runs, as the group's leader told it
// last: instances that have neither a fixed id nor an address are left out.
// It is not changed any more; nil before the first assignment.
func (a *App) View() *assign.View {
	if told := a.told.Load(); told != nil {
		return &told.View
	}
	return nil
}

// noteDormant records the position of closed stores that stay on disk.
func (a *App) noteDormant(stores *taskstore.Set) {
	if a.dir.Path == "" || stores.Position() < 0 || len(stores.Sub.Stores) == 0 {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.dormant[stores.ID] = stores.Position()
}

// newStandbys returns the manager of the instance's standby replicas.
func (a *App) newStandbys() *standby.Manager {
	return standby.NewManager(a.hard, standby.Env{
		Stores: &a.stores, Budget: a.memory.budget, Restores: a.restores, AcceptableLag: a.cfg.AcceptableLag,
		Backoff: restartBackoff, Retryable: retryable,

		Go:          a.wg.Go,
		Rebalance:   func() { a.member.Rebalance() },
		MemoryFreed: a.wakeWaiting,
		Closed:      a.noteDormant,

		Mu:           &a.mu,
		Closing:      func() bool { return a.closing },
		Assigned:     func(id assign.TaskID) bool { return a.slots[id] != nil },
		StoresClosed: func(id assign.TaskID) chan struct{} { return a.ended[id] },
	})
}
