// SPDX-License-Identifier: Apache-2.0

package group

import (
	"bytes"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The node types of a topology description, which is the graph of an application's processors (KIP-1331).
const (
	nodeSource int8 = 1 + iota
	nodeProcessor
	nodeSink
)

// How long a group waits before it asks for the description again.
const (
	askAgainAfterSilence   = 30 * time.Second
	askAgainAfterRejection = time.Hour
)

// askForDescription reports whether m must send the graph of its processors. A joining member is asked even if the
// group has a description, because a new version of an application may have different processors on the same topics.
func (s *streamsGroup) askForDescription(c *core, m *streamsMember, joins bool) bool {
	if s.description != nil && !joins || m.topologyEpoch != s.topology.Epoch || c.now.Before(s.nextAsk) {
		return false
	}
	s.nextAsk = c.now.Add(askAgainAfterSilence)
	return true
}

// A streamsDescriptionEvent is a StreamsGroupTopologyDescriptionUpdate request, version 0 (KIP-1331). Its reply is a
// fault.
type streamsDescriptionEvent struct {
	token token
	req   *kmsg.StreamsGroupTopologyDescriptionUpdateRequest
}

func (e streamsDescriptionEvent) apply(c *core) { c.reply(c.groups[e.req.Group], e.token, e.store(c)) }

func (e streamsDescriptionEvent) store(c *core) fault {
	req := e.req
	if req.Group == "" || req.MemberID == "" {
		return fault{errInvalidRequest, "GroupId and MemberId can't be empty."}
	}
	g, s, f := c.streamsGroup(req.Group)
	if f.code != errNone {
		return f
	}
	if f := e.check(s); f.code != errNone {
		return f
	}
	r := streamsTopologyRecord(g.id, s.topology, &req.TopologyDescription)
	if !c.fits(r) {
		s.nextAsk = c.now.Add(askAgainAfterRejection)
		return faultf(errStreamsDescriptionFailed, "The topology and its description take more than %d bytes.", c.cfg.MaxRecordBytes)
	}
	s.nextAsk = c.now
	if !bytes.Equal(r.Value, streamsTopologyRecord(g.id, s.topology, s.description).Value) {
		s.storeTopology(c, g, r)
	}
	return fault{}
}

func (e streamsDescriptionEvent) check(s *streamsGroup) fault {
	if _, f := s.member(e.req.MemberID, nil); f.code != errNone {
		return f
	}
	if e.req.TopologyEpoch != s.topology.Epoch {
		return faultf(errInvalidRequest, "The description has topology epoch %d, the group has %d.", e.req.TopologyEpoch, s.topology.Epoch)
	}
	for _, sub := range e.req.TopologyDescription.Subtopologies {
		for _, n := range sub.Nodes {
			if n.NodeType < nodeSource || n.NodeType > nodeSink {
				return faultf(errInvalidRequest, "Node %.100q has the unknown type %d.", n.Name, n.NodeType)
			}
		}
	}
	for _, store := range e.req.TopologyDescription.GlobalStores {
		if store.Source.NodeType != nodeSource || store.Processor.NodeType != nodeProcessor {
			return fault{errInvalidRequest, "A global store needs a source and a processor."}
		}
	}
	return fault{}
}

// storeTopology emits r, the record of a validated topology. The topology that stays in memory is decoded from r,
// because the request's own structs may carry unknown tagged fields of any size.
func (s *streamsGroup) storeTopology(c *core, g *group, r Record) {
	c.emit(g, r)
	s.topology, s.description, _ = readStreamsTopology(r.Value)
}
