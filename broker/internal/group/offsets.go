// SPDX-License-Identifier: Apache-2.0

package group

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/machine"
)

type topicPartition struct {
	topic     string
	partition int32
}

// committed is a committed offset.
type committed struct {
	offset      int64
	leaderEpoch int32 // -1 if unknown
	metadata    string
	commitTime  int64  // ms since the Unix epoch
	expireTime  int64  // ms since the Unix epoch; -1 if the configured retention applies
	order       uint64 // counts the writes; the latest write wins, even if its transaction ends first
}

// A commitEvent is an OffsetCommit request, versions 2-10, whose topics the Coordinator has already resolved.
type commitEvent struct {
	token token
	req   *kmsg.OffsetCommitRequest
	names []string // the name of each of req.Topics
	codes []int16  // the error code of each of req.Topics

	exists func(topic string, partition int32) bool // nil means that all partitions exist

	// txn is the transaction that the offsets belong to, or nil.
	//
	// A transaction's first commit to this partition of __consumer_offsets must carry the producer's current ticket, a
	// number that changes whenever a transaction of the producer ends. If the ticket is missing or stale, the reply is
	// the current ticket, a uint64. The caller then verifies that the transaction is open, and retries with that
	// ticket.
	txn    *machine.Transaction
	ticket uint64
}

func (e commitEvent) apply(c *core) {
	g := c.groups[e.req.Group]
	if ticket := c.needsTicket(e); ticket != 0 {
		c.reply(nil, e.token, ticket)
		return
	}
	if code := e.check(c, g); code != errNone {
		c.reply(g, e.token, commitFailure(e.req, code))
		return
	}
	if g != nil && e.txn == nil && (g.state == stateStable || g.state == statePreparing) {
		if m := g.byID[e.req.MemberID]; m != nil {
			c.keepAlive(g, m)
		}
	}
	resp := kmsg.NewPtrOffsetCommitResponse()
	resp.Version = e.req.Version
	for i, t := range e.req.Topics {
		rt := kmsg.NewOffsetCommitResponseTopic()
		rt.Topic, rt.TopicID = t.Topic, t.TopicID
		for _, p := range t.Partitions {
			rp := kmsg.NewOffsetCommitResponseTopicPartition()
			rp.Partition = p.Partition
			rp.ErrorCode = e.codes[i]
			if rp.ErrorCode == errNone && e.exists != nil && !e.exists(e.names[i], p.Partition) {
				rp.ErrorCode = errUnknownTopicOrPartition
			}
			if p.Metadata != nil && len(*p.Metadata) > min(c.cfg.MaxMetadataBytes, maxString) {
				rp.ErrorCode = cmp.Or(rp.ErrorCode, errOffsetMetadataTooLarge)
			}
			if rp.ErrorCode == errNone {
				if g == nil {
					g = c.create(e.req.Group) // a simple group: it only has offsets
				}
				c.commit(g, &e, topicPartition{e.names[i], p.Partition}, p)
			}
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	c.reply(g, e.token, resp)
}

// needsTicket returns the ticket that e must carry, or 0 if e may proceed.
func (c *core) needsTicket(e commitEvent) uint64 {
	if e.txn == nil || c.transactions.open[e.txn.ProducerID] != nil {
		return 0
	}
	if ticket := c.transactions.ticket(e.txn.ProducerID); ticket != e.ticket {
		return ticket
	}
	return 0
}

// commit stores one offset, or holds it until its transaction ends.
func (c *core) commit(g *group, e *commitEvent, tp topicPartition, p kmsg.OffsetCommitRequestTopicPartition) {
	req := e.req
	o := committed{offset: p.Offset, leaderEpoch: p.LeaderEpoch, commitTime: c.nowMs(), expireTime: -1}
	if req.Version < 6 {
		o.leaderEpoch = -1
	}
	if p.Metadata != nil {
		o.metadata = *p.Metadata
	}
	if req.Version < 5 && req.RetentionTimeMillis >= 0 {
		o.expireTime = o.commitTime + min(req.RetentionTimeMillis, maxRetentionMs)
		o.leaderEpoch = -1 // the record version that has an expire time has no leader epoch
	}
	c.store(g, tp, o, e.txn)
	r := offsetRecord(g.id, tp, o)
	r.Transaction = e.txn
	c.emit(g, r)
}

// store keeps an offset in memory, and gives it the next position in the write order. If txn is not nil, the offset
// stays pending until the transaction ends.
func (c *core) store(g *group, tp topicPartition, o committed, txn *machine.Transaction) {
	c.orders++
	o.order = c.orders
	if txn != nil {
		c.transactions.hold(txn, groupPartition{g.id, tp}, o)
		return
	}
	g.offsets[tp] = o
}

// maxRetentionMs keeps sums of times and retentions far from overflow.
const maxRetentionMs = 1 << 60

// check returns the error code that rejects the whole commit, or errNone.
func (e commitEvent) check(c *core, g *group) int16 {
	req := e.req
	switch {
	case len(req.Group) > maxString:
		return errInvalidGroupID
	case g == nil && req.Generation < 0:
		return errNone
	case g == nil && req.Version >= 9, !g.takesOffsets():
		return errGroupIDNotFound
	case g == nil:
		return errIllegalGeneration
	case req.Generation < 0 && g.empty():
		return errNone // a consumer that assigns its partitions itself, or an admin client
	case e.txn != nil && req.Generation < 0 && req.MemberID == "" && req.InstanceID == nil:
		return errNone // old producers send no consumer metadata
	case g.modern != nil:
		return e.checkModern(g.modern, c)
	case g.kind != nil:
		return g.kind.(committer).checkCommit(e)
	case req.Generation < 0 && req.MemberID == "" && req.InstanceID == nil:
		return errUnknownMemberID
	}
	if code := g.validate(req.MemberID, req.InstanceID); code != errNone {
		return code
	}
	if req.Generation != g.generation {
		return errIllegalGeneration
	}
	if g.state == stateCompleting && e.txn == nil {
		// The member knows this generation but not yet its assignment.
		return errRebalanceInProgress
	}
	return errNone
}

// checkModern validates a commit by a member of a consumer group. Since Kafka 4.3 (KIP-1251), an older member epoch is
// accepted if each partition was already assigned to the member in that epoch and has not been revoked since. So an
// offset commit succeeds even if the member's epoch is bumped at the same time.
func (e commitEvent) checkModern(mod *modern, c *core) int16 {
	m := mod.members[e.req.MemberID]
	if m == nil {
		return errUnknownMemberID
	}
	if m.classic == nil && e.req.Version < 9 && e.txn == nil {
		return errUnsupportedVersion
	}
	stale := errStaleMemberEpoch
	if m.classic != nil {
		stale = errIllegalGeneration
	}
	epoch := e.req.Generation
	if epoch > m.epoch {
		return stale
	}
	for i := 0; i < len(e.req.Topics) && epoch < m.epoch; i++ {
		var id [16]byte
		if t := c.topics.byName[e.names[i]]; t != nil {
			id = t.ID
		}
		for _, p := range e.req.Topics[i].Partitions {
			at, ok := m.assigned[id][p.Partition]
			if !ok {
				at, ok = m.revoking[id][p.Partition]
			}
			if !ok || epoch < at {
				return stale
			}
		}
	}
	return errNone
}

// commitFailure returns a response to req with code for each partition.
func commitFailure(req *kmsg.OffsetCommitRequest, code int16) *kmsg.OffsetCommitResponse {
	resp := kmsg.NewPtrOffsetCommitResponse()
	resp.Version = req.Version
	for _, t := range req.Topics {
		rt := kmsg.NewOffsetCommitResponseTopic()
		rt.Topic, rt.TopicID = t.Topic, t.TopicID
		for _, p := range t.Partitions {
			rp := kmsg.NewOffsetCommitResponseTopicPartition()
			rp.Partition, rp.ErrorCode = p.Partition, code
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp
}

// A fetchEvent asks for the offsets of one group. Its reply is a []fetched or an error code, which the Coordinator
// converts to the response for the request's version.
type fetchEvent struct {
	token  token
	group  string
	member *string          // the consumer group member that asks (since v9)
	epoch  int32            // that member's epoch; -1 with a nil member skips the check
	all    bool             // fetch every offset of the group
	stable bool             // reject offsets that an open transaction may change
	of     []topicPartition // the partitions to fetch, in order, unless all offsets are fetched
}

// fetched is the result for one partition. found is false if it has no committed offset.
type fetched struct {
	topicPartition
	committed
	found    bool
	unstable bool // a transaction may change it
}

// code returns the protocol error code for f.
func (f *fetched) code() int16 {
	if f.unstable {
		return errUnstableOffsetCommit
	}
	return errNone
}

func (e fetchEvent) apply(c *core) {
	g := c.groups[e.group]
	if code := e.check(g); code != errNone {
		c.reply(g, e.token, code)
		return
	}
	of := e.of
	var offsets map[topicPartition]committed
	if g != nil {
		offsets = g.offsets
		if e.all {
			of = g.partitions()
		}
	}
	out := make([]fetched, 0, len(of))
	for _, tp := range of {
		o, ok := offsets[tp]
		if !ok {
			o = committed{offset: -1, leaderEpoch: -1}
		}
		if e.stable && c.transactions.waiting[groupPartition{e.group, tp}] > 0 {
			out = append(out, fetched{topicPartition: tp, committed: committed{offset: -1, leaderEpoch: -1}, unstable: true})
			continue
		}
		out = append(out, fetched{topicPartition: tp, committed: o, found: ok})
	}
	c.reply(g, e.token, out)
}

// check returns an error code if the sender may not fetch the offsets of g, which may be nil.
func (e fetchEvent) check(g *group) int16 {
	switch {
	case !g.takesOffsets():
		return errGroupIDNotFound
	case g == nil || g.classic() || e.member == nil && e.epoch < 0:
		return errNone
	case g.kind != nil:
		return g.kind.(committer).checkFetch(e)
	}
	var m *consumer
	if e.member != nil {
		m = g.modern.members[*e.member]
	}
	switch {
	case m == nil:
		return errUnknownMemberID
	case m.epoch == e.epoch:
		return errNone
	case m.classic != nil:
		return errIllegalGeneration
	}
	return errStaleMemberEpoch
}

// partitions returns the partitions with an offset, in order.
func (g *group) partitions() []topicPartition {
	return slices.SortedFunc(maps.Keys(g.offsets), func(a, b topicPartition) int {
		return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.partition, b.partition))
	})
}

// partitionsOf returns the partitions of a topic that have an offset, in order.
func (g *group) partitionsOf(topic string) (partitions []int32) {
	for tp := range g.offsets {
		if tp.topic == topic {
			partitions = append(partitions, tp.partition)
		}
	}
	slices.Sort(partitions)
	return partitions
}

// A topicDeletedEvent drops the offsets of a topic in all groups. It has no reply.
type topicDeletedEvent struct{ topic string }

func (e topicDeletedEvent) apply(c *core) {
	for _, at := range c.transactions.pendingWhere(func(at groupPartition) bool { return at.topic == e.topic }) {
		c.dropWaiting(at)
	}
	for _, id := range c.groupIDs() {
		g := c.groups[id]
		for _, partition := range g.partitionsOf(e.topic) {
			c.dropOffset(g, topicPartition{e.topic, partition})
		}
		c.dropIfGone(g)
	}
}

// dropOffset removes a committed offset, and any pending offsets for the same partition in open transactions.
func (c *core) dropOffset(g *group, tp topicPartition) {
	delete(g.offsets, tp)
	c.transactions.drop(groupPartition{g.id, tp})
	c.emit(g, offsetTombstone(g.id, tp))
}

// dropWaiting removes both the pending transactional offsets and the committed offset of a partition.
func (c *core) dropWaiting(at groupPartition) {
	if g := c.groups[at.group]; g != nil {
		c.dropOffset(g, at.topicPartition)
		return
	}
	c.transactions.drop(at)
	c.seq++
	c.fx.records = append(c.fx.records, offsetTombstone(at.group, at.topicPartition))
}

// dropIfGone removes g from memory if it has no records left in the log.
func (c *core) dropIfGone(g *group) {
	if !g.persisted && g.classic() && len(g.offsets) == 0 && !c.transactions.holds(g.id) {
		c.forget(g)
	}
}

// deleteGroup removes g, which has no members and no offsets, and emits its tombstones.
func (c *core) deleteGroup(g *group) {
	c.dropMetadata(g)
	c.forget(g)
}

// expireOffsets drops expired offsets (KIP-211) and the empty groups that have no offsets left.
func (c *core) expireOffsets() {
	for _, id := range c.groupIDs() {
		g := c.groups[id]
		topics, known := g.subscription()
		for _, tp := range g.partitions() {
			if c.transactions.waiting[groupPartition{id, tp}] == 0 && c.expired(g, g.offsets[tp], known && !topics[tp.topic]) {
				c.dropOffset(g, tp)
			}
		}
		if g.empty() && g.takesOffsets() && len(g.offsets) == 0 && len(g.pendingJoin) == 0 && !c.transactions.holds(id) {
			c.deleteGroup(g)
		}
	}
}

// expired reports whether the offset o has expired. In a classic group whose members have all left, retention counts
// from when the last one left. In a group that never had members, it counts from the commit. In any other group, only
// the offsets of unsubscribed topics expire, also counting from the commit. Nothing expires while a classic group
// rebalances.
func (c *core) expired(g *group, o committed, unsubscribed bool) bool {
	var from int64
	switch {
	case !g.classic() && unsubscribed:
		from = o.commitTime
	case !g.classic():
		return false
	case g.state == stateEmpty && g.protocolType == "":
		from = o.commitTime
	case g.state == stateEmpty:
		from = g.since
		if from < 0 {
			from = o.commitTime
		}
	case g.state == stateStable && unsubscribed:
		from = o.commitTime
	default:
		return false
	}
	if o.expireTime >= 0 {
		return c.nowMs() >= o.expireTime
	}
	return c.nowMs()-from >= c.cfg.OffsetRetention.Milliseconds()
}
