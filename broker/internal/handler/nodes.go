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

// A node is a broker with its address on one listener.
type node struct {
	id               int32
	host             string
	port             int32
	rack             *string
	fenced, draining bool
}

// nodes returns the brokers that have a listener with the same name as l. In-process clients get each broker's first
// listener.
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

// liveNodes returns the nodes that are not fenced.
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

// controller returns the controller id to report to clients. Any id works, because every broker accepts the requests
// that are meant for the controller.
func (e *env) controller(live nodeList) int32 {
	if e.cluster != nil {
		active, _ := e.cluster.Controller()
		if _, ok := live.find(active.ID); ok {
			return active.ID
		}
	}
	return e.nodeID
}

// A partitionView is the state of a partition as reported to clients. No list is null, because the Java client iterates
// over them.
type partitionView struct {
	meta.Partition
	offline []int32
	code    int16
}

func viewOf(p *topics.Partition, live nodeList) partitionView {
	s := partitionView{Partition: p.State(), offline: []int32{}}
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
