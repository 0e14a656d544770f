// SPDX-License-Identifier: Apache-2.0

package group

import (
	"maps"

	"github.com/millrace/millrace/broker/internal/group/tasks"
)

// reconcile moves m one step towards its target assignment, through the states of [memberState]. It is given the tasks
// that m reports as running, or nil if m sent no list. A member first revokes tasks. It gets new tasks and the new
// epoch after it has confirmed the revocation.
func (s *streamsGroup) reconcile(c *core, g *group, m *streamsMember, owned tasks.Set) {
	if m.state == memberStable && m.epoch == s.assignmentEpoch || !m.released(owned) {
		return
	}
	next := m.withRevocations(s.targets[m.id])
	if next.released(owned) {
		s.grant(m, &next)
	}
	if next.state != m.state || next.epoch != m.epoch || !maps.Equal(next.assigned, m.assigned) {
		s.setState(c, g, m, next)
	}
}

// released reports whether a member has given up all tasks in st.revoking, given the tasks that it reports as running.
func (st *streamsState) released(owned tasks.Set) bool {
	for id := range st.revoking {
		if owned == nil || owned[id] == tasks.Active || owned[id] != tasks.None && st.assigned[id] == tasks.None {
			return false
		}
	}
	return true
}

// withRevocations returns a copy of st that revokes the tasks that the target assignment takes away. A task that only
// changes its role (active, standby or warm-up) stays assigned throughout, because a member that closes a task loses
// the task's in-memory stores.
func (st *streamsState) withRevocations(target tasks.Set) streamsState {
	next := streamsState{
		state: memberUnrevoked, epoch: st.epoch, previousEpoch: st.previousEpoch,
		assigned: make(tasks.Set), revoking: make(tasks.Set), since: make(map[tasks.ID]int32),
	}
	for id, role := range st.assigned {
		if role == tasks.Active {
			next.since[id] = st.since[id]
		}
		switch want := target[id]; {
		case want == tasks.None:
			next.revoking[id] = role
		case want == tasks.Active:
			next.assigned[id] = role // [streamsGroup.grant] promotes a standby or warm-up task later
		case role == tasks.Active:
			next.assigned[id], next.revoking[id] = want, role
		default:
			next.assigned[id] = want
		}
	}
	return next
}

// grant updates the upcoming state of m. It advances the state to the epoch of the target assignment, and adds those of
// the target's tasks that are free (see isFree).
func (s *streamsGroup) grant(m *streamsMember, next *streamsState) {
	for id := range next.revoking {
		delete(next.since, id)
	}
	next.state, next.revoking = memberStable, nil
	if next.epoch != s.assignmentEpoch {
		next.previousEpoch, next.epoch = next.epoch, s.assignmentEpoch
	}
	for id, role := range s.targets[m.id] {
		switch {
		case next.assigned[id] == role:
		case !s.isFree(id, role, m):
			next.state = memberUnreleased
		case role == tasks.Active:
			next.assigned[id], next.since[id] = role, next.epoch
		default:
			next.assigned[id] = role
		}
	}
}

// isFree reports whether m can take a task in a role. A task is active on only one member at a time. Within a process,
// only one thread can have the task in any role, because that thread locks the task's directory.
func (s *streamsGroup) isFree(id tasks.ID, role tasks.Role, m *streamsMember) bool {
	for _, h := range s.holders[id] {
		_, active := h.since[id]
		if h != m && (h.process == m.process || active && role == tasks.Active) {
			return false
		}
	}
	return true
}

// setState updates the state of m and emits its record.
func (s *streamsGroup) setState(c *core, g *group, m *streamsMember, state streamsState) {
	s.putState(m, state)
	c.emit(g, streamsCurrentRecord(g.id, m))
	m.timeRevocation(c, g)
}

// timeRevocation starts a timer, so that m must revoke its tasks within its rebalance timeout.
func (m *streamsMember) timeRevocation(c *core, g *group) {
	if key := (timerKey{timerRevoke, g.id, m.id}); len(m.revoking) > 0 {
		c.timers.Set(key, c.now.Add(m.rebalanceTimeout))
	} else {
		c.timers.Cancel(key)
	}
}

// covers reports whether st allows a member to run all the given tasks. If so, a member that runs these tasks may
// continue even though it has missed a response.
func (st *streamsState) covers(owned tasks.Set) bool {
	for id, role := range owned {
		if _, active := st.since[id]; !st.holds(id) || role == tasks.Active && !active {
			return false
		}
	}
	return owned != nil
}

func (st *streamsState) holds(id tasks.ID) bool {
	return st.assigned[id] != tasks.None || st.revoking[id] != tasks.None
}

// parked returns the state of a static member that has stopped. It keeps its assigned tasks.
func (st *streamsState) parked() streamsState {
	next := st.withRevocations(st.assigned)
	next.state, next.epoch, next.previousEpoch = memberStable, epochLeaveStatic, 0
	return next
}
