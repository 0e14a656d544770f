// SPDX-License-Identifier: Apache-2.0

package group

import (
	"maps"
	"slices"
)

// This file has the setters of KIP-848 consumer groups. Each setter changes the state and emits the matching record for
// __consumer_offsets, so replaying the log reaches the same state. "Targets" are the members' target assignments.

// setEpoch increments the epoch of g, which makes the targets out of date.
func (c *core) setEpoch(g *group) {
	mod := g.modern
	mod.epoch++
	mod.hash = mod.metadataHash(c.topics)
	c.emit(g, epochRecord(g.id, mod))
	c.note(note{text: "consumer group has changed", group: g.id, generation: mod.epoch, members: len(mod.members)})
}

// setMeta adds a member or updates its metadata.
func (c *core) setMeta(g *group, meta consumerMeta) *consumer {
	m := &consumer{consumerMeta: meta}
	if old := g.modern.members[meta.id]; old != nil {
		m.consumerState = old.consumerState
	}
	g.modern.put(m)
	c.emit(g, memberRecord(g.id, &meta))
	return m
}

// setState updates the reconciliation state of a member.
func (c *core) setState(g *group, id string, s consumerState) *consumer {
	m := &consumer{g.modern.members[id].consumerMeta, s}
	g.modern.put(m)
	c.emit(g, currentRecord(g.id, m.id, &s))
	return m
}

// setTarget updates the target assignment of a member.
func (c *core) setTarget(g *group, id string, target partitions) {
	g.modern.targets[id] = target
	c.emit(g, targetRecord(g.id, id, target))
}

// setAssigned marks the targets as up to date for the current epoch of g.
func (c *core) setAssigned(g *group) {
	g.modern.assignmentEpoch = g.modern.epoch
	g.modern.assignmentTime = c.nowMs()
	c.emit(g, targetEpochRecord(g.id, g.modern))
}

// setRegex changes the topics of a regular expression.
func (c *core) setRegex(g *group, expr string, topics []string) {
	g.modern.regexes[expr] = topics
	c.emit(g, regexRecord(g.id, expr, topics, c.nowMs()))
}

// dropRegexes removes the regular expressions that no member uses.
func (c *core) dropRegexes(g *group) {
	for _, expr := range slices.Sorted(maps.Keys(g.modern.regexes)) {
		if !g.modern.regexInUse(expr) {
			delete(g.modern.regexes, expr)
			delete(g.modern.topicFilters, expr)
			c.emit(g, tombstone(keyRegex, g.id, expr))
		}
	}
}

// dropConsumer removes a member and its timers.
func (c *core) dropConsumer(g *group, id string) {
	c.cancelTimers(g, id)
	g.modern.remove(id)
	c.emit(g, tombstone(keyCurrent, g.id, id))
	c.emit(g, tombstone(keyTarget, g.id, id))
	c.emit(g, tombstone(keyMember, g.id, id))
}

// dropModern removes the consumer group state from g, which leaves only its offsets.
func (c *core) dropModern(g *group) {
	for _, id := range g.modern.ids() {
		c.dropConsumer(g, id)
	}
	c.dropRegexes(g)
	// An inconsistent log may have left targets that have no member.
	for _, id := range slices.Sorted(maps.Keys(g.modern.targets)) {
		c.emit(g, tombstone(keyTarget, g.id, id))
	}
	c.emit(g, groupKeyTombstone(keyTargetEpoch, g.id))
	if g.modern.oldMeta {
		c.emit(g, groupKeyTombstone(keyPartitionMeta, g.id))
	}
	c.emit(g, groupKeyTombstone(keyEpoch, g.id))
	g.modern = nil
}

// put adds m, or replaces the member with the same id.
func (mod *modern) put(m *consumer) {
	if old := mod.members[m.id]; old != nil {
		mod.unlink(old)
	}
	mod.members[m.id] = m
	if m.instance != nil {
		mod.statics[*m.instance] = m.id
	}
	for _, o := range []owned{m.assigned, m.revoking} {
		for topic, of := range o {
			for p := range of {
				mod.owners[partitionID{topic, p}] = m.id
			}
		}
	}
}

// remove removes a member with its target.
func (mod *modern) remove(id string) {
	if m := mod.members[id]; m != nil {
		mod.unlink(m)
	}
	delete(mod.members, id)
	delete(mod.targets, id)
}

// unlink takes m out of the indexes.
func (mod *modern) unlink(m *consumer) {
	if m.instance != nil && mod.statics[*m.instance] == m.id {
		delete(mod.statics, *m.instance)
	}
	for _, o := range []owned{m.assigned, m.revoking} {
		for topic, of := range o {
			for p := range of {
				if at := (partitionID{topic, p}); mod.owners[at] == m.id {
					delete(mod.owners, at)
				}
			}
		}
	}
}
