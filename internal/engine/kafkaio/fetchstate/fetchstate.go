// SPDX-License-Identifier: Apache-2.0

// Package fetchstate decides what a member fetches, and from which broker. It starts no goroutine, reads
// no clock and does no I/O: link's fetcher tells a [Set] what has happened, and does what the Set's
// [Effects] and [Set.Next] say.
//
//	Assign, Begin, Resume -> (Next -> a request to a broker -> Done -> Take) again and again -> Drop
package fetchstate

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/kafkaio/batch"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
	"github.com/millrace/millrace/internal/plan"
)

// A cursor is the position at which one partition is fetched.
//
//	assigned -> begun -> epoch checked, if one is known -> fetched, again and again
//	              ^                                           |
//	              \------------- offset out of range <--------/
//
// All states but the first need a leader. A paused partition is not fetched.
type cursor struct {
	part   assign.Partition
	term   uint64 // changes whenever answers that are under way have to be ignored
	paused bool
	failed bool // an error has ended it
	begun  bool // offset is set
	moved  bool // something was fetched since it was assigned

	offset     int64 // to be fetched next
	end        int64 // of what could be read at the last fetch that brought records
	epoch      int32 // leader epoch of the record before offset, -1 if unknown
	checkEpoch bool  // ask the leader first whether its log has that record (KIP-320)

	id           [16]byte // of the topic, as of its leaders
	pinned       bool     // something of id was fetched: a topic with another id is a new one of that name
	leader       Leader
	topicLeaders *TopicLeaders // the last answer, whether leader was taken from it or not
	leaderless   bool          // the leader has to be looked up
	tries        int           // failures in a row of lookups and requests

	batchBytes *int32 // of its topic: see noteBatches

	busy         bool // in a request that is under way
	emptyFetches int  // in a row that returned nothing
	queued       bool // in Set.ready
	ahead        *ahead
}

// A Batch is the records of one partition that one fetch returned.
type Batch struct {
	Partition assign.Partition
	Records   []plan.Raw         // in the order of offsets, not empty
	More      *batch.Unread      // the records behind them; nil: none
	Loan      *batch.FetchBuffer // the memory of their keys and values
	Next      int64              // the offset behind all: markers of transactions and compaction leave gaps
	Epoch     int32              // leader epoch of the batch before Next, which may be a marker
	End       int64              // of what could be read of the partition at the time of the fetch
	Bytes     int64              // about the memory of Records and More
}

// ahead is a batch that was fetched and not taken yet.
type ahead struct {
	Batch
	memory int64
	from   int64 // the cursor's offset when it was fetched
	epoch  int32 // and its epoch
	conn   Conn
}

// A Conn is one of the two connections over which a member fetches from a broker. Each carries one
// request at a time.
type Conn struct {
	Node   int32
	Second bool // for partitions that would have to wait for a fetch on the first
}

// A Set is the cursors of a member. Its methods may not be called concurrently.
type Set struct {
	parts map[assign.Partition]*cursor
	order []*cursor // sorted by partition
	ready []*cursor // with something ahead, in the order in which it came; some may have lost it since
	terms uint64    // the highest term of a cursor

	keepBytes int64 // bounds keptBytes; 0: no bound
	keptBytes int64 // memory of what paused cursors have ahead

	batchBytes map[string]*int32 // by topic

	lines   map[Conn]*line
	busy    int             // cursors in requests
	lookups map[string]bool // topics whose leaders are being looked up

	// Since the last call of Take:
	errs []error
	// Since the last call of Effects:
	leaderless bool // a cursor has become so
	outOfRange []Item
	wake       []int32 // brokers for which Next may return a request
}

// NewSet makes a set without partitions. keepBytes bounds the memory, in bytes, of what paused partitions
// have fetched and not polled; 0 is no bound.
func NewSet(keepBytes int64) *Set {
	return &Set{
		parts: map[assign.Partition]*cursor{}, keepBytes: keepBytes,
		batchBytes: map[string]*int32{}, lines: map[Conn]*line{}, lookups: map[string]bool{},
	}
}

// Effects is what the caller does after it has told a Set of an event.
type Effects struct {
	Pollable   bool     // Take returns something
	Leaderless []string // topics whose leaders are looked up, until LeaderNeeded reports that none is needed
	OutOfRange []Item   // offsets that the log does not have: Replace or ReplaceFailed ends each
	Nodes      []int32  // brokers for which Next may return a request now; valid until the next event
}

// Effects returns what has to be done since the last call.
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
			s.touch(c.leader.Node) // what it has ahead may have blocked the others
			s.discard(c)
			delete(s.parts, p)
		}
	}
	s.order = slices.DeleteFunc(s.order, func(c *cursor) bool { return s.parts[c.part] != c })
}

// discard drops what a cursor has ahead, and has the answer that is under way ignored.
func (s *Set) discard(c *cursor) {
	s.terms++
	s.free(c)
	c.term, c.emptyFetches = s.terms, 0
	if c.ahead != nil && c.paused {
		s.keptBytes -= c.ahead.memory
	}
	c.ahead = nil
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

// Replace is Begin for an offset that was out of range. It does nothing if the partition was moved,
// or dropped, since.
func (s *Set) Replace(it Item, offset int64, epoch int32) {
	if it.current() != nil {
		s.Begin(it.Partition, offset, epoch)
	}
}

// ReplaceFailed ends a partition for whose offset no other one was found, unless the partition was
// moved, or dropped, since.
func (s *Set) ReplaceFailed(it Item, err error) {
	if c := it.current(); c != nil {
		s.fail(c, err)
	}
}

// current returns the cursor of an item, nil if it was moved or dropped since.
func (it *Item) current() *cursor {
	if it.cursor.term == it.term {
		return it.cursor
	}
	return nil
}

// touch notes that Next may have a request for a broker. Node -1 is none.
func (s *Set) touch(node int32) {
	if node >= 0 && !slices.Contains(s.wake, node) {
		s.wake = append(s.wake, node)
	}
}

// Pause stops fetching partitions. Take returns nothing of them before Resume.
func (s *Set) Pause(parts []assign.Partition) {
	for _, p := range parts {
		c := s.parts[p]
		if c == nil || c.paused {
			continue
		}
		c.paused = true
		if c.ahead != nil {
			s.keptBytes += c.ahead.memory
			if s.keepBytes > 0 && s.keptBytes > s.keepBytes {
				s.refetch(c)
			}
			s.touch(c.leader.Node) // what it has ahead blocks the others no longer
		}
	}
}

// refetch drops what is ahead, to fetch it again after Resume.
func (s *Set) refetch(c *cursor) {
	c.offset, c.epoch = c.ahead.from, c.ahead.epoch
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
		if c.ahead != nil {
			s.keptBytes -= c.ahead.memory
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

// Seek has partitions fetched from other offsets on, those for which Begin was called.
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
	return len(s.errs) > 0 || slices.ContainsFunc(s.ready, (*cursor).flows)
}

// flows reports whether something is ahead that Take may return.
func (c *cursor) flows() bool { return c.ahead != nil && !c.paused }

// Take returns the batches that were fetched since the last call, and the errors that ended partitions.
func (s *Set) Take() ([]Batch, []error) {
	var batches []Batch
	for _, c := range s.ready {
		c.queued = false
		if c.flows() {
			batches = append(batches, c.ahead.Batch)
			c.ahead = nil
			s.touch(c.leader.Node)
		}
	}
	clear(s.ready)
	s.ready = s.ready[:0]
	errs := s.errs
	s.errs = nil
	return batches, errs
}

// AddError has Take return an error that is not of a cursor.
func (s *Set) AddError(err error) { s.errs = append(s.errs, err) }

// fail ends a cursor with an error, which Take returns.
func (s *Set) fail(c *cursor, err error) {
	c.failed = true
	s.AddError(fmt.Errorf("fetch %s: %w", c.part, clientconfig.Needs("READ", err)))
}

// needLeader has the leader looked up after a failure.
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

// LeaderNeeded reports whether partitions of a topic need a leader, how often the lookup or a request
// has failed for the one that failed least, and whether the cached answer is stale: a request to the
// leader in it has failed. Once it reports that none is needed, the caller stops its lookups: Effects
// names the topic again when there is need.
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

// SetLeaders gives the partitions of a topic that need a leader the one that the cluster names.
func (s *Set) SetLeaders(topic string, t *TopicLeaders) {
	for _, c := range s.order {
		if c.leaderless && c.part.Topic == topic {
			s.setLeader(c, t)
		}
	}
}

// olderTries is how many failures it takes until a leader with an older epoch than the known one is accepted.
// The answer may be that of a broker that lags behind; but a cluster that was restored from a backup really
// continues with older epochs.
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

// LeaderLookupFailed takes the error of a lookup of a topic's leaders. It is repeated, or ends the
// topic's partitions that need a leader if permanent is set.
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
