// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"cmp"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/standby"
)

// balancing returns the callbacks by which this instance takes part in task assignment.
func (a *App) balancing(subs []assign.Sub) kafkaio.Balancing {
	return kafkaio.Balancing{Subs: subs, Data: a.memberData, Gone: a.txns.fence, Config: assign.Config{
		Replicas: a.cfg.Standbys, Warmups: max(a.cfg.Warmups, 0), AcceptableLag: a.cfg.AcceptableLag,
	}, OnAssignment: func(assigned assign.Assignment) {
		a.assignment.Store(&assigned)
		signal(a.failover.reassigned)
		a.standbys.Assign(assigned)
	}}
}

// Instance returns the id by which the group recognizes this instance after a restart, or "" if it has none.
func (a *App) Instance() string { return cmp.Or(a.cfg.Instance, a.dir.Instance) }

// Is reports whether a host in the View has this instance's id.
func (a *App) Is(h assign.Host) bool { return h.Instance == a.Instance() }

// memberData returns the data that the instance sends when it joins: its addresses, and how far its local copies of
// task state have read their changelogs. The leader gives a task without an owner to the instance with the most recent
// copy.
func (a *App) memberData() assign.Data {
	a.mu.Lock()
	defer a.mu.Unlock()
	d := assign.Data{
		ClientID: a.cfg.Link.ClientID, Address: a.cfg.Address, Queries: a.cfg.QueryAddress, Rack: a.cfg.Rack,
		Capacity: int32(len(a.workers.all)), Standbys: true, Hops: true,
	}
	standbys := a.standbys.Progress()
	// position returns the changelog position of a task's standby replica or closed stores, or -1 if it is not known.
	position := func(id assign.TaskID) int64 {
		if p, ok := standbys[id]; ok && p.Position >= 0 {
			return p.Position
		}
		if at, ok := a.tasks.dormant[id]; ok {
			return at
		}
		return -1
	}
	for id, at := range a.tasks.dormant {
		if _, hasStandby := standbys[id]; !hasStandby && a.tasks.byID[id] == nil {
			d.Copies = append(d.Copies, assign.Copy{Task: id, Role: assign.Dormant, Position: at})
		}
	}
	for _, t := range a.tasks.sorted() {
		if len(t.sub.Stores) > 0 && (t.phase == restoring || t.phase == running) {
			at := t.stores.Position()
			if at < 0 {
				at = position(t.id)
			}
			d.Copies = append(d.Copies, assign.Copy{Task: t.id, Role: assign.Active, Position: at})
		}
	}
	for id := range standbys { // if a task is also listed as Active above, the leader uses that entry
		d.Copies = append(d.Copies, assign.Copy{Task: id, Role: assign.Standby, Position: position(id)})
	}
	return d
}

// View returns where each task runs according to the last assignment, or nil before the first. It omits instances that
// have neither a fixed id nor an address. The result is immutable.
func (a *App) View() *assign.View {
	if assigned := a.assignment.Load(); assigned != nil {
		return &assigned.View
	}
	return nil
}

// newStandbys returns the manager of the instance's standby replicas.
func (a *App) newStandbys() *standby.Manager {
	return standby.NewManager(a.hard, standby.Env{
		Stores: &a.stores, Budget: a.memory.budget, Restores: a.starter.restores, AcceptableLag: a.cfg.AcceptableLag,
		Backoff: restartBackoff, Retryable: retryable,

		Go:          a.wg.Go,
		Rebalance:   func() { a.member.Rebalance() },
		MemoryFreed: a.workers.wakeWaiting,
		Closed:      a.tasks.noteDormant,
		Serve:       a.parts.serveStandby,

		Mu:           &a.mu,
		Closing:      func() bool { return a.closing },
		Assigned:     func(id assign.TaskID) bool { return a.tasks.byID[id] != nil },
		StoresClosed: func(id assign.TaskID) chan struct{} { return a.tasks.ended[id] },
	})
}
