// SPDX-License-Identifier: Apache-2.0

package group

import (
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/broker/internal/machine"
)

const (
	// newMemberJoinTimeout is how long a new member may wait in JoinGroup. It has no session yet, and a disconnect goes
	// unnoticed while its request is parked, so this timeout removes dead members.
	newMemberJoinTimeout = 5 * time.Minute

	// expiryInterval is the time between sweeps for expired offsets:
	// offsets.retention.check.interval.ms.
	expiryInterval = 10 * time.Minute
)

// A token identifies a request that waits for its reply.
type token = machine.Token

// A core is the state machine for the groups of one partition of __consumer_offsets. It belongs to one goroutine, which
// calls [core.replay] for each record of the log, then [core.loaded] once, then [core.step] for each event. The core
// does no I/O: it emits records and replies, and its driver appends and sends them. Emitted records are numbered
// consecutively.
type core struct {
	cfg    Config
	groups map[string]*group
	topics *Topics // the latest snapshot of all topics; never nil
	timers machine.Timers[timerKey]
	now    time.Time // never goes back
	seq    uint64    // records emitted so far
	orders uint64    // counts the offset commits, to order them

	transactions transactions

	fx  effects              // effects of the current step
	txn *machine.Transaction // transaction of the entry being replayed, or nil
}

// newCore returns a core without groups, ready for replay.
func newCore(cfg Config) *core {
	return &core{cfg: cfg.withDefaults(), topics: noTopics, groups: make(map[string]*group)}
}

// An event is something that happened to the groups of a partition.
type event interface{ apply(c *core) }

// effects is the output of a step, which the driver carries out.
type effects struct {
	records  []Record  // records to append, in order; the last one has the number seq
	replies  []reply   // in the order in which they were given
	notes    []note    // lines for the broker's log
	seq      uint64    // number of the last record emitted so far, by any step
	deadline time.Time // when to call step again even without an event; zero means never
}

// A reply is a response that is held back until the record with the number reply.after is committed.
type reply struct {
	token token
	body  any
	after uint64
	group *group // body depends on this group's records; nil means all groups
}

// A note is a line for the log of the broker.
type note struct {
	text       string
	group      string
	member     string
	reason     string
	generation int32
	members    int
}

// step fires the timers that are due, applies ev, which may be nil, and
// returns the effects of both.
func (c *core) step(now time.Time, ev event) effects {
	c.begin(now)
	for key := range c.timers.Due(c.now) {
		c.fire(key)
	}
	if ev != nil {
		ev.apply(c)
	}
	return c.end()
}

// loaded ends the replay of the log, and starts a new session for every restored member.
func (c *core) loaded(now time.Time) effects {
	c.begin(now)
	c.timers.Set(timerKey{kind: timerExpiry}, c.now.Add(expiryInterval))
	for _, id := range c.groupIDs() {
		g := c.groups[id]
		for _, m := range g.members {
			c.keepAlive(g, m)
		}
		if g.modern != nil {
			c.loadedModern(g)
		}
		if g.kind != nil {
			g.kind.loaded(c, g)
		}
		switch {
		case len(g.members) > c.cfg.GroupMaxSize:
			c.prepareRebalance(g, "restored with more members than the limit")
		case g.leaderless:
			c.prepareRebalance(g, "restored without a leader")
		}
	}
	return c.end()
}

func (c *core) begin(now time.Time) {
	if now.After(c.now) {
		c.now = now
	}
	c.fx = effects{}
}

func (c *core) end() effects {
	for i := range c.fx.replies {
		r := &c.fx.replies[i]
		r.after = c.seq
		if r.group != nil {
			r.after = r.group.lastSeq
		}
	}
	c.fx.seq = c.seq
	c.fx.deadline = c.timers.Next()
	return c.fx
}

func (c *core) fire(key timerKey) {
	if key.kind == timerExpiry {
		c.timers.Set(key, c.now.Add(expiryInterval))
		c.expireOffsets()
		return
	}
	g := c.groups[key.group]
	if g == nil {
		return
	}
	if g.modern != nil {
		c.consumerTimeout(g, key)
		return
	}
	if g.kind != nil {
		g.kind.timeout(c, g, key)
		return
	}
	switch key.kind {
	case timerSession:
		c.sessionEnded(g, key.member)
	case timerJoin:
		c.joinTimeout(g)
	case timerSync:
		c.syncTimeout(g)
	default: // consumer group timers and the expiry timer are handled above
	}
}

// emit queues a record for the log. Replies about g will wait until the record is committed.
func (c *core) emit(g *group, r Record) {
	c.seq++
	g.lastSeq = c.seq
	c.fx.records = append(c.fx.records, r)
}

// reply queues a reply to t. The reply is sent once all records that were emitted for g, including those of this step,
// are committed. If g is nil, the reply waits for the records of all groups.
func (c *core) reply(g *group, t token, body any) {
	c.fx.replies = append(c.fx.replies, reply{token: t, body: body, group: g})
}

func (c *core) note(n note) { c.fx.notes = append(c.fx.notes, n) }

// nowMs returns the time of the step in ms since the Unix epoch.
func (c *core) nowMs() int64 { return c.now.UnixMilli() }

// groupIDs returns the ids of all groups in order.
func (c *core) groupIDs() []string { return slices.Sorted(maps.Keys(c.groups)) }

// create adds an empty group that is not in the log yet. Replies about it wait for all records so far, because these
// may include the tombstone of an earlier group with the same id.
func (c *core) create(id string) *group {
	g := newGroup(id)
	g.since = -1
	g.lastSeq = c.seq
	c.groups[id] = g
	return g
}

// consumerTimeout removes a consumer group member whose session expired, or that did not revoke, rejoin or sync in
// time.
func (c *core) consumerTimeout(g *group, key timerKey) {
	reason, ok := map[timerKind]string{
		timerSession: "its session ended",
		timerRevoke:  "it did not revoke its partitions in time",
		timerRejoin:  "it did not rejoin",
		timerResync:  "it did not sync",
	}[key.kind]
	if ok && g.modern.members[key.member] != nil {
		c.note(note{text: "member evicted", group: g.id, member: key.member, reason: reason})
		c.fence(g, reason, key.member)
	}
}

// loadedModern gives the members of a consumer group fresh sessions.
func (c *core) loadedModern(g *group) {
	for _, id := range g.modern.ids() {
		m := g.modern.members[id]
		c.renewSession(g, m)
		c.timeRevocation(g, m)
	}
}

// forget drops g and its timers.
func (c *core) forget(g *group) {
	c.stopTimers(g)
	delete(c.groups, g.id)
}

// stopTimers cancels all timers of g.
func (c *core) stopTimers(g *group) {
	if g.modern != nil {
		for _, id := range g.modern.ids() {
			c.cancelTimers(g, id)
		}
	}
	for _, m := range g.members {
		c.timers.Cancel(timerKey{timerSession, g.id, m.id})
	}
	for id := range g.pendingJoin {
		c.timers.Cancel(timerKey{timerSession, g.id, id})
	}
	c.timers.Cancel(timerKey{kind: timerJoin, group: g.id})
	c.timers.Cancel(timerKey{kind: timerSync, group: g.id})
}
