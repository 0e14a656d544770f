// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/kafkaio"
)

// balancing is what the group's leader is told of this instance, and what it tells.
func (a *App) balancing(subs []assign.Sub) kafkaio.Balancing {
	return kafkaio.Balancing{Subs: subs, Data: a.data, Gone: a.endTransactions, Config: assign.Config{
		Replicas: a.cfg.Standbys, Warmups: max(a.cfg.Warmups, 0), AcceptableLag: a.cfg.AcceptableLag,
	}, Told: func(told assign.Assignment) {
		a.told.Store(&told)
		signal(a.reassigned)
		a.standbys.setWanted(told)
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
	for id, at := range a.dormant {
		if a.slots[id] == nil && a.standbys.of[id] == nil {
			d.Copies = append(d.Copies, assign.Copy{Task: id, Role: assign.Dormant, Position: at})
		}
	}
	for _, s := range a.tasks() {
		if len(s.sub.Stores) > 0 && (s.phase == restoring || s.phase == running) {
			at := s.stores.Position()
			if at < 0 {
				at = a.standbys.position(s.id)
			}
			d.Copies = append(d.Copies, assign.Copy{Task: s.id, Role: assign.Active, Position: at})
		}
	}
	for id := range a.standbys.of { // of a task that is Active here, the first copy counts
		d.Copies = append(d.Copies, assign.Copy{Task: id, Role: assign.Standby, Position: a.standbys.position(id)})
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

// noteDormant notes that a task's state is left on disk.
func (a *App) noteDormant(s *slot) {
	if a.dir.Path == "" || s.stores.Position() < 0 || len(s.sub.Stores) == 0 {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.dormant[s.id] = s.stores.Position()
}
