// SPDX-License-Identifier: Apache-2.0

// Package fetchstate decides what a group member fetches, and from which broker. It is a state machine that starts no
// goroutine, reads no clock and does no I/O. The fetcher of package kafkaio reports events to a [Set], and carries out
// the Set's [Effects] and the requests from [Set.Next].
//
//	Assign, Begin, Resume -> (Next -> a request to a broker -> Done -> Take) repeatedly -> Drop
package fetchstate

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/kafkaio/batch"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
	"github.com/millrace/millrace/internal/plan"
)

// A cursor is the fetch state of one partition.
//
//	assigned -> begun -> epoch checked, if one is known -> fetched, repeatedly
//	              ^                                           |
//	              \------------- offset out of range <--------/
//
// Each state after "assigned" needs to know the partition's leader. A paused partition is not fetched.
type cursor struct {
	part   assign.Partition
	term   uint64 // changes whenever responses in flight must be ignored
	paused bool
	failed bool // stopped by an error
	begun  bool // offset is set
	moved  bool // something was fetched since it was assigned

	offset     int64 // to be fetched next
	end        int64 // the last stable offset at the last fetch that returned records
	epoch      int32 // leader epoch of the record before offset, -1 if unknown
	checkEpoch bool  // first ask the leader whether its log has that record (KIP-320)

	id           [16]byte // the topic id, from the metadata
	pinned       bool     // a fetch has used id, so a different id means that the topic was recreated
	leader       Leader
	topicLeaders *TopicLeaders // the metadata last searched for the leader, even if it named no usable leader
	leaderless   bool          // the leader has to be looked up
	tries        int           // consecutive failures of lookups and requests

	batchBytes *int32 // the typical batch size of the topic, shared by its cursors: see noteBatches

	busy         bool // part of a request in flight
	emptyFetches int  // consecutive fetches that returned nothing
	queued       bool // in Set.ready
	pending      *pendingBatch
}

// A Batch is the records of one partition that one fetch returned.
type Batch struct {
	Partition assign.Partition
	Records   []plan.Raw         // in offset order; not empty
	More      *batch.Unread      // further records, not yet decoded; may be nil
	Buffer    *batch.FetchBuffer // the pooled memory of the keys and values
	Next      int64              // the offset to fetch next; transaction markers and compaction leave gaps
	Epoch     int32              // leader epoch of the last record or transaction marker before offset Next
	End       int64              // the partition's last stable offset at the time of the fetch
	Bytes     int64              // approximate memory of Records and More
}

// A pendingBatch is a batch that is fetched, and that Take has not returned yet.
type pendingBatch struct {
	Batch
	memory int64
	from   int64 // the cursor's offset before the fetch
	epoch  int32 // the cursor's epoch before the fetch
	conn   Conn
}

// A Conn is one of the two connections over which a member fetches from a broker. Each carries one
// request at a time.
type Conn struct {
	Node   int32
	Second bool // for partitions that would otherwise wait for a long poll on the first connection
}

// A Set holds the fetch state of all partitions of a member. Its methods must not be called concurrently.
type Set struct {
	parts map[assign.Partition]*cursor
	order []*cursor // sorted by partition
	ready []*cursor // cursors that got a pending batch, in arrival order; some may have dropped it since
	terms uint64    // the highest term of a cursor

	keepBytes int64 // the limit on keptBytes; 0: no limit
	keptBytes int64 // memory of the pending batches of paused cursors

	batchBytes map[string]*int32 // by topic

	conns   map[Conn]*connState
	busy    int             // cursors in requests
	lookups map[string]bool // topics whose leaders are being looked up

	// Since the last call of Take:
	errs []error
	// Since the last call of Effects:
	leaderless bool // a cursor has become leaderless
	outOfRange []Item
	wake       []int32 // brokers for which Next may return a request
}

// NewSet returns a set without partitions. keepBytes limits the memory of batches that are fetched but not polled for
// paused partitions; 0 means no limit.
func NewSet(keepBytes int64) *Set {
	return &Set{
		parts: map[assign.Partition]*cursor{}, keepBytes: keepBytes,
		batchBytes: map[string]*int32{}, conns: map[Conn]*connState{}, lookups: map[string]bool{},
	}
}

// Effects lists the work that the caller must do after reporting an event to a Set.
type Effects struct {
	Pollable   bool     // Take returns something
	Leaderless []string // topics whose leaders must be looked up, repeatedly while LeaderNeeded says so
	OutOfRange []Item   // offsets that are out of range; call Replace or ReplaceFailed for each
	Nodes      []int32  // brokers for which Next may return a request now; valid until the next event
}

// Effects returns the work that has come up since the last call.
func (s *Set) Effects() Effects {
	e := Effects{Pollable: s.Pollable(), Leaderless: s.startLookups(), OutOfRange: s.outOfRange, Nodes: s.wake}
	s.outOfRange, s.wake = nil, s.wake[:0]
	return e
}

// Assign adds partitions, paused. They are fetched after Begin and Resume.
func (s *Set) Assign(parts []assign.Partition) {
	s.Drop(parts)
	for _, p := range parts {
		c := &cursor{part: p, paused: true, leaderless: true, offset: -1, epoch: -1, leader: Leader{-1, -1}, batchBytes: s.batchBytesOf(p.Topic)}
		s.discard(c)
		s.parts[p] = c
		s.order = append(s.order, c)
	}
	slices.SortFunc(s.order, func(a, b *cursor) int { return a.part.Compare(b.part) })
	s.leaderless = true
}

// Drop removes partitions.
func (s *Set) Drop(parts []assign.Partition) {
	for _, p := range parts {
		if c := s.parts[p]; c != nil {
			s.touch(c.leader.Node) // a pending batch blocks fetches on its connection, which may be free now
			s.discard(c)
			delete(s.parts, p)
		}
	}
	s.order = slices.DeleteFunc(s.order, func(c *cursor) bool { return s.parts[c.part] != c })
}

// discard drops a cursor's pending batch. A response that is still in flight for the cursor will be ignored.
func (s *Set) discard(c *cursor) {
	s.terms++
	s.free(c)
	c.term, c.emptyFetches = s.terms, 0
	if c.pending != nil && c.paused {
		s.keptBytes -= c.pending.memory
	}
	c.pending = nil
}

// Begin sets the offset from which a partition is fetched, and the leader epoch of the record before
// it, -1 if unknown.
func (s *Set) Begin(p assign.Partition, offset int64, epoch int32) {
	c := s.parts[p]
	if c == nil {
		return
	}
	s.discard(c)
	c.begun, c.offset, c.epoch = true, offset, epoch
	c.checkEpoch = epoch >= 0 && c.leader.Epoch >= 0
	s.touch(c.leader.Node)
}

// Replace is like Begin, for a partition whose offset was out of range. It does nothing if the partition has been
// repositioned or dropped in the meantime.
func (s *Set) Replace(it Item, offset int64, epoch int32) {
	if it.current() != nil {
		s.Begin(it.Partition, offset, epoch)
	}
}

// ReplaceFailed stops a partition for which no replacement offset was found, unless the partition has been repositioned
// or dropped in the meantime.
func (s *Set) ReplaceFailed(it Item, err error) {
	if c := it.current(); c != nil {
		s.fail(c, err)
	}
}

// current returns the cursor of an item, or nil if the cursor has been repositioned or dropped since the item was made.
func (it *Item) current() *cursor {
	if it.cursor.term == it.term {
		return it.cursor
	}
	return nil
}

// touch notes that Next may have a request for a broker. It ignores node -1.
func (s *Set) touch(node int32) {
	if node >= 0 && !slices.Contains(s.wake, node) {
		s.wake = append(s.wake, node)
	}
}

// Pause stops fetching partitions. Take returns none of their records until Resume.
func (s *Set) Pause(parts []assign.Partition) {
	for _, p := range parts {
		c := s.parts[p]
		if c == nil || c.paused {
			continue
		}
		c.paused = true
		if c.pending != nil {
			s.keptBytes += c.pending.memory
			if s.keepBytes > 0 && s.keptBytes > s.keepBytes {
				s.refetch(c)
			}
			s.touch(c.leader.Node) // its pending batch no longer blocks fetches on its connection
		}
	}
}

// refetch drops the pending batch, so that it is fetched again after Resume.
func (s *Set) refetch(c *cursor) {
	c.offset, c.epoch = c.pending.from, c.pending.epoch
	s.discard(c)
}

// Resume ends Pause.
func (s *Set) Resume(parts []assign.Partition) {
	for _, p := range parts {
		c := s.parts[p]
		if c == nil || !c.paused {
			continue
		}
		c.paused = false
		c.emptyFetches = 0
		if c.pending != nil {
			s.keptBytes -= c.pending.memory
			s.queue(c)
		}
		s.touch(c.leader.Node)
	}
}

func (s *Set) queue(c *cursor) {
	if !c.queued {
		c.queued = true
		s.ready = append(s.ready, c)
	}
}

// Seek sets the fetch offsets of partitions. It ignores partitions for which Begin has not been called.
func (s *Set) Seek(to map[assign.Partition]int64) {
	for p, offset := range to {
		c := s.parts[p]
		if c == nil || !c.begun || offset < 0 {
			continue
		}
		s.discard(c)
		c.offset, c.epoch, c.checkEpoch = offset, -1, false
		s.touch(c.leader.Node)
	}
}

// Pollable reports whether Take returns something.
func (s *Set) Pollable() bool {
	return len(s.errs) > 0 || slices.ContainsFunc(s.ready, (*cursor).isTakeable)
}

// isTakeable reports whether the cursor has a pending batch that Take may return.
func (c *cursor) isTakeable() bool { return c.pending != nil && !c.paused }

// Take returns the batches that were fetched since the last call, and the errors that have stopped partitions.
func (s *Set) Take() ([]Batch, []error) {
	var batches []Batch
	for _, c := range s.ready {
		c.queued = false
		if c.isTakeable() {
			batches = append(batches, c.pending.Batch)
			c.pending = nil
			s.touch(c.leader.Node)
		}
	}
	clear(s.ready)
	s.ready = s.ready[:0]
	errs := s.errs
	s.errs = nil
	return batches, errs
}

// AddError queues an error for Take that belongs to no partition.
func (s *Set) AddError(err error) { s.errs = append(s.errs, err) }

// fail stops a cursor with an error, which Take returns.
func (s *Set) fail(c *cursor, err error) {
	c.failed = true
	s.AddError(fmt.Errorf("fetch %s: %w", c.part, clientconfig.Needs("READ", err)))
}

// needLeader schedules a leader lookup after a failure.
func (s *Set) needLeader(c *cursor) {
	c.leaderless, s.leaderless = true, true
	c.tries++
}

// startLookups returns the topics of leaderless cursors whose leaders are not being looked up yet.
func (s *Set) startLookups() []string {
	if !s.leaderless {
		return nil
	}
	s.leaderless = false
	var topics []string
	for _, c := range s.order {
		if c.leaderless && !c.failed && !s.lookups[c.part.Topic] {
			s.lookups[c.part.Topic] = true
			topics = append(topics, c.part.Topic)
		}
	}
	return topics
}

// LeaderNeeded reports whether any partition of a topic needs a leader. failures is the lowest count of consecutive
// failures among those partitions. cached is the caller's metadata of the topic, and stale reports that one of those
// partitions has already tried it without success.
//
// Once needed is false, the caller stops its lookups. Effects lists the topic again when necessary.
func (s *Set) LeaderNeeded(topic string, cached *TopicLeaders) (failures int, stale, needed bool) {
	for _, c := range s.order {
		if !c.leaderless || c.failed || c.part.Topic != topic {
			continue
		}
		if !needed || c.tries < failures {
			failures = c.tries
		}
		stale = stale || cached != nil && c.topicLeaders == cached
		needed = true
	}
	if !needed {
		delete(s.lookups, topic)
	}
	return failures, stale, needed
}

// SetLeaders applies a topic's metadata to those of its partitions that need a leader.
func (s *Set) SetLeaders(topic string, t *TopicLeaders) {
	for _, c := range s.order {
		if c.leaderless && c.part.Topic == topic {
			s.setLeader(c, t)
		}
	}
}

// olderTries is the number of failures after which a cursor accepts a leader whose epoch is older than the one it
// knows. Such metadata usually comes from a lagging broker and is ignored. But a cluster that was restored from a
// backup really does continue with older epochs.
const olderTries = 5

func (s *Set) setLeader(c *cursor, t *TopicLeaders) {
	at := t.Of(c.part.Num)
	c.topicLeaders = t
	none := [16]byte{}
	another := c.pinned && c.id != none && t.ID != none && c.id != t.ID
	older := at.Epoch >= 0 && at.Epoch < c.leader.Epoch && c.id == t.ID && c.tries < olderTries
	if another || at.Node < 0 || older {
		c.tries++
		return
	}
	if at.Epoch != c.leader.Epoch && at.Epoch >= 0 && c.epoch >= 0 && c.begun {
		c.checkEpoch = true
	}
	c.id, c.leader, c.leaderless = t.ID, at, false
	s.touch(c.leader.Node)
}

// LeaderLookupFailed handles a failed lookup of a topic's leaders. If permanent is set, it stops the topic's partitions
// that need a leader. Otherwise the lookup is repeated.
func (s *Set) LeaderLookupFailed(topic string, err error, permanent bool) {
	for _, c := range s.order {
		switch {
		case !c.leaderless || c.failed || c.part.Topic != topic:
		case permanent:
			s.fail(c, err)
		default:
			c.tries++
		}
	}
}
