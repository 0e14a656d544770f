// SPDX-License-Identifier: Apache-2.0

package cursor

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/runtime/assign"
)

// A Kind is what a request asks for.
type Kind uint8

const (
	// Nothing is the kind when there is nothing to ask now.
	Nothing Kind = iota
	// EpochEnds asks where leader epochs end (OffsetForLeaderEpoch).
	EpochEnds
	// Fetch asks for records.
	Fetch
)

// A Request is one to be sent to a broker.
type Request struct {
	Kind Kind
	Conn Conn
	// EmptyFetches is how many fetches in a row have returned nothing, of the partition with the fewest.
	EmptyFetches int

	items []Item
}

// An Item is a partition in a request.
type Item struct {
	Partition assign.Partition
	Offset    int64
	Epoch     int32 // leader epoch of the record before Offset, -1 if unknown

	term        uint64 // of the cursor
	id          [16]byte
	leaderEpoch int32
}

// Next returns the request to be sent over a connection now. Done ends it.
func (s *Set) Next(conn Conn) Request {
	r := Request{Conn: conn}
	if conn.Second && !s.fetching[Conn{Node: conn.Node}] {
		return r
	}
	blocked := false
	var checks []*cursor
	fetches := s.fetchable[:0]
	for i := range s.order {
		c := s.order[(i+s.turn)%len(s.order)]
		switch {
		case c.leader.Node != conn.Node:
		case c.ahead != nil:
			blocked = blocked || c.flows() && c.ahead.conn == conn
		case c.leaderless || c.busy || c.failed || !c.begun:
		case c.checkEpoch:
			checks = append(checks, c)
		case !c.paused:
			fetches = append(fetches, c)
		}
	}
	s.fetchable = fetches
	var those []*cursor
	switch {
	case len(checks) > 0:
		r.Kind, those = EpochEnds, checks
	case len(fetches) > 0 && !blocked:
		r.Kind, those = Fetch, fetches
		s.turn = (s.turn + 1) % len(s.order)
		s.fetching[conn] = true
	}
	r.items = slices.Grow(r.items, len(those))
	for i, c := range those {
		c.busy = true
		if i == 0 || c.emptyFetches < r.EmptyFetches {
			r.EmptyFetches = c.emptyFetches
		}
		r.items = append(r.items, c.item())
	}
	return r
}

func (c *cursor) item() Item {
	return Item{Partition: c.part, term: c.term, id: c.id, leaderEpoch: c.leader.Epoch, Offset: c.offset, Epoch: c.epoch}
}

// runs yields the items of one topic that stand together. Appending to a run does not change the request.
func (r *Request) runs(yield func([]Item) bool) {
	for rest := r.items; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].Partition.Topic == rest[0].Partition.Topic && rest[n].id == rest[0].id {
			n++
		}
		if !yield(rest[:n:n]) {
			return
		}
		rest = rest[n:]
	}
}

// byTopic calls f for each topic of a request with its items.
func (r *Request) byTopic(f func(topic string, id [16]byte, items []Item)) {
	var order []string
	by := map[string][]Item{}
	for run := range r.runs {
		if topic := run[0].Partition.Topic; by[topic] == nil {
			order, by[topic] = append(order, topic), run
		} else {
			by[topic] = append(by[topic], run...)
		}
	}
	for _, topic := range order {
		f(topic, by[topic][0].id, by[topic])
	}
}

// EpochRequest returns a request of the kind EpochEnds as it is sent.
func (r *Request) EpochRequest() *kmsg.OffsetForLeaderEpochRequest {
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.ReplicaID = -1
	r.byTopic(func(topic string, _ [16]byte, items []Item) {
		t := kmsg.NewOffsetForLeaderEpochRequestTopic()
		t.Topic = topic
		for _, it := range items {
			p := kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
			p.Partition, p.CurrentLeaderEpoch, p.LeaderEpoch = it.Partition.Num, it.leaderEpoch, it.Epoch
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
	})
	return req
}

// FetchRequest returns a request of the kind Fetch as it is sent, but for how long the broker may wait and
// how much it may return. partitionBytes bounds what it returns of each partition.
func (r *Request) FetchRequest(partitionBytes int32) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.IsolationLevel, req.SessionEpoch = -1, 1, -1
	r.byTopic(func(topic string, id [16]byte, items []Item) {
		t := kmsg.NewFetchRequestTopic()
		t.Topic, t.TopicID, t.Partitions = topic, id, slices.Grow(t.Partitions, len(items))
		for _, it := range items {
			p := kmsg.NewFetchRequestTopicPartition()
			p.Partition, p.CurrentLeaderEpoch, p.FetchOffset, p.PartitionMaxBytes = it.Partition.Num, it.leaderEpoch, it.Offset, partitionBytes
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
	})
	return req
}
