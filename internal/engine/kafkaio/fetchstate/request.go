// SPDX-License-Identifier: Apache-2.0

package fetchstate

import (
	"iter"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/engine/assign"
)

// A Kind is the type of a request.
type Kind uint8

const (
	// Nothing means that there is no request to send now.
	Nothing Kind = iota
	// EpochEnds asks where leader epochs end (OffsetForLeaderEpoch).
	EpochEnds
	// Fetch asks for records.
	Fetch
)

// A Request is a request to send to a broker. Its items stay valid during the connection's next fetch, and are
// overwritten by the fetch after that.
type Request struct {
	Kind Kind
	Conn Conn
	// MaxBytes is the response size limit that a fetch was sent with. The sender sets it.
	MaxBytes int32

	items []Item // sorted by partition
	turn  uint   // counts the fetches of the connection

	emptyFetches int  // the fewest consecutive empty fetches of any partition
	idleFetches  int  // consecutive empty fetches of the connection
	backlog      bool // some partition at this broker has a backlog
}

// A member has two connections to each broker, and each carries one request at a time (see [Conn]). While a fetch on
// the first connection waits at the broker for records, the second fetches the partitions that have become ready since,
// such as one that was paused and has been resumed. If the second connection also waited for long, the next partition
// to become ready would find both connections occupied. So its fetches get these short waits.
const (
	secondWait  = 100 * time.Millisecond // doubles with each empty fetch
	backlogWait = 2 * time.Millisecond   // used instead while there is a backlog; each empty fetch adds the same again
)

// Wait returns how long the broker may wait for records. The argument most is the upper limit.
func (r *Request) Wait(most time.Duration) time.Duration {
	switch {
	case !r.Conn.Second:
		return most
	case r.backlog:
		return min(most, backlogWait*time.Duration(1+r.idleFetches))
	}
	return min(most, secondWait<<min(r.emptyFetches, 10))
}

// An Item is a partition in a request.
type Item struct {
	Partition assign.Partition
	Offset    int64
	Epoch     int32 // leader epoch of the record before Offset, -1 if unknown

	cursor *cursor
	// term is the value of cursor.term when the item was made. That number changes when the partition is repositioned
	// or dropped. If the two differ when the response arrives, the response is out of date and is ignored.
	term        uint64
	id          [16]byte
	leaderEpoch int32
	batchBytes  int32 // the least number of bytes to request
}

// A connState is the state of a connection.
type connState struct {
	fetching bool      // a fetch is in flight
	turn     uint      // counts the fetches
	idle     int       // consecutive fetches that returned nothing
	items    [2][]Item // alternating buffers, because a Session keeps the items of the previous fetch
}

// ended is called after each fetch. progress reports whether the fetch advanced any partition.
func (l *connState) ended(progress bool) {
	if l.fetching, l.idle = false, l.idle+1; progress {
		l.idle = 0
	}
}

func (s *Set) connState(conn Conn) *connState {
	if s.conns[conn] == nil {
		s.conns[conn] = new(connState)
	}
	return s.conns[conn]
}

// Idle is a quick check before Next. If it returns true, Next has no request for the connection. If it returns false,
// Next may or may not have one.
func (s *Set) Idle(conn Conn) bool {
	return conn.Second && !s.connState(Conn{Node: conn.Node}).fetching || s.busy == len(s.order)
}

// Next returns the request to send over a connection now. The caller reports the response with Done.
func (s *Set) Next(conn Conn) Request {
	if s.Idle(conn) {
		return Request{Conn: conn}
	}
	blocked := slices.ContainsFunc(s.ready, func(c *cursor) bool { return c.isTakeable() && c.pending.conn == conn })
	l := s.connState(conn)
	var checks []Item
	fetches := l.items[l.turn%2][:0]
	r := Request{Conn: conn, turn: l.turn, idleFetches: l.idle}
	for _, c := range s.order {
		r.backlog = r.backlog || c.leader.Node == conn.Node && c.hasBacklog()
		switch {
		case c.leader.Node != conn.Node || c.pending != nil:
		case c.leaderless || c.busy || c.failed || !c.begun:
		case c.checkEpoch:
			checks = append(checks, c.item())
		case !c.paused && !blocked:
			fetches = append(fetches, c.item())
		}
	}
	switch {
	case len(checks) > 0:
		r.Kind, r.items = EpochEnds, checks
	case len(fetches) > 0:
		r.Kind, r.items = Fetch, fetches
		l.items[l.turn%2], l.fetching = fetches, true
		l.turn++
	}
	for i := range r.items {
		c := r.items[i].cursor
		if c.busy = true; i == 0 || c.emptyFetches < r.emptyFetches {
			r.emptyFetches = c.emptyFetches
		}
	}
	s.busy += len(r.items)
	return r
}

// free removes a cursor from its request in flight, if it has one.
func (s *Set) free(c *cursor) {
	if c.busy {
		c.busy = false
		s.busy--
	}
}

// hasBacklog reports whether the partition is likely to have records waiting at the broker. That is so if its offset is
// below the end offset last seen. It is also assumed for a partition that has delivered records and is now paused
// because its task is busy, since more records may arrive during the pause.
func (c *cursor) hasBacklog() bool { return c.offset < c.end || c.paused && c.moved }

func (c *cursor) item() Item {
	return Item{Partition: c.part, cursor: c, term: c.term, id: c.id, leaderEpoch: c.leader.Epoch, Offset: c.offset, Epoch: c.epoch, batchBytes: *c.batchBytes}
}

// byTopic yields the items of each topic. Items of one topic must be adjacent.
func byTopic(items []Item) iter.Seq[[]Item] {
	return func(yield func([]Item) bool) {
		for rest := items; len(rest) > 0; {
			n := 1
			for n < len(rest) && rest[n].Partition.Topic == rest[0].Partition.Topic && rest[n].id == rest[0].id {
				n++
			}
			if !yield(rest[:n]) {
				return
			}
			rest = rest[n:]
		}
	}
}

// EpochRequest builds the wire request for the kind EpochEnds.
func (r *Request) EpochRequest() *kmsg.OffsetForLeaderEpochRequest {
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.ReplicaID = -1
	for items := range byTopic(r.items) {
		t := kmsg.NewOffsetForLeaderEpochRequestTopic()
		t.Topic = items[0].Partition.Topic
		for _, it := range items {
			p := kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
			p.Partition, p.CurrentLeaderEpoch, p.LeaderEpoch = it.Partition.Num, it.leaderEpoch, it.Epoch
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
	}
	return req
}

// fetchTopics converts items to the topics of a fetch request. A broker fills its response in request order, so turn
// rotates the list for fairness.
func fetchTopics(items []Item, turn uint, partitionBytes int32) (topics []kmsg.FetchRequestTopic) {
	if len(items) == 0 {
		return nil
	}
	first, firstTopic := int(turn%uint(len(items))), 0
	for run := range byTopic(items) {
		t := kmsg.NewFetchRequestTopic()
		t.Topic, t.TopicID, t.Partitions = run[0].Partition.Topic, run[0].id, slices.Grow(t.Partitions, len(run))
		for i := range run {
			it, p := &run[i], kmsg.NewFetchRequestTopicPartition()
			p.Partition, p.CurrentLeaderEpoch, p.FetchOffset, p.PartitionMaxBytes = it.Partition.Num, it.leaderEpoch, it.Offset, max(partitionBytes, it.batchBytes)
			t.Partitions = append(t.Partitions, p)
		}
		if 0 <= first && first < len(run) {
			firstTopic = len(topics)
			rotate(t.Partitions, first)
		}
		topics, first = append(topics, t), first-len(run)
	}
	rotate(topics, firstTopic)
	return topics
}

// rotate moves the first n elements to the end.
func rotate[T any](s []T, n int) {
	slices.Reverse(s[:n])
	slices.Reverse(s[n:])
	slices.Reverse(s)
}
