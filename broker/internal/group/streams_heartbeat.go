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
// stream thread joins, stays or leaves, says which tasks it runs, and is told which it is to run. A refusal has no
// effect. The reply is a streamsAnswer.
type streamsHeartbeatEvent struct {
	token  token
	client Client
	req    *kmsg.StreamsGroupHeartbeatRequest
}

type streamsAnswer struct {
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
func (e streamsHeartbeatEvent) join(c *core) streamsAnswer {
	g, s, f := c.streamsGroup(e.req.Group)
	isNew := g == nil || g.classic() && g.empty()
	if isNew {
		s = newStreamsGroup()
	} else if f.code != errNone {
		return e.refusal(f)
	}
	cfg := c.cfg.Streams(e.req.Group)
	old, f := e.admitJoin(c, s, cfg)
	if f.code != errNone {
		return e.refusal(f)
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
	changed := old == nil || !meta.placedLike(&old.streamsMeta)
	s.putMeta(m, meta)
	c.emit(g, streamsMemberRecord(g.id, m.id, meta))
	if old != nil && old != m {
		s.succeed(c, g, old, m)
	}
	c.note(note{text: "member joins the streams group", group: g.id, member: m.id})
	return e.lead(c, g, m, tasks.Set{}, changed)
}

// setTopology begins a new version of an application that has stopped. Its static members lose their tasks.
func (s *streamsGroup) setTopology(c *core, g *group, t *tasks.Topology) {
	for _, id := range s.ids() {
		s.dismiss(c, g, s.members[id], "the topology has changed")
	}
	s.storeTopology(c, g, streamsTopologyRecord(g.id, t, nil))
	s.seen, s.nextAsk = nil, c.now
	s.layOut(c.topics)
}

// succeed gives m the tasks of old, a static member that has stopped.
func (s *streamsGroup) succeed(c *core, g *group, old, m *streamsMember) {
	state, target := old.streamsState, s.targets[old.id]
	s.dropMember(c, g, old)
	s.setTarget(c, g, m.id, target)
	s.setState(c, g, m, state)
}

// stay serves a heartbeat with an epoch.
func (e streamsHeartbeatEvent) stay(c *core) streamsAnswer {
	g, s, f := c.streamsGroup(e.req.Group)
	if f.code != errNone {
		return e.refusal(f)
	}
	var owned tasks.Set
	if e.req.ActiveTasks != nil {
		owned = tasks.NewSet(e.req.ActiveTasks, e.req.StandbyTasks, e.req.WarmupTasks)
	}
	m, f := e.admitBeat(c, s, owned)
	if f.code != errNone {
		return e.refusal(f)
	}
	meta := e.meta(m)
	changed := !meta.placedLike(&m.streamsMeta)
	if r := streamsMemberRecord(g.id, m.id, meta); !bytes.Equal(r.Value, streamsMemberRecord(g.id, m.id, m.streamsMeta).Value) {
		s.putMeta(m, meta)
		c.emit(g, r)
	}
	return e.lead(c, g, m, owned, changed)
}

// leave serves the last heartbeat of a member.
func (e streamsHeartbeatEvent) leave(c *core) streamsAnswer {
	g, s, f := c.streamsGroup(e.req.Group)
	if f.code != errNone {
		return e.refusal(f)
	}
	m, f := s.member(e.req.MemberID, e.req.InstanceID)
	if f.code != errNone {
		return e.refusal(f)
	}
	e.takeReports(c, s, m)
	if e.req.MemberEpoch == epochLeaveStatic {
		s.setState(c, g, m, m.parked())
	} else {
		s.dismiss(c, g, m, "it left")
	}
	return streamsAnswer{resp: e.response(e.req.MemberID, e.req.MemberEpoch)}
}

// lead assigns anew if need be, moves m on, and tells it what it does not know yet.
func (e streamsHeartbeatEvent) lead(c *core, g *group, m *streamsMember, owned tasks.Set, changed bool) streamsAnswer {
	s, cfg, before := g.kind.(*streamsGroup), c.cfg.Streams(g.id), m.assigned
	e.takeReports(c, s, m)
	delay := s.updateTargets(c, g, cfg, changed || s.warmedUp(c, m, cfg))
	s.reconcile(c, g, m, owned)
	c.timers.Set(timerKey{timerSession, g.id, m.id}, c.now.Add(cfg.SessionTimeout))

	resp := e.response(m.id, m.epoch)
	resp.HeartbeatIntervalMillis = int32(cfg.HeartbeatInterval.Milliseconds())
	resp.TaskOffsetIntervalMillis = int32(cfg.TaskOffsetInterval.Milliseconds())
	resp.AcceptableRecoveryLag = cfg.AcceptableLag
	resp.Status = e.statuses(s, m, cfg, delay)
	joins := e.req.MemberEpoch == epochJoin
	// A member that runs other tasks than it should may have missed the answer that told it.
	if joins || !maps.Equal(before, m.assigned) || owned != nil && !maps.Equal(owned, m.assigned) {
		lists := m.assigned.Lists()
		resp.ActiveTasks, resp.StandbyTasks, resp.WarmupTasks = lists.ActiveTasks, lists.StandbyTasks, lists.WarmupTasks
	}
	if resp.EndpointInformationEpoch = s.endpointEpoch; e.req.EndpointInformationEpoch != s.endpointEpoch {
		resp.PartitionsByUserEndpoint = s.partitionsByEndpoint()
	}
	resp.TopologyDescriptionRequired = e.req.Version >= 1 && s.askForDescription(c, m, joins)
	return streamsAnswer{resp, s.layout.Missing}
}

// takeReports keeps those parts of a heartbeat that do not go to the log.
func (e streamsHeartbeatEvent) takeReports(c *core, s *streamsGroup, m *streamsMember) {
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

// statuses never returns nil, which would tell the member that nothing has changed.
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

// meta returns what the sender says of itself. What it leaves out is as in old, which may be nil.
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

// placedLike reports whether m and o are alike for the assignor.
func (m *streamsMeta) placedLike(o *streamsMeta) bool {
	return m.topologyEpoch == o.topologyEpoch && m.process == o.process && maps.Equal(m.tags, o.tags)
}

func (e streamsHeartbeatEvent) response(member string, epoch int32) *kmsg.StreamsGroupHeartbeatResponse {
	resp := e.req.ResponseKind().(*kmsg.StreamsGroupHeartbeatResponse)
	resp.MemberID, resp.MemberEpoch, resp.Status = member, epoch, []tasks.Status{}
	return resp
}

func (e streamsHeartbeatEvent) refusal(f fault) streamsAnswer {
	resp := e.response("", 0)
	resp.ErrorCode, resp.ErrorMessage = f.code, f.message()
	return streamsAnswer{resp: resp}
}
