// SPDX-License-Identifier: Apache-2.0

package difftest

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testkit/streamstest"
)

// Groups of KIP-1071 and KIP-1331.
func streamsCases() []testCase {
	return []testCase{
		{name: "streams group", key: kmsg.StreamsGroupHeartbeat, run: streamsGroup},
		{name: "streams standby", once: true, run: streamsStandby},
		{name: "streams static", once: true, run: streamsStatic},
		{name: "streams wrongly", once: true, run: streamsWrongly},
		{name: "streams topics", key: kmsg.StreamsGroupDescribe, run: streamsTopics},
		{name: "streams offsets", once: true, run: streamsOffsets},
		{name: "streams and other types", once: true, run: streamsAndOthers},
		{name: "streams description", once: true, run: streamsDescription},
		{name: "streams configs", once: true, run: streamsConfigs},
	}
}

type streamsBeat = kmsg.StreamsGroupHeartbeatRequest

// A thread is a member of a streams group.
type thread struct {
	*streamstest.Member
	s *script
}

// streamsGroup returns the name of a group that assigns without delay.
func (s *script) streamsGroup(what string, configs ...string) string {
	group := s.unique(what)
	configs = append(configs, "streams.initial.rebalance.delay.ms", "0", "streams.assignment.interval.ms", "0")
	s.do("", alterRequest(kmsg.ConfigResourceTypeGroupConfig, group, configs...))
	s.shown("", kmsg.ConfigResourceTypeGroupConfig, group, "streams.assignment.interval.ms", "0")
	s.heeded(group)
	return group
}

// reader returns a member with one stateless task.
func (s *script) reader(group, id string) *thread {
	m := streamstest.NewMember(group, id, "trimmed")
	m.Topology.Subtopologies = m.Topology.Subtopologies[:1]
	m.Topology.Subtopologies[0].RepartitionSinkTopics = nil
	return &thread{m, s}
}

func (m *thread) beat(label string, changes ...func(*streamsBeat)) {
	req := m.Heartbeat()
	for _, change := range changes {
		change(req)
	}
	m.Obey(do[*kmsg.StreamsGroupHeartbeatResponse](m.s, label, req))
}

func atEpoch(epoch int32) func(*streamsBeat) {
	return func(r *streamsBeat) { r.MemberEpoch, r.Topology = epoch, nil }
}

// awaitTasks sends heartbeats until the coordinator has seen the internal topics.
func (m *thread) awaitTasks() {
	m.s.until("tasks", func() bool {
		m.beat("")
		return len(m.Tasks.ActiveTasks) > 0
	})
}

func (s *script) streamsDescribed(label string, groups ...string) {
	req := kmsg.NewPtrStreamsGroupDescribeRequest()
	req.Groups, req.IncludeAuthorizedOperations, req.IncludeTopologyDescription = groups, true, true
	s.do(label, req)
}

func streamsGroup(s *script) {
	m := &thread{streamstest.NewMember(s.streamsGroup("g"), "a", "base"), s}
	m.Port = 8080
	m.beat("join")
	s.settled(m.Group+"-words-repartition", 3)
	s.settled(m.Group+"-counts-changelog", 3)
	s.shown("changelog", kmsg.ConfigResourceTypeTopic, m.Group+"-counts-changelog", "cleanup.policy", "compact")
	m.awaitTasks()
	m.beat("endpoints", func(r *streamsBeat) { r.EndpointInformationEpoch = -1 })
	m.beat("offsets", func(r *streamsBeat) {
		r.TaskOffsets = []kmsg.TaskOffset{{SubtopologyID: "1", Offset: 3}}
		r.TaskEndOffsets = []kmsg.TaskOffset{{SubtopologyID: "1", Offset: 5}}
	})
	s.streamsDescribed("stable", m.Group)
	m.beat("shut down", func(r *streamsBeat) { r.ShutdownApplication = true })
	m.beat("leave", atEpoch(-1))
	s.streamsDescribed("empty", m.Group)
	m.Epoch = 0
	m.beat("again")
}

func streamsStandby(s *script) {
	group := s.streamsGroup("g", "streams.num.standby.replicas", "1", "streams.rack.aware.assignment.tags", "zone")
	a, b := s.reader(group, "a"), s.reader(group, "b")
	a.Topology.Subtopologies[0].StateChangelogTopics = []kmsg.TopicInfo{{Topic: "compacted"}}
	b.Topology = a.Topology
	a.beat("without tags")
	b.beat("with tags", func(r *streamsBeat) {
		r.ClientTags = []kmsg.StreamsGroupHeartbeatRequestClientTag{{Key: "zone", Value: "west"}}
	})
	s.streamsDescribed("reconciling", group)
	a.beat("leave", atEpoch(-1))
	s.streamsDescribed("assigning", group)
	b.beat("promoted")
}

func streamsStatic(s *script) {
	group := s.streamsGroup("g")
	a, b := s.reader(group, "a"), s.reader(group, "b")
	a.Instance, b.Instance, b.Process = new("one"), new("one"), a.Process
	a.beat("join")
	b.beat("too early")
	a.beat("stop", atEpoch(-2))
	s.streamsDescribed("stopped", group)
	b.beat("back")
	a.beat("fenced", atEpoch(2))
	a.beat("fenced leaves", atEpoch(-1))
	b.beat("unknown instance", func(r *streamsBeat) { r.InstanceID = new("two") })
	s.streamsDescribed("replaced", group)
}

func streamsWrongly(s *script) {
	group := s.streamsGroup("g")
	m := s.reader(group, "a")
	m.beat("no such group", atEpoch(1))
	m.beat("leaves no such group", atEpoch(-1))
	each(map[string]func(*streamsBeat){
		"no group":       func(r *streamsBeat) { r.Group = "" },
		"no member":      func(r *streamsBeat) { r.MemberID = " " },
		"empty instance": func(r *streamsBeat) { r.InstanceID = new("") },
		"empty rack":     func(r *streamsBeat) { r.RackID = new("") },
		"no timeout":     func(r *streamsBeat) { r.RebalanceTimeoutMillis = -1 },
		"no topology":    func(r *streamsBeat) { r.Topology = nil },
		"null tasks":     func(r *streamsBeat) { r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = nil, nil, nil },
		"with tasks":     func(r *streamsBeat) { r.WarmupTasks = []kmsg.TaskIDs{{SubtopologyID: "0"}} },
		"pattern":        func(r *streamsBeat) { r.Topology.Subtopologies[0].SourceTopicRegex = []string{"a.*"} },
		"no source":      func(r *streamsBeat) { r.Topology.Subtopologies[0].SourceTopics = nil },
		"bad name":       func(r *streamsBeat) { r.Topology.Subtopologies[0].SourceTopics[0] = "a b" },
		"broker's topic": func(r *streamsBeat) { r.Topology.Subtopologies[0].SourceTopics[0] = "__transaction_state" },
		"sized changelog": func(r *streamsBeat) {
			r.Topology.Subtopologies[0].StateChangelogTopics = []kmsg.TopicInfo{{Topic: "c", NumPartitions: 1}}
		},
		"no writer": func(r *streamsBeat) {
			r.Topology.Subtopologies[0].RepartitionSourceTopics = []kmsg.TopicInfo{{Topic: "r"}}
		},
	}, func(label string, change func(*streamsBeat)) { s.reader(group, "a").beat(label, change) })
	s.streamsDescribed("nothing was made", group, "")
	m.Topology.Epoch = 1
	m.beat("join")
	each(map[string]func(*streamsBeat){
		"epoch -3": atEpoch(-3), "not static": atEpoch(-2), "old epoch": atEpoch(1), "future epoch": atEpoch(9),
		"unknown member":      func(r *streamsBeat) { r.MemberID = "b" },
		"topology again":      func(r *streamsBeat) { r.Topology = m.Topology },
		"one list null":       func(r *streamsBeat) { r.StandbyTasks = nil },
		"unknown subtopology": func(r *streamsBeat) { r.ActiveTasks[0].SubtopologyID = "7" },
		"unknown partition":   func(r *streamsBeat) { r.ActiveTasks[0].Partitions = []int32{1} },
	}, func(label string, change func(*streamsBeat)) { m.beat(label, change) })
	s.reader(group, "b").beat("newer topology", func(r *streamsBeat) { r.Topology.Epoch = 2 })
	s.reader(group, "b").beat("older topology")
}

func streamsTopics(s *script) {
	type subtopology = kmsg.StreamsGroupHeartbeatRequestTopologySubtopology
	type joins = []kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup
	both := []string{"base", "trimmed"}
	each(map[string]subtopology{
		"missing":   {SourceTopics: []string{"never-made"}},
		"merged":    {SourceTopics: both},
		"joined":    {SourceTopics: both, CopartitionGroups: joins{{SourceTopics: []int16{0, 1}}}},
		"changelog": {SourceTopics: both, StateChangelogTopics: []kmsg.TopicInfo{{Topic: "compacted"}}},
		"fixed": {
			SourceTopics: both, RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: "never-made", NumPartitions: 2}},
			CopartitionGroups: joins{{SourceTopics: []int16{0}, RepartitionSourceTopics: []int16{0}}},
		},
		"replicas": {SourceTopics: both, StateChangelogTopics: []kmsg.TopicInfo{{Topic: "never-made", ReplicationFactor: 3}}},
	}, func(label string, sub subtopology) {
		m := s.reader(s.streamsGroup(label), "a")
		m.Topology.Subtopologies[0] = sub
		m.beat(label)
		s.streamsDescribed(label, m.Group)
	})
	s.reader(s.unique("delayed"), "a").beat("initial delay")
}

func streamsOffsets(s *script) {
	group := s.streamsGroup("g")
	m := s.reader(group, "a")
	m.beat("")
	s.reader(group, "b").beat("")
	m.beat("")
	x := s.transactor("x")
	x.addOffsets(group)
	for _, member := range []string{"a", "b", "c", ""} {
		for _, epoch := range []int32{-1, 1, 2, 3, 4} {
			label := fmt.Sprintf("%q at %d", member, epoch)
			for _, version := range []int16{8, 10} {
				req := commitRequest(s, group, "trimmed", 0, 5)
				req.Version, req.MemberID, req.Generation = version, member, epoch
				s.do(label, req)
			}
			for _, version := range []int16{5, 6} {
				req := x.commitRequest(group, "trimmed", 0, 6)
				req.Version, req.MemberID, req.Generation = version, member, epoch
				final(s, label, req, commitCode)
			}
			s.do(label, &kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{{Group: group, MemberID: &member, MemberEpoch: epoch}}})
		}
	}
	c := s.newConsumer(s.unique("consumers"), "c", "trimmed")
	c.beat("")
	stale := x.commitRequest(c.group, "trimmed", 0, 6)
	stale.MemberID, stale.Generation = c.id, c.epoch+1
	final(s, "of a consumer group", stale, commitCode)
	x.end("", true)
	s.do("delete", &kmsg.OffsetDeleteRequest{Group: group, Topics: []kmsg.OffsetDeleteRequestTopic{
		{Topic: "trimmed", Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{}}},
		{Topic: "base", Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{}}},
	}})
}

func streamsAndOthers(s *script) {
	group := s.streamsGroup("g")
	classic, m := s.stable(group), s.reader(group, "a")
	s.do("", classic.commitRequest(2))
	m.beat("into a classic group")
	s.streamsDescribed("classic", group)
	s.do("", classic.leaveRequest())
	m.beat("into an empty classic group")
	s.offsetsOf("offsets stay", group)
	s.described("as classic", group)
	s.consumersDescribed("as consumers", group)
	s.do("classic joins", joinRequest(group, "", "range"))
	classic.beat("classic heartbeat")
	s.do("delete", &kmsg.DeleteGroupsRequest{Groups: []string{group}})
	m.beat("leave", atEpoch(-1))
	s.newConsumer(group, "c", "base").beat("consumer joins")
	s.stable(group)
	s.streamsDescribed("classic again", group)
	s.offsetsOf("offsets stay again", group)
	s.reader("first", "a").beat("into a consumer group")
}

func streamsDescription(s *script) {
	type update = kmsg.StreamsGroupTopologyDescriptionUpdateRequest
	m := s.reader(s.streamsGroup("g"), "a")
	s.do("no such group", m.Description())
	m.beat("asked")
	each(map[string]func(*update){
		"no member":      func(r *update) { r.MemberID = "" },
		"unknown member": func(r *update) { r.MemberID = "b" },
		"other epoch":    func(r *update) { r.TopologyEpoch = 1 },
		"unknown node":   func(r *update) { r.TopologyDescription.Subtopologies[0].Nodes[0].NodeType = 9 },
		"global sink":    func(r *update) { r.TopologyDescription.GlobalStores[0].Processor.NodeType = 3 },
	}, func(label string, change func(*update)) {
		req := m.Description()
		change(req)
		s.do(label, req)
	})
	s.do("right", m.Description())
	m.beat("not asked")
	s.streamsDescribed("stored", m.Group)
	m.beat("leave", atEpoch(-1))
	s.do("delete", &kmsg.DeleteGroupsRequest{Groups: []string{m.Group}})
	s.streamsDescribed("deleted", m.Group)
}

func streamsConfigs(s *script) {
	each(map[string][]string{
		"session.timeout.ms": {"44999", "45000", "60001"}, "heartbeat.interval.ms": {"4999", "15000", "15001"},
		"num.standby.replicas": {"-1", "2", "3"}, "num.warmup.replicas": {"-1", "0", "21"},
		"assignment.interval.ms": {"-1", "15001"}, "task.offset.interval.ms": {"14999", "15000"},
		"initial.rebalance.delay.ms": {"-1"}, "acceptable.recovery.lag": {"-1", "0"},
		"assignor.name": {"sticky", "range"}, "rack.aware.assignment.tags": {"", "a,b", "a,a", "a,,b"},
	}, func(name string, values []string) {
		for _, value := range values {
			req := alterRequest(kmsg.ConfigResourceTypeGroupConfig, s.unique("g"), "streams."+name, value)
			req.ValidateOnly = true
			s.do(name+"="+value, req)
		}
	})
}
