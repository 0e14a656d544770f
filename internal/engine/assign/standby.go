// SPDX-License-Identifier: Apache-2.0

package assign

import (
	"cmp"
	"slices"
)

// standby chooses the members that keep standby copies of stateful tasks. The copies and the active task are all on
// different members. In order of priority it prefers a member in another rack (KIP-708), one that is below its fair
// share, and one that already has a copy.
func (p *problem) standby() {
	if p.cfg.Replicas <= 0 {
		return
	}
	s := &standbyPlanner{problem: p, load: make([]int, len(p.members)), share: make([]int, len(p.members))}
	total, capacity := 0, 0
	for i := range p.tasks {
		if p.subs[p.tasks[i].sub].Stateful {
			total += p.cfg.Replicas
		}
	}
	for m := range p.members {
		if p.members[m].Data.Standbys {
			capacity += p.capacity(m)
		}
	}
	if capacity == 0 {
		return
	}
	for m := range p.members {
		s.share[m] = (total*p.capacity(m) + capacity - 1) / capacity
	}
	for i := range p.tasks {
		t := &p.tasks[i]
		if !p.subs[t.sub].Stateful {
			continue
		}
		for range p.cfg.Replicas {
			m := s.choose(t)
			if m < 0 {
				break
			}
			t.standbys = append(t.standbys, m)
			s.load[m]++
		}
		slices.Sort(t.standbys)
	}
}

type standbyPlanner struct {
	*problem
	load  []int // by member: copies assigned so far
	share []int // its fair share of the copies
}

// choose returns the member for one more copy of t, or -1 if there is none.
func (s *standbyPlanner) choose(t *task) int {
	best := -1
	for _, m := range s.subs[t.sub].members {
		if !s.members[m].Data.Standbys || m == t.active || m == t.warmup || slices.Contains(t.standbys, m) {
			continue
		}
		if best < 0 || s.compare(t, m, best) < 0 {
			best = m
		}
	}
	return best
}

func (s *standbyPlanner) compare(t *task, a, b int) int {
	full := func(m int) bool { return s.load[m] >= s.share[m] }
	return cmp.Or(
		boolCompare(s.sameRack(t, a), s.sameRack(t, b)),
		boolCompare(full(a), full(b)),
		-cmp.Compare(s.copyRank(t, a), s.copyRank(t, b)),
		cmp.Compare(s.load[a]*s.capacity(b), s.load[b]*s.capacity(a)),
		cmp.Compare(a, b),
	)
}

// copyRank rates the copy that a member already has of a task: none, dormant or up to date.
func (s *standbyPlanner) copyRank(t *task, m int) int {
	h, ok := t.copyAt(m)
	if !ok {
		return 0
	}
	if h.role == Dormant {
		return 1
	}
	return 2
}

// sameRack reports whether m is in the same rack as the task or one of its standby copies.
func (s *standbyPlanner) sameRack(t *task, m int) bool {
	rack := s.members[m].Data.Rack
	if rack == "" {
		return false
	}
	same := func(o int) bool { return s.members[o].Data.Rack == rack }
	return same(t.active) || slices.ContainsFunc(t.standbys, same)
}
