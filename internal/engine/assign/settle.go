// SPDX-License-Identifier: Apache-2.0

package assign

import "slices"

// settle builds the plan of this round. A task that moves is not assigned until its owner has released it. The owner
// sees that the task's partitions are missing from its assignment, releases them and rejoins. That starts the next
// round, in which the new member gets the task (KIP-429).
func (p *problem) settle() Plan {
	plan := Plan{Shares: make([]Share, len(p.members)), Warming: p.warming, Unserved: p.unserved}
	for m := range p.members {
		plan.Shares[m].ID = p.members[m].ID
		plan.Shares[m].Heard = MatchedHash(p.members[m].Data.Subs)
		plan.Shares[m].Layout = LayoutHash(p.members[m].Data.Subs)
	}
	for i := range p.tasks {
		t := &p.tasks[i]
		mine := &plan.Shares[t.active]
		if p.free(t) {
			mine.Active = append(mine.Active, t.id)
			mine.Partitions = append(mine.Partitions, t.parts...)
		} else {
			plan.FollowUp = true
			p.hold(t, plan.Shares)
		}
		if t.warmup >= 0 {
			to := &plan.Shares[t.warmup]
			to.Warmup = append(to.Warmup, t.id)
		}
		for _, m := range t.standbys {
			plan.Shares[m].Standby = append(plan.Shares[m].Standby, t.id)
		}
	}
	for i := range plan.Shares {
		s := &plan.Shares[i]
		slices.SortFunc(s.Partitions, Partition.Compare)
		slices.SortFunc(s.Warmup, compareTasks)
	}
	plan.View = p.view(plan.Shares)
	return plan
}

// view describes where the tasks and copies are in this round. It omits dynamic members without an address, because
// nobody can use their entries.
func (p *problem) view(shares []Share) View {
	var v View
	subs := p.subsByName()
	for m := range p.members {
		who := &p.members[m]
		if who.Instance == "" && who.Data.Address == "" && who.Data.Queries == "" {
			continue
		}
		h := Host{Instance: who.Instance, Address: who.Data.Address, Queries: who.Data.Queries, Rack: who.Data.Rack, Active: shares[m].Active}
		copies := slices.Concat(shares[m].Standby, shares[m].Warmup)
		slices.SortFunc(copies, compareTasks)
		for _, id := range copies {
			r := Replica{Task: id, Lag: -1}
			n, _ := p.find(subs, id)
			if c, ok := p.tasks[n].copyAt(m); ok && c.lag < unknownLag {
				r.Lag = c.lag
			}
			h.Standby = append(h.Standby, r)
		}
		v.Hosts = append(v.Hosts, h)
	}
	return v
}

// free reports whether no member other than the task's new one owns any of its partitions.
func (p *problem) free(t *task) bool {
	for _, part := range t.parts {
		for _, m := range p.claims[part] {
			if m != t.active {
				return false
			}
		}
	}
	return true
}

// hold delays a task until the next round, and tells its old owners to release its partitions. Meanwhile the task's new
// member keeps any of those partitions that it alone owns, and keeps its standby copy of the task if it has one.
func (p *problem) hold(t *task, shares []Share) {
	for _, part := range t.parts {
		claims := p.claims[part]
		if len(claims) == 1 && claims[0] == t.active {
			shares[t.active].Partitions = append(shares[t.active].Partitions, part)
			continue
		}
		for _, m := range claims {
			shares[m].Release = true
		}
	}
	if h, ok := t.copyAt(t.active); ok && h.role == Standby {
		shares[t.active].Warmup = append(shares[t.active].Warmup, t.id)
	}
}
