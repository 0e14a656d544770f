// SPDX-License-Identifier: Apache-2.0

// Package replicas reads the replica layout of a cluster: brokers, partitions, reassignments (called moves here) and
// the metadata quorum. It uses only Kafka's protocol. The command line and the console share it.
package replicas

import (
	"cmp"
	"slices"
)

// NoBroker is the id of a leader or controller that does not exist.
const NoBroker = -1

// A State is a cluster as one of its brokers describes it.
type State struct {
	ClusterID  string
	Brokers    []Broker    // sorted by id, including fenced brokers
	Partitions []Partition // sorted by topic and number
	// Refused is set if the client is not authorized to describe the cluster. Reassignments are then unknown.
	Refused error
}

// A Broker is a registered broker, or one that is named as a replica.
type Broker struct {
	ID       int32  `json:"id"`
	Address  string `json:"address"` // empty: not known
	Rack     string `json:"rack"`
	Fenced   bool   `json:"fenced"`
	Draining bool   `json:"draining"` // stopping, or its disk is failing; bundled broker only
	Cordoned bool   `json:"cordoned"` // it takes no new replicas; set by State.Measure
	Role     string `json:"role"`     // controller, voter or observer; set by State.SetRoles
	Leaders  int    `json:"leaders"`
	Replicas int    `json:"replicas"`
}

// A Partition describes the replicas of one partition.
type Partition struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Internal  bool    `json:"-"`
	Leader    int32   `json:"leader"`
	Replicas  []int32 `json:"replicas"` // during a move, the old and the new ones
	ISR       []int32 `json:"isr"`
	Move      *Move   `json:"move,omitempty"`
}

// A Move is a reassignment in progress. State.Measure sets its sizes, which are sums over the added replicas.
type Move struct {
	Adding   []int32 `json:"adding"`
	Removing []int32 `json:"removing"`
	Copied   int64   `json:"copied_bytes"`
	Total    int64   `json:"total_bytes"` // -1: not known
}

// Offline reports whether the partition has no leader.
func (p *Partition) Offline() bool { return p.Leader == NoBroker }

// UnderReplicated reports whether a replica is out of sync. As in Kafka, a replica that a move adds does not count.
func (p *Partition) UnderReplicated() bool { return p.Offline() || len(p.ISR) < len(p.Source()) }

// Moving reports whether the partition is being reassigned.
func (p *Partition) Moving() bool { return p.Move != nil }

// Source returns the replicas as they were before the current move, if there is one.
func (p *Partition) Source() []int32 {
	if p.Move == nil {
		return p.Replicas
	}
	return Without(p.Replicas, p.Move.Adding...)
}

// Target returns the replicas as they will be after the current move, if there is one.
func (p *Partition) Target() []int32 {
	if p.Move == nil {
		return p.Replicas
	}
	return Without(p.Replicas, p.Move.Removing...)
}

// Without returns a copy of ids without the ids in gone.
func Without(ids []int32, gone ...int32) []int32 {
	return slices.DeleteFunc(append([]int32{}, ids...), func(id int32) bool { return slices.Contains(gone, id) })
}

// Broker returns the broker with an id, or nil.
func (s *State) Broker(id int32) *Broker {
	if i := slices.IndexFunc(s.Brokers, func(b Broker) bool { return b.ID == id }); i >= 0 {
		return &s.Brokers[i]
	}
	return nil
}

// Partition returns a partition of a topic, or nil.
func (s *State) Partition(topic string, number int32) *Partition {
	if i, found := s.search(topic, number); found {
		return &s.Partitions[i]
	}
	return nil
}

// Topic returns the partitions of a topic.
func (s *State) Topic(name string) []Partition {
	from, _ := s.search(name, 0)
	to, _ := s.search(name+"\x00", 0)
	return s.Partitions[from:to]
}

func (s *State) search(topic string, number int32) (int, bool) {
	return slices.BinarySearchFunc(s.Partitions, Partition{Topic: topic, Partition: number}, compare)
}

func compare(a, b Partition) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// Where returns the partitions that satisfy a predicate.
func (s *State) Where(is func(*Partition) bool) []*Partition {
	all := []*Partition{}
	for i := range s.Partitions {
		if p := &s.Partitions[i]; is(p) {
			all = append(all, p)
		}
	}
	return all
}
