// SPDX-License-Identifier: Apache-2.0

package difftest

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/broker/internal/share/sharetest"
)

func shareCases() []testCase {
	return []testCase{
		{name: "share members", key: kmsg.ShareGroupHeartbeat, run: shareMembers},
		{name: "share records", key: kmsg.ShareFetch, run: shareRecords},
		{name: "share sessions", key: kmsg.ShareFetch, run: shareSessions},
		{name: "share acknowledgements", key: kmsg.ShareAcknowledge, run: shareAcknowledgements},
		{name: "share offsets", key: kmsg.DescribeShareGroupOffsets, run: shareOffsets},
		{name: "share limits", once: true, run: shareLimits},
		{name: "share dead letters", once: true, run: shareDeadLetters},
		{name: "share configs", once: true, run: shareConfigs},
	}
}

// A sharer is a member of a share group, with a connection of its own.
type sharer struct {
	sharetest.Member
	s *script
}

// newSharer makes a topic with batches of some sizes, and a group with one member that begins at the earliest offset.
func (s *script) newSharer(sizes []int, configs ...string) *sharer {
	m := &sharer{sharetest.Member{Group: s.unique("g"), ID: "a", Topic: s.unique("t")}, s}
	s.createTopic(m.Topic, 1)
	m.TopicID = s.id(m.Topic)
	for _, n := range sizes {
		s.fill(m.Topic, 0, batchAt(1000, slices.Repeat([]string{"v"}, n)...))
	}
	changes := []change{{name: "share.auto.offset.reset", value: "earliest"}}
	for c := range slices.Chunk(configs, 2) {
		changes = append(changes, change{name: c[0], value: c[1]})
	}
	s.do("", changeRequest(kmsg.ConfigResourceTypeGroupConfig, m.Group, changes...))
	s.shown("", kmsg.ConfigResourceTypeGroupConfig, m.Group, changes[0].name, changes[0].value)
	s.heeded(m.Group)
	s.coordinator(m.Group)
	m.join()
	return m
}

// join waits for an assignment: Kafka gives none before it has stored the share partitions.
func (m *sharer) join() {
	m.s.until("an assignment", func() bool {
		a := m.beat("").Assignment
		return a != nil && len(a.TopicPartitions) > 0
	})
}

func (m *sharer) other(id string) *sharer {
	o := *m
	o.ID, o.Epoch, o.Session = id, 0, 0
	return &o
}

func (m *sharer) do(label string, req kmsg.Request) kmsg.Response {
	return m.s.start(m.ID, label, req).wait()
}

func (m *sharer) beat(label string) *kmsg.ShareGroupHeartbeatResponse {
	resp := do[*kmsg.ShareGroupHeartbeatResponse](m.s, label, m.Heartbeat())
	m.Epoch = resp.MemberEpoch
	return resp
}

// take fetches until it gets records, and keeps that answer: Kafka loads and releases records in its own time.
func (m *sharer) take(label string, req *kmsg.ShareFetchRequest) (resp *kmsg.ShareFetchResponse) {
	req.MaxWaitMillis = 50
	before := m.s.trace
	m.s.until("records", func() bool {
		if resp != nil {
			m.s.trace, req.ShareSessionEpoch, m.Session = before, m.Session, m.Session+1
		}
		resp, _ = m.do(label, req).(*kmsg.ShareFetchResponse)
		return resp != nil && len(resp.Topics) > 0 && len(resp.Topics[0].Partitions[0].AcquiredRecords) > 0
	})
	return resp
}

func shareMembers(s *script) {
	a := s.newSharer(nil)
	for topic := a.Topic; a.Epoch > 0 && a.Epoch < 5; a.Topic = topic { // Kafka has spent an epoch on the share partitions
		a.Topic = fmt.Sprint("missing-", a.Epoch)
		a.beat("")
	}
	a.beat("")
	b := a.other("b")
	describe := &kmsg.ShareGroupDescribeRequest{GroupIDs: []string{a.Group, "simple", "nobody", ""}, IncludeAuthorizedOperations: true}
	b.beat("second member")
	a.beat("first member")
	s.do("two members", describe)
	each(map[string]func(*kmsg.ShareGroupHeartbeatRequest){
		"nothing new":    func(r *kmsg.ShareGroupHeartbeatRequest) { r.SubscribedTopicNames = nil },
		"previous epoch": func(r *kmsg.ShareGroupHeartbeatRequest) { r.MemberEpoch-- },
		"later epoch":    func(r *kmsg.ShareGroupHeartbeatRequest) { r.MemberEpoch++ },
		"epoch -2":       func(r *kmsg.ShareGroupHeartbeatRequest) { r.MemberEpoch = -2 },
		"joins again":    func(r *kmsg.ShareGroupHeartbeatRequest) { r.MemberEpoch = 0 },
		"no topics":      func(r *kmsg.ShareGroupHeartbeatRequest) { r.MemberEpoch, r.SubscribedTopicNames = 0, nil },
		"unknown member": func(r *kmsg.ShareGroupHeartbeatRequest) { r.MemberID = "c" },
		"no member id":   func(r *kmsg.ShareGroupHeartbeatRequest) { r.MemberID = "" },
		"long member id": func(r *kmsg.ShareGroupHeartbeatRequest) { r.MemberID = strings.Repeat("m", 37) },
		"no group":       func(r *kmsg.ShareGroupHeartbeatRequest) { r.GroupID = "" },
		"unknown group":  func(r *kmsg.ShareGroupHeartbeatRequest) { r.GroupID = "nobody" },
		"classic group":  func(r *kmsg.ShareGroupHeartbeatRequest) { r.GroupID, r.MemberEpoch = "simple", 0 },
		"empty rack":     func(r *kmsg.ShareGroupHeartbeatRequest) { r.RackID = new("") },
	}, func(label string, edit func(*kmsg.ShareGroupHeartbeatRequest)) {
		req := a.Heartbeat()
		edit(req)
		s.do(label, req)
	})
	s.do("commit", commitRequest(s, a.Group, a.Topic, 0, 0))
	s.do("consumer", s.newConsumer(a.Group, "c", a.Topic).request())
	s.do("delete with members", &kmsg.DeleteGroupsRequest{Groups: []string{a.Group}})
	b.Topic = "missing"
	b.beat("missing topic")
	for _, m := range []*sharer{a, b} {
		m.Epoch = -1
		m.beat("leave")
	}
	s.do("empty", describe)
	s.do("delete", &kmsg.DeleteGroupsRequest{Groups: []string{a.Group}})
	s.do("deleted", describe)
	s.do("offsets of the deleted", a.Offsets())
}

func shareRecords(s *script) {
	a := s.newSharer([]int{3, 3, 3, 3, 3, 3})
	b := a.other("b")
	a.take("whole batches", a.Fetch(4, ""))
	req := b.Fetch(6, "")
	req.BatchSize = 2
	b.take("short ranges", req)
	a.do("all types", a.Acknowledge("0-5:arrxga"))
	b.take("released, then new", b.Fetch(3, ""))
	req = a.Fetch(10, "6-6:a")
	req.MaxBytes = 1
	a.take("one byte, and the lock of another", req)
	a.do("nothing left", a.Fetch(10, "15-17:a"))
	b.Session = -1
	b.do("close", b.Fetch(10, "1-2:a 6-11:a"))
	a.take("released by the close", a.Fetch(10, ""))
	s.on(a.ID).close()
	b.take("", b.Fetch(10, "")) // a disconnect releases them; Kafka calls this third delivery the second now and then
}

func shareSessions(s *script) {
	a := s.newSharer([]int{3})
	a.take("open", a.Fetch(1, ""))
	each(map[string]func(*kmsg.ShareFetchRequest){
		"null group":        func(r *kmsg.ShareFetchRequest) { r.GroupID = nil },
		"null member":       func(r *kmsg.ShareFetchRequest) { r.MemberID = nil },
		"empty member":      func(r *kmsg.ShareFetchRequest) { r.MemberID = new("") },
		"no session":        func(r *kmsg.ShareFetchRequest) { r.ShareSessionEpoch = 1 },
		"close no session":  func(r *kmsg.ShareFetchRequest) { r.ShareSessionEpoch = -1 },
		"wrong epoch":       func(r *kmsg.ShareFetchRequest) { r.MemberID, r.ShareSessionEpoch = &a.ID, 7 },
		"unknown topic":     func(r *kmsg.ShareFetchRequest) { r.Topics[0].TopicID = s.id("missing") },
		"unknown partition": func(r *kmsg.ShareFetchRequest) { r.Topics[0].Partitions[0].Partition = 9 },
		"no partitions":     func(r *kmsg.ShareFetchRequest) { r.Topics = nil },
		"renew and fetch":   func(r *kmsg.ShareFetchRequest) { r.IsRenewAck = true },
	}, func(label string, edit func(*kmsg.ShareFetchRequest)) {
		m := a.other(label)
		req := m.Fetch(1, "")
		edit(req)
		m.do(label, req)
	})
	a.do("open with acknowledgements", a.other("b").Fetch(1, "0-0:a"))
	a.do("open by an acknowledgement", a.other("b").Acknowledge("0-0:a"))
	a.do("no news", a.Fetch(1, ""))
	s.fill(a.Topic, 0, batchAt(2000, "late"))
	req := a.Fetch(1, "")
	req.Topics = nil
	a.take("remembered", req)
	s.fill(a.Topic, 0, batchAt(2000, "later"))
	req = a.Fetch(1, "")
	req.Topics, req.ForgottenTopicsData = nil, []kmsg.ShareFetchRequestForgottenTopicsData{{TopicID: a.TopicID, Partitions: []int32{0}}}
	a.do("forgotten", req)
	a.Session = 0
	a.take("opened again", a.Fetch(10, ""))
	a.do("locks of the old session", a.Acknowledge("0-4:a"))
}

func shareAcknowledgements(s *script) {
	a := s.newSharer([]int{5, 5})
	a.take("", a.Fetch(10, ""))
	for i, acks := range []string{
		"3-2:a", "4-5:a 0-1:a", "0-1:", "0-2:aa", "0-0:?", "0-10:a", "20-20:a", "0-9:n", "5-5:a", "5-5:a", "0-1:a 5-5:a", "0-1:a", "0-1:r",
		"0-4:a", "6-9:x", "10-10:a",
	} {
		a.do(fmt.Sprint(i, " ", acks), a.Acknowledge(acks))
	}
	a.TopicID = s.id("missing")
	a.do("unknown topic", a.Acknowledge("0-0:a"))
}

func shareOffsets(s *script) {
	a := s.newSharer([]int{5, 5})
	named := a.Offsets()
	named.Groups[0].Topics = []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{
		{Topic: a.Topic, Partitions: []int32{0}}, {Topic: "base", Partitions: []int32{0}}, {Topic: "missing", Partitions: []int32{0}},
	}
	s.do("before a fetch", a.Offsets())
	a.take("", a.Fetch(1, ""))
	a.do("", a.Acknowledge("0-4:raxaa"))
	s.do("in flight", named)
	s.do("reset with members", a.Reset(2))
	s.do("delete with members", a.Forget())
	a.Epoch = -1
	a.beat("")
	s.do("reset", a.Reset(7))
	s.do("after the reset", a.Offsets())
	s.do("delete", a.Forget())
	s.do("delete again", a.Forget())
	s.do("after the deletion", a.Offsets())
	for _, m := range []sharetest.Member{
		{Group: a.Group, Topic: "missing"}, {Group: "simple", Topic: a.Topic}, {Topic: a.Topic}, {Group: s.unique("new"), Topic: a.Topic},
	} {
		s.do("delete "+m.Group, m.Forget())
		s.do("reset "+m.Group, m.Reset(3))
		s.do("describe "+m.Group, m.Offsets())
	}
	a.Group, a.Session = s.unique("new"), 0
	a.take("within a batch", a.Fetch(1, ""))
}

func shareLimits(s *script) {
	a := s.newSharer([]int{60, 60, 60}, "share.partition.max.record.locks", "100", "share.renew.acknowledge.enable", "false")
	a.take("up to the limit", a.Fetch(500, ""))
	a.do("renew", a.Acknowledge("0-0:n"))
	a.do("", a.Acknowledge("1-119:a"))
	a.do("held up by one record", a.Fetch(500, ""))
	a.do("", a.Acknowledge("0-0:a"))
	for range 2 {
		req := a.Fetch(7, "")
		req.ShareAcquireMode = 1
		a.take("record limit", req)
	}
}

// shareDeadLetters releases all that it gets, until each record is given up.
func shareDeadLetters(s *script) {
	letters := "dlq." + s.unique("t")
	s.createTopic(letters, 1, "errors.deadletterqueue.group.enable", "true")
	a := s.newSharer([]int{8}, "errors.deadletterqueue.topic.name", letters, "errors.deadletterqueue.copy.record.enable", "true")
	for i, left := 0, 7; left > 0; i++ {
		resp := a.take(fmt.Sprint("fetch ", i), a.Fetch(100, ""))
		acks := ""
		for _, r := range resp.Topics[0].Partitions[0].AcquiredRecords {
			if acks += fmt.Sprintf(" %d-%d:r", r.FirstOffset, r.LastOffset); r.DeliveryCount == 5 {
				left--
			}
		}
		if i == 0 {
			acks = "0-6:r 7-7:x"
		}
		a.do("", a.Acknowledge(acks))
	}
	fields := map[string]string{}
	s.until("dead letters", func() bool {
		data := ask[*kmsg.FetchResponse](s, s.fetchRequest(letters, 0, 0)).Topics[0].Partitions[0].RecordBatches
		for h, err := seglog.ParseHeader(data); err == nil; h, err = seglog.ParseHeader(data) {
			_ = seglog.EachRecord(data, func(r seglog.Record) error {
				fields[fmt.Sprintf("%s", r.Headers)] = fmt.Sprintf("%q %q", r.Key, r.Value)
				return nil
			})
			data = data[h.Length:]
		}
		return len(fields) == 8
	})
	s.record("Fetch", 0, "dead letters", fields)
}

func shareConfigs(s *script) {
	each(map[string]string{
		"share.auto.offset.reset":           "none EARLIEST by_duration by_duration:P by_duration:PT by_duration:P1M by_duration:-PT1H by_duration:pt1.5s by_duration:P1DT2H",
		"share.delivery.count.limit":        "1 2 10 11",
		"share.heartbeat.interval.ms":       "4999 15000 15001",
		"share.isolation.level":             "read_committed committed",
		"share.partition.max.record.locks":  "99 4000 4001",
		"share.record.lock.duration.ms":     "14999 15000 60001",
		"share.session.timeout.ms":          "44999 60000 60001",
		"errors.deadletterqueue.topic.name": "__letters letters",
	}, func(name, values string) {
		for value := range strings.FieldsSeq(values) {
			req := changeRequest(kmsg.ConfigResourceTypeGroupConfig, s.unique("g"), change{name: name, value: value})
			req.ValidateOnly = true
			s.do(name+"="+value, req)
		}
	})
}
