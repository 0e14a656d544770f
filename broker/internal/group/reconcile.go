// SPDX-License-Identifier: Apache-2.0

package group

import "slices"

// reconcile moves a member of a consumer group as far towards its target assignment as is possible now. It is given the
// partitions that the member reports as owned, or nil if the member sent no list. A subscription change takes effect at
// once, even while the member is still revoking partitions.
//
// A member gets a partition only when no other member owns it or has yet to revoke it. A partition that is taken away
// stays in the member's revoking set until the member confirms the revocation. Until then the member keeps its epoch.
func (c *core) reconcile(g *group, id string, has *partitions, changed bool) *consumer {
	m := g.modern.members[id]
	if m.reconciled(g.modern.assignmentEpoch) {
		return m
	}
	var next consumerState
	switch {
	case m.state == memberUnrevoked && m.holds(m.revoking, has):
		if !changed {
			return m
		}
		next = c.unsubscribed(g, m)
	default:
		next = c.nextState(g, m, has)
	}
	if next.equalState(&m.consumerState) {
		return m
	}
	next.previousEpoch = m.epoch
	m = c.setState(g, id, next)
	c.timeRevocation(g, m)
	return m
}

// timeRevocation limits how long m may take to revoke its partitions. A classic-protocol member gets no such timer,
// because it already has a deadline for rejoining.
func (c *core) timeRevocation(g *group, m *consumer) {
	key := timerKey{timerRevoke, g.id, m.id}
	if m.state == memberUnrevoked && m.classic == nil {
		c.timers.Set(key, c.now.Add(m.rebalanceTimeout))
		return
	}
	c.timers.Cancel(key)
}

// holds reports whether a member may still own a partition in o, given the partitions that it reports as owned. If the
// member sent no list (nil), the result is true.
func (m *consumer) holds(o owned, has *partitions) bool {
	if has == nil {
		return true
	}
	for id, of := range *has {
		for _, p := range of {
			if o.has(id, p) {
				return true
			}
		}
	}
	return false
}

// subscribedIDs returns the ids of the topics that m subscribes to.
func (c *core) subscribedIDs(g *group, m *consumer) map[[16]byte]bool {
	ids := make(map[[16]byte]bool)
	for name := range g.modern.topicsOf(m) {
		if t := c.topics.byName[name]; t != nil {
			ids[t.ID] = true
		}
	}
	return ids
}

// unsubscribed returns a new state for m, in which m must revoke the partitions of the topics that it has unsubscribed
// from.
func (c *core) unsubscribed(g *group, m *consumer) consumerState {
	next := m.consumerState
	topics := c.subscribedIDs(g, m)
	next.assigned, next.revoking = make(owned), make(owned)
	m.revoking.each(next.revoking.put)
	m.assigned.each(func(id [16]byte, p, epoch int32) {
		if topics[id] {
			next.assigned.put(id, p, epoch)
		} else {
			next.revoking.put(id, p, epoch)
		}
	})
	return next
}

// nextState computes the next state of m from its assignment and its target.
func (c *core) nextState(g *group, m *consumer, has *partitions) consumerState {
	mod := g.modern
	topics := c.subscribedIDs(g, m)
	target := make(owned)
	for id, of := range mod.targets[m.id] {
		for _, p := range of {
			if topics[id] {
				target.put(id, p, mod.assignmentEpoch)
			}
		}
	}
	next := consumerState{epoch: m.epoch, previousEpoch: m.previousEpoch, assigned: make(owned), revoking: make(owned)}
	m.assigned.each(func(id [16]byte, p, epoch int32) {
		if target.has(id, p) {
			next.assigned.put(id, p, epoch)
		} else {
			next.revoking.put(id, p, epoch)
		}
	})
	if len(next.revoking) > 0 && m.holds(next.revoking, has) {
		next.state = memberUnrevoked
		return next
	}
	next.revoking = make(owned)
	next.epoch, next.state = mod.assignmentEpoch, memberStable
	target.each(func(id [16]byte, p, epoch int32) {
		if next.assigned.has(id, p) {
			return
		}
		if owner, ok := mod.owners[partitionID{id, p}]; ok && owner != m.id {
			next.state = memberUnreleased
			return
		}
		next.assigned.put(id, p, epoch)
	})
	return next
}

// awaitsRelease reports whether another member still owns a partition in the target of m.
func (mod *modern) awaitsRelease(m *consumer) bool {
	for id, of := range mod.targets[m.id] {
		for _, p := range of {
			if owner, ok := mod.owners[partitionID{id, p}]; ok && owner != m.id {
				return true
			}
		}
	}
	return false
}

// refresh brings the targets up to date. It resolves the regular expressions, increments the epoch if subscriptions or
// subscribed topics have changed, and runs the assignor.
func (c *core) refresh(g *group, changed bool) {
	mod := g.modern
	if changed || mod.seen != c.topics {
		if c.resolve(g) {
			changed = true
		}
		mod.seen = c.topics
		if hash := mod.metadataHash(c.topics); changed || mod.epoch == 0 || hash != mod.hash {
			if mod.epoch == 0 && hash != 0 {
				mod.epoch = 1 // as in Kafka, the first members and their topics count as two changes
			}
			c.setEpoch(g)
		}
	}
	if mod.epoch > mod.assignmentEpoch {
		c.computeTargets(g)
	}
}

// resolve updates the topics of all regular expressions and reports whether any changed. Kafka does this in the
// background. Here it is synchronous, because there are few topics and matching takes linear time.
func (c *core) resolve(g *group) (changed bool) {
	mod := g.modern
	c.dropRegexes(g)
	for _, id := range mod.ids() {
		expr := mod.members[id].regex
		old, known := mod.regexes[expr]
		if expr == "" || known && mod.seen == c.topics || c.cfg.HidesTopics && mod.topicFilters[expr] == nil {
			continue
		}
		re, err := compileSubscription(expr)
		if err != nil {
			continue // an invalid expression from the log matches nothing
		}
		topics := c.fitting(c.topics.matching(re, mod.topicFilters[expr]))
		if known && slices.Equal(old, topics) {
			continue
		}
		c.setRegex(g, expr, topics)
		changed = true
	}
	return changed
}

// fitting returns as many of topics as fit into a record.
func (c *core) fitting(topics []string) []string {
	size := maxString + 1024 // the key plus overhead
	for i, t := range topics {
		if size += len(t) + 3; size > c.cfg.MaxRecordBytes {
			c.note(note{text: "regular expression matches more topics than a record holds", members: i})
			return topics[:i]
		}
	}
	return topics
}

// computeTargets runs the assignor and stores the new targets.
func (c *core) computeTargets(g *group) {
	mod := g.modern
	var subscribers []subscriber
	wanted := make(map[[16]byte]int32)
	for _, id := range mod.ids() {
		m := mod.members[id]
		s := subscriber{id: id, target: mod.targets[id]}
		if m.instance != nil {
			s.instance = *m.instance
		}
		for name := range mod.topicsOf(m) {
			if t := c.topics.byName[name]; t != nil {
				s.topics = append(s.topics, t.ID)
				wanted[t.ID] = t.Partitions
			}
		}
		slices.SortFunc(s.topics, compareIDs)
		subscribers = append(subscribers, s)
	}
	topics := make([]topicSize, 0, len(wanted))
	for _, id := range sortedIDs(wanted) {
		topics = append(topics, topicSize{id, wanted[id]})
	}
	targets := assign(mod.assignorName(), subscribers, topics)
	for _, s := range subscribers {
		if old, ok := mod.targets[s.id]; !ok || !old.equal(targets[s.id]) {
			c.setTarget(g, s.id, targets[s.id])
		}
	}
	c.setAssigned(g)
}
