// SPDX-License-Identifier: Apache-2.0

package group

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/group/tasks"
)

// A streamsHeartbeatEvent is a StreamsGroupHeartbeat request, versions 0-1, that has passed [checkStreamsHeartbeat]. A
// stream thread uses it to join, stay or leave, to report the tasks it runs, and to receive its assignment. A rejected
// request has no effect. The reply is a streamsReply.
type streamsHeartbeatEvent struct {
	token  token
	client Client
	req    *kmsg.StreamsGroupHeartbeatRequest
}

type streamsReply struct {
	resp    *kmsg.StreamsGroupHeartbeatResponse
	missing []kmsg.TopicInfo // internal topics to create
}

func (e streamsHeartbeatEvent) apply(c *core) {
	serve := e.stay
	switch {
	case e.req.MemberEpoch == epochJoin:
		serve = e.join
	case e.req.MemberEpoch < 0:
		serve = e.leave
	}
	answer := serve(c)
	c.reply(c.groups[e.req.Group], e.token, answer)
}

// join serves the first heartbeat of a member. An empty classic group becomes a streams group.
func (e streamsHeartbeatEvent) join(c *core) streamsReply {
	g, s, f := c.streamsGroup(e.req.Group)
	isNew := g == nil || g.classic() && g.empty()
	if isNew {
		s = newStreamsGroup()
	} else if f.code != errNone {
		return e.rejection(f)
	}
	cfg := c.cfg.Streams(e.req.Group)
	old, f := e.admitJoin(c, s, cfg)
	if f.code != errNone {
		return e.rejection(f)
	}
	if isNew {
		g = c.adopt(e.req.Group, s)
	}
	if s.stopped() {
		s.shutdown = ""
		if isNew || !sameTopology(e.req.Topology, s.topology) {
			s.setTopology(c, g, e.req.Topology)
			old = nil
		}
	}
	if s.empty() && cfg.InitialDelay > 0 {
		c.timers.Set(timerKey{kind: timerJoin, group: g.id}, c.now.Add(cfg.InitialDelay))
	}
	meta, m := e.meta(old), s.add(e.req.MemberID)
	changed := old == nil || !meta.sameForAssignor(&old.streamsMeta)
	s.putMeta(m, meta)
	c.emit(g, streamsMemberRecord(g.id, m.id, meta))
	if old != nil && old != m {
		s.replaceStatic(c, g, old, m)
	}
	c.note(note{text: "member joins the streams group", group: g.id, member: m.id})
	return e.advance(c, g, m, tasks.Set{}, changed)
}

// setTopology installs the new topology of a stopped application. Its static members lose their tasks.
func (s *streamsGroup) setTopology(c *core, g *group, t *tasks.Topology) {
	for _, id := range s.ids() {
		s.evict(c, g, s.members[id], "the topology has changed")
	}
	s.storeTopology(c, g, streamsTopologyRecord(g.id, t, nil))
	s.seen, s.nextAsk = nil, c.now
	s.layOut(c.topics)
}

// replaceStatic gives m the tasks of the old static member, which has stopped.
func (s *streamsGroup) replaceStatic(c *core, g *group, old, m *streamsMember) {
	state, target := old.streamsState, s.targets[old.id]
	s.dropMember(c, g, old)
	s.setTarget(c, g, m.id, target)
	s.setState(c, g, m, state)
}

// stay serves a regular heartbeat, which neither joins nor leaves.
func (e streamsHeartbeatEvent) stay(c *core) streamsReply {
	g, s, f := c.streamsGroup(e.req.Group)
	if f.code != errNone {
		return e.rejection(f)
	}
	var owned tasks.Set
	if e.req.ActiveTasks != nil {
		owned = tasks.NewSet(e.req.ActiveTasks, e.req.StandbyTasks, e.req.WarmupTasks)
	}
	m, f := e.admitBeat(c, s, owned)
	if f.code != errNone {
		return e.rejection(f)
	}
	meta := e.meta(m)
	changed := !meta.sameForAssignor(&m.streamsMeta)
	if r := streamsMemberRecord(g.id, m.id, meta); !bytes.Equal(r.Value, streamsMemberRecord(g.id, m.id, m.streamsMeta).Value) {
		s.putMeta(m, meta)
		c.emit(g, r)
	}
	return e.advance(c, g, m, owned, changed)
}

// leave serves the last heartbeat of a member.
func (e streamsHeartbeatEvent) leave(c *core) streamsReply {
	g, s, f := c.streamsGroup(e.req.Group)
	if f.code != errNone {
		return e.rejection(f)
	}
	m, f := s.member(e.req.MemberID, e.req.InstanceID)
	if f.code != errNone {
		return e.rejection(f)
	}
	e.storeReports(c, s, m)
	if e.req.MemberEpoch == epochLeaveStatic {
		s.setState(c, g, m, m.parked())
	} else {
		s.evict(c, g, m, "it left")
	}
	return streamsReply{resp: e.response(e.req.MemberID, e.req.MemberEpoch)}
}

// advance recomputes the targets if needed, reconciles m, and builds a response with the changes that m has not seen.
func (e streamsHeartbeatEvent) advance(c *core, g *group, m *streamsMember, owned tasks.Set, changed bool) streamsReply {
	s, cfg, before := g.kind.(*streamsGroup), c.cfg.Streams(g.id), m.assigned
	e.storeReports(c, s, m)
	delay := s.updateTargets(c, g, cfg, changed || s.warmedUp(c, m, cfg))
	s.reconcile(c, g, m, owned)
	c.timers.Set(timerKey{timerSession, g.id, m.id}, c.now.Add(cfg.SessionTimeout))

	resp := e.response(m.id, m.epoch)
	resp.HeartbeatIntervalMillis = int32(cfg.HeartbeatInterval.Milliseconds())
	resp.TaskOffsetIntervalMillis = int32(cfg.TaskOffsetInterval.Milliseconds())
	resp.AcceptableRecoveryLag = cfg.AcceptableLag
	resp.Status = e.statuses(s, m, cfg, delay)
	joins := e.req.MemberEpoch == epochJoin
	// A member that reports other tasks than it was assigned may have missed a response.
	if joins || !maps.Equal(before, m.assigned) || owned != nil && !maps.Equal(owned, m.assigned) {
		lists := m.assigned.Lists()
		resp.ActiveTasks, resp.StandbyTasks, resp.WarmupTasks = lists.ActiveTasks, lists.StandbyTasks, lists.WarmupTasks
	}
	if resp.EndpointInformationEpoch = s.endpointEpoch; e.req.EndpointInformationEpoch != s.endpointEpoch {
		resp.PartitionsByUserEndpoint = s.partitionsByEndpoint()
	}
	resp.TopologyDescriptionRequired = e.req.Version >= 1 && s.askForDescription(c, m, joins)
	return streamsReply{resp, s.layout.Missing}
}

// storeReports stores the parts of a heartbeat that are not written to the log.
func (e streamsHeartbeatEvent) storeReports(c *core, s *streamsGroup, m *streamsMember) {
	m.silent = e.req.Version == 0
	if e.req.TaskOffsets != nil {
		m.offsets = offsetsByTask(e.req.TaskOffsets)
	}
	if e.req.TaskEndOffsets != nil {
		m.ends = offsetsByTask(e.req.TaskEndOffsets)
	}
	if e.req.ShutdownApplication && s.shutdown == "" {
		s.shutdown = m.id
		c.note(note{text: "member asks its application to shut down", group: e.req.Group, member: m.id})
	}
}

func offsetsByTask(list []kmsg.TaskOffset) map[tasks.ID]int64 {
	offsets := make(map[tasks.ID]int64, len(list))
	for _, o := range list {
		offsets[tasks.ID{Subtopology: o.SubtopologyID, Partition: o.Partition}] = o.Offset
	}
	return offsets
}

// statuses returns the conditions to report to m. The result is never nil, because nil would mean to the member that
// nothing has changed.
func (e streamsHeartbeatEvent) statuses(s *streamsGroup, m *streamsMember, cfg conf.Streams, delay *tasks.Status) []tasks.Status {
	all := []tasks.Status{}
	add := func(status *tasks.Status) {
		if status != nil {
			all = append(all, *status)
		}
	}
	if m.topologyEpoch < s.topology.Epoch {
		add(tasks.Statusf(tasks.StaleTopology, "The member has topology epoch %d, the group has %d.", m.topologyEpoch, s.topology.Epoch))
	}
	add(delay)
	add(s.layout.Problem)
	if s.shutdown != "" {
		add(tasks.Statusf(tasks.ShutdownApplication, "Member %s has failed and asks the whole application to shut down.", s.shutdown))
	}
	missing := slices.DeleteFunc(slices.Clone(cfg.Tags), func(tag string) bool { _, ok := m.tags[tag]; return ok })
	if len(missing) > 0 && e.req.Version >= 1 {
		add(tasks.Statusf(tasks.MissingClientTags,
			"The group places standby tasks by tags that the member lacks: set client.tag.%s.", strings.Join(missing, ", client.tag.")))
	}
	return all
}

// meta returns the member metadata from the request. Fields that the request omits keep their values from old, which is
// the member's previous state or nil.
func (e streamsHeartbeatEvent) meta(old *streamsMember) (meta streamsMeta) {
	req := e.req
	if old != nil {
		meta = old.streamsMeta
	}
	meta.client = e.client
	meta.instance, meta.rack = cmp.Or(req.InstanceID, meta.instance), cmp.Or(req.RackID, meta.rack)
	if req.MemberEpoch == epochJoin {
		meta.topologyEpoch, meta.endpoint = req.Topology.Epoch, nil
	}
	if req.RebalanceTimeoutMillis != -1 {
		meta.rebalanceTimeout = max(0, millis(req.RebalanceTimeoutMillis))
	}
	if req.ProcessID != nil {
		meta.process = *req.ProcessID
	}
	if req.UserEndpoint != nil {
		meta.endpoint = &endpoint{req.UserEndpoint.Host, req.UserEndpoint.Port}
	}
	if req.ClientTags != nil {
		meta.tags = make(map[string]string, len(req.ClientTags))
		for _, tag := range req.ClientTags {
			meta.tags[tag.Key] = tag.Value
		}
	}
	return meta
}

// sameForAssignor reports whether m and o agree in all fields that the assignor uses.
func (m *streamsMeta) sameForAssignor(o *streamsMeta) bool {
	return m.topologyEpoch == o.topologyEpoch && m.process == o.process && maps.Equal(m.tags, o.tags)
}

func (e streamsHeartbeatEvent) response(member string, epoch int32) *kmsg.StreamsGroupHeartbeatResponse {
	resp := e.req.ResponseKind().(*kmsg.StreamsGroupHeartbeatResponse)
	resp.MemberID, resp.MemberEpoch, resp.Status = member, epoch, []tasks.Status{}
	return resp
}

func (e streamsHeartbeatEvent) rejection(f fault) streamsReply {
	resp := e.response("", 0)
	resp.ErrorCode, resp.ErrorMessage = f.code, f.message()
	return streamsReply{resp: resp}
}
