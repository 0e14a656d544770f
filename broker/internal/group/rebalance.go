// SPDX-License-Identifier: Apache-2.0

package group

import "time"

// rebalanceOrComplete begins a rebalance. If a rebalance is already in its join phase, it instead ends that phase,
// provided that all members have joined.
func (c *core) rebalanceOrComplete(g *group, reason string) {
	if g.state == statePreparing {
		c.maybeCompleteJoin(g)
		return
	}
	c.prepareRebalance(g, reason)
}

// prepareRebalance begins the join phase.
func (c *core) prepareRebalance(g *group, reason string) {
	if g.state == stateCompleting {
		// Members that wait for an assignment of this generation must rejoin. Unlike in Kafka, the previous assignment
		// is kept: members may still be consuming those partitions, and a conversion to a KIP-848 group must not give
		// them to other members.
		g.abandoned = true
		for _, m := range g.members {
			c.answerSync(g, m, errRebalanceInProgress)
		}
	}
	clear(g.pendingSync)
	c.timers.Cancel(timerKey{kind: timerSync, group: g.id})

	first := g.state == stateEmpty
	g.transition(c, statePreparing)
	c.note(note{text: "rebalance begins", group: g.id, reason: reason, generation: g.generation, members: len(g.members)})
	switch {
	case first:
		// Give the other members of a starting application time to join.
		g.joinedSince = false
		g.delay = c.cfg.InitialRebalanceDelay
		g.remainingWait = max(0, g.rebalanceTimeout()-g.delay)
		c.setJoinTimer(g, g.delay)
	case g.allJoined():
		c.completeJoin(g)
	default:
		c.setJoinTimer(g, g.rebalanceTimeout())
	}
}

func (c *core) setJoinTimer(g *group, d time.Duration) {
	c.timers.Set(timerKey{kind: timerJoin, group: g.id}, c.now.Add(d))
}

// maybeCompleteJoin ends the join phase if all members have joined. The first rebalance of a group always waits for its
// timer.
func (c *core) maybeCompleteJoin(g *group) {
	if g.state == statePreparing && g.previous != stateEmpty && g.allJoined() {
		c.completeJoin(g)
	}
}

// joinTimeout ends the join phase without the members that have not joined. The first rebalance is delayed for as long
// as members keep joining, up to the rebalance timeout.
func (c *core) joinTimeout(g *group) {
	if g.state != statePreparing {
		return
	}
	if g.previous == stateEmpty && g.joinedSince && g.remainingWait > 0 {
		g.joinedSince = false
		spent := g.delay
		g.delay = min(c.cfg.InitialRebalanceDelay, g.remainingWait)
		g.remainingWait = max(0, g.remainingWait-spent)
		c.setJoinTimer(g, g.delay)
		return
	}
	c.completeJoin(g)
}

// completeJoin ends the join phase and begins the next generation. Dynamic members that did not join are removed;
// static members stay until their session expires.
func (c *core) completeJoin(g *group) {
	c.timers.Cancel(timerKey{kind: timerJoin, group: g.id})
	for _, m := range append([]*member(nil), g.members...) {
		if m.join.token == 0 && m.instance == nil {
			c.drop(g, m.id)
			c.note(note{text: "member evicted", group: g.id, member: m.id, reason: "it did not rejoin"})
		}
	}
	if !g.electJoined() && len(g.members) > 0 {
		// Only static members remain and none has rejoined. Wait until they do or their sessions expire.
		c.setJoinTimer(g, max(g.rebalanceTimeout(), time.Second))
		return
	}
	g.generation++
	if len(g.members) == 0 {
		g.protocol = ""
		g.transition(c, stateEmpty)
		c.emitGroup(g)
		c.note(note{text: "group is empty", group: g.id, generation: g.generation})
		return
	}
	g.protocol = g.selectProtocol()
	g.transition(c, stateCompleting)
	for _, m := range g.members {
		c.answerJoin(g, m, joinReply(g, m, m.join.version))
		c.keepAlive(g, m)
		m.isNew = false
		g.pendingSync[m.id] = true
	}
	c.timers.Set(timerKey{kind: timerSync, group: g.id}, c.now.Add(g.rebalanceTimeout()))
	c.note(note{text: "generation begins", group: g.id, member: g.leader, generation: g.generation, members: len(g.members)})
}

// syncTimeout removes the members that joined this generation but did not ask for their assignment. This may include
// the leader.
func (c *core) syncTimeout(g *group) {
	if len(g.pendingSync) == 0 || g.state != stateCompleting && g.state != stateStable {
		return
	}
	for _, m := range append([]*member(nil), g.members...) {
		if g.pendingSync[m.id] {
			c.drop(g, m.id)
			c.note(note{text: "member evicted", group: g.id, member: m.id, reason: "it did not sync"})
		}
	}
	c.prepareRebalance(g, "members did not sync")
}

// keepAlive restarts the session timer of m.
func (c *core) keepAlive(g *group, m *member) {
	c.timers.Set(timerKey{timerSession, g.id, m.id}, c.now.Add(m.sessionTimeout))
}

// drop removes the member or pending member with the given id. Its waiting requests fail with UNKNOWN_MEMBER_ID, so a
// member that is still alive joins again.
func (c *core) drop(g *group, id string) {
	if m := g.byID[id]; m != nil {
		c.answerJoin(g, m, joinFailure(m.join.version, "", errUnknownMemberID))
		c.answerSync(g, m, errUnknownMemberID)
	}
	c.timers.Cancel(timerKey{timerSession, g.id, id})
	g.remove(id)
}

// sessionEnded evicts the member or pending member whose session has expired.
func (c *core) sessionEnded(g *group, id string) {
	m := g.byID[id]
	switch {
	case g.pendingJoin[id]:
		c.drop(g, id)
		c.maybeCompleteJoin(g)
		return
	case m == nil:
		return
	case !m.isNew && (m.join.token != 0 || m.sync.token != 0):
		return // the member is waiting for a response, which will restart its session
	}
	c.drop(g, id)
	c.note(note{text: "member evicted", group: g.id, member: id, reason: "its session ended"})
	c.membersLeft(g, "session of member "+id+" ended")
}

// membersLeft begins or continues a rebalance after members were removed.
func (c *core) membersLeft(g *group, reason string) {
	switch g.state {
	case stateStable, stateCompleting:
		c.prepareRebalance(g, reason)
	case statePreparing:
		c.maybeCompleteJoin(g)
	default: // empty or dead: no member is waiting
	}
}
