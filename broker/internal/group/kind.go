// SPDX-License-Identifier: Apache-2.0

package group

// A kind is the state of a streams group or a share group, as opposed to a classic or a consumer group. The coordinator
// uses these methods to list, delete and load the group and to manage its offsets. Requests of other group protocols
// are rejected.
//
// Each kind defines its own events and adds the key versions of its records to [core.replay]. An event that reads
// c.topics must be listed in [core.needsTopics].
type kind interface {
	// typeName returns the name that ListGroups reports as both the group's type and its protocol type.
	typeName() string
	stateName() string
	empty() bool

	// loaded starts the timers of the members after the log has been replayed.
	loaded(c *core, g *group)
	// timeout is called when a timer of g is due.
	timeout(c *core, g *group, key timerKey)
	// drop emits the tombstones of all records of g, which is empty, and cancels its timers.
	drop(c *core, g *group)
}

// A committer is a kind whose members commit offsets. An empty group of such a kind is deleted when its last offset
// expires, and becomes a classic group if a classic member joins it. If a kind is not a committer, its groups stay
// until a client deletes them, and offset requests for them fail with GROUP_ID_NOT_FOUND.
type committer interface {
	// subscription returns the topics whose offsets neither expire nor may be deleted.
	subscription() map[string]bool
	// checkCommit and checkFetch return an error code.
	checkCommit(e commitEvent) int16
	checkFetch(e fetchEvent) int16
}

// kindOf returns the state of g if it is of the kind K. g may be nil.
func kindOf[K any](g *group) (k K, ok bool) {
	if g != nil {
		k, ok = g.kind.(K)
	}
	return k, ok
}

// classic reports whether g is a classic group, or only has offsets.
func (g *group) classic() bool { return g.modern == nil && g.kind == nil }

// takesOffsets reports whether offsets can be committed for g, which may be nil.
func (g *group) takesOffsets() bool {
	_, ok := kindOf[committer](g)
	return ok || g == nil || g.kind == nil
}

// adopt turns the group with the given id, which must be missing or empty, into a group of kind k. The group keeps its
// offsets. The caller must emit the first record of k while it handles the same event.
func (c *core) adopt(id string, k kind) *group {
	if g := c.groups[id]; g != nil {
		c.dropMetadata(g)
		c.stopTimers(g)
	}
	return c.setKind(id, k)
}

// setKind is like adopt, but emits no records. A replay of the log needs it, because compaction may have removed the
// tombstones of the group's former type.
func (c *core) setKind(id string, k kind) *group {
	g := c.groups[id]
	if g == nil {
		g = c.create(id)
	}
	g.reset()
	g.kind = k
	return g
}

// dropMetadata removes everything but the offsets from the empty group g, and emits the tombstones.
func (c *core) dropMetadata(g *group) {
	if g.modern != nil {
		c.dropModern(g)
	}
	if g.kind != nil {
		g.kind.drop(c, g)
		g.kind = nil
	}
	if g.persisted {
		c.emit(g, groupTombstone(g.id))
		g.persisted = false
	}
}
