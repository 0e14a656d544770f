// SPDX-License-Identifier: Apache-2.0

package assign

// planWarmups delays the moves of stateful tasks (KIP-441). A task stays on a member that has its state while the new
// member warms up, that is, builds a copy of the state. The task moves without a warm-up only if the new member is
// caught up already, if no member is caught up, or if the new member cannot keep standby copies.
func (p *problem) planWarmups() {
	if p.cfg.Warmups <= 0 {
		return
	}
	load := make([]int, len(p.members))
	for i := range p.tasks {
		load[p.tasks[i].active]++
	}
	var waiting []*task
	for i := range p.tasks {
		t := &p.tasks[i]
		aim := t.active
		if !p.subs[t.sub].Stateful || p.caughtUp(t, aim) || !p.members[aim].Data.Standbys {
			continue
		}
		stay := p.bestHolder(t, load)
		if stay < 0 {
			continue
		}
		load[aim]--
		load[stay]++
		t.active, t.warmup = stay, aim
		waiting = append(waiting, t)
	}
	p.warming = len(waiting) > 0
	p.limit(waiting)
}

// limit cancels the new warm-ups that exceed Config.Warmups. Warm-ups in progress continue.
func (p *problem) limit(waiting []*task) {
	left := p.cfg.Warmups
	begun := func(t *task) bool {
		h, ok := t.copyAt(t.warmup)
		return ok && h.role == Standby
	}
	for _, t := range waiting {
		if begun(t) {
			left--
		}
	}
	for _, t := range waiting {
		switch {
		case begun(t):
		case left > 0:
			left--
		default:
			t.warmup = -1
		}
	}
}

// caughtUp reports whether member m lacks at most AcceptableLag records of a task's state. If the whole state is that
// small, even a member without a copy is caught up.
func (p *problem) caughtUp(t *task, m int) bool {
	h, ok := t.copyAt(m)
	return ok && h.lag <= p.cfg.AcceptableLag || t.sized && t.size <= p.cfg.AcceptableLag
}

// bestHolder returns the member that runs a task during its warm-up. That is the owner if the owner is caught up.
// Otherwise it is the member with the most complete copy, and ties go to the least loaded member. bestHolder returns -1
// if no member is caught up.
func (p *problem) bestHolder(t *task, load []int) int {
	if t.owner >= 0 && p.caughtUp(t, t.owner) {
		return t.owner
	}
	best, lag := -1, p.cfg.AcceptableLag+1
	for _, h := range t.copies {
		m := h.member
		if !p.subs[t.sub].can[m] || h.lag > lag || h.lag > p.cfg.AcceptableLag {
			continue
		}
		if best < 0 || h.lag < lag || load[m]*p.capacity(best) < load[best]*p.capacity(m) {
			best, lag = m, h.lag
		}
	}
	return best
}
