// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/broker/internal/control"
	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/server"
	"github.com/millrace/millrace/broker/internal/topics"
)

// A node is a broker as the clients of one listener reach it.
type node struct {
	id               int32
	host             string
	port             int32
	rack             *string
	fenced, draining bool
}

// nodes returns the brokers that have a listener of the name of l. Clients within a process get the first listeners.
func (e *env) nodes(l *server.Listener) (all []node) {
	if e.cluster == nil {
		return []node{{id: e.nodeID, host: l.Host, port: l.Port}}
	}
	for other := range e.meta.Image().Brokers.All() {
		i := slices.IndexFunc(other.Endpoints, func(p meta.Endpoint) bool { return p.Name == l.Name || l == e.localListener })
		if i < 0 {
			continue
		}
		n := node{id: other.ID, host: other.Endpoints[i].Host, port: other.Endpoints[i].Port, fenced: other.Fenced, draining: other.Draining}
		if other.Rack != "" {
			n.rack = &other.Rack
		}
		all = append(all, n)
	}
	return all
}

// liveNodes is nodes without those that are fenced.
func (e *env) liveNodes(l *server.Listener) nodeList {
	return slices.DeleteFunc(e.nodes(l), func(n node) bool { return n.fenced })
}

type nodeList []node

func (all nodeList) find(id int32) (node, bool) {
	if i := slices.IndexFunc(all, func(n node) bool { return n.id == id }); i >= 0 {
		return all[i], true
	}
	return node{}, false
}

// controller returns the id that clients are told as the controller's. Each broker takes the requests for it.
func (e *env) controller(live nodeList) int32 {
	if e.cluster != nil {
		active, _ := e.cluster.Controller()
		if _, ok := live.find(active.ID); ok {
			return active.ID
		}
	}
	return e.nodeID
}

// A placing is the state of a partition as clients are told it. No list is null: the Java client iterates over them.
type placing struct {
	meta.Partition
	offline []int32
	code    int16
}

func placingOf(p *topics.Partition, live nodeList) placing {
	s := placing{Partition: p.State(), offline: []int32{}}
	s.LeaderEpoch = p.Epoch
	if _, ok := live.find(s.Leader); !ok {
		s.Leader, s.code = meta.NoLeader, kerr.LeaderNotAvailable.Code
	}
	for _, id := range s.Replicas {
		if _, ok := live.find(id); !ok {
			s.offline = append(s.offline, id)
		}
	}
	s.ISR, s.ELR, s.LastKnownELR = notNull(s.ISR), notNull(s.ELR), notNull(s.LastKnownELR)
	return s
}

func notNull(ids []int32) []int32 {
	if ids == nil {
		return []int32{}
	}
	return ids
}

// hasBroker returns a function that reports whether a broker exists.
func (e *env) hasBroker(m *meta.Image) func(id int32) bool {
	if e.cluster != nil {
		return control.Registered(m)
	}
	return func(id int32) bool { return id == e.nodeID }
}
