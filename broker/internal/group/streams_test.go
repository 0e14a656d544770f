// SPDX-License-Identifier: Apache-2.0

package group

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/group/tasks"
	"github.com/millrace/millrace/internal/testkit/streamstest"
)

// A streamsBench is a core with its log, and the topics of the word count "app".
type streamsBench struct {
	t      testing.TB
	core   *core
	cfg    conf.Streams
	topics *Topics
	end    int64 // of each changelog
	now    time.Time
	log    []Record
}

type streamsBeat = kmsg.StreamsGroupHeartbeatRequest

func newStreamsBench(t testing.TB) *streamsBench {
	b := &streamsBench{t: t, cfg: new(conf.Defaults).ForStreams(nil), now: time.UnixMilli(1e12)}
	b.cfg.InitialDelay, b.cfg.AssignmentInterval = 0, 0
	b.setPartitions(2)
	b.load()
	return b
}

func (b *streamsBench) setPartitions(n int32) {
	b.topics = NewTopics([]Topic{{"lines", [16]byte{1}, n}, {"app-words-repartition", [16]byte{2}, n}, {"app-counts-changelog", [16]byte{3}, n}})
}

// load replaces the core by a replay of the log.
func (b *streamsBench) load() {
	b.core = newCore(Config{
		Streams:   func(string) conf.Streams { return b.cfg },
		EndOffset: func(string, int32) (int64, bool) { return b.end, true },
	})
	for _, r := range b.log {
		if err := b.core.replay(r.Key, r.Value); err != nil {
			b.t.Fatal(err)
		}
	}
	b.core.topics = b.topics
	b.core.loaded(b.now)
}

// compact keeps the last record of each key among the first n, unless that is a tombstone.
func (b *streamsBench) compact(n int) {
	last := make(map[string]int)
	for i, r := range b.log[:n] {
		last[string(r.Key)] = i
	}
	var kept []Record
	for i, r := range b.log {
		if i >= n || last[string(r.Key)] == i && r.Value != nil {
			kept = append(kept, r)
		}
	}
	b.log = kept
}

// restart compacts the first n records, and expects a replay to bring the same group.
func (b *streamsBench) restart(n int) {
	b.t.Helper()
	want := b.describe()
	b.compact(min(n, len(b.log)))
	b.load()
	volatile := cmpopts.IgnoreFields(kmsg.StreamsGroupDescribeResponseGroupMember{}, "TaskOffsets", "TaskEndOffsets")
	if diff := cmp.Diff(want, b.describe(), volatile, cmpopts.IgnoreTypes(kmsg.Tags{})); diff != "" {
		b.t.Fatalf("the group (-before +after the restart):\n%s", diff)
	}
}

// step returns the reply to ev, if there is one.
func (b *streamsBench) step(ev event) any {
	b.core.topics = b.topics
	fx := b.core.step(b.now, ev)
	if b.log = append(b.log, fx.records...); len(fx.replies) == 0 {
		return nil
	}
	return fx.replies[0].body
}

func (b *streamsBench) wait(d time.Duration) {
	b.now = b.now.Add(d)
	b.step(nil)
}

func (b *streamsBench) describe() kmsg.StreamsGroupDescribeResponseGroup {
	return b.step(streamsDescribeEvent{group: "app", description: true}).(kmsg.StreamsGroupDescribeResponseGroup)
}

// send sends a heartbeat of m, which does not see the answer.
func (b *streamsBench) send(m *streamstest.Member, changes ...func(*streamsBeat)) *kmsg.StreamsGroupHeartbeatResponse {
	req := m.Heartbeat()
	req.Version = 1
	for _, change := range changes {
		change(req)
	}
	if f := checkStreamsHeartbeat(req); f.code != errNone {
		b.t.Fatal(f.text)
	}
	return b.step(streamsHeartbeatEvent{req: req}).(streamsReply).resp
}

func (b *streamsBench) beat(m *streamstest.Member, changes ...func(*streamsBeat)) *kmsg.StreamsGroupHeartbeatResponse {
	resp := b.send(m, changes...)
	m.Obey(resp)
	return resp
}

func (b *streamsBench) settle(members ...*streamstest.Member) {
	b.t.Helper()
	for _, m := range slices.Repeat(members, 4) {
		b.expect("error of "+m.ID, b.beat(m).ErrorCode, errNone)
	}
	b.expect("state", b.describe().State, "Stable")
}

// commit commits the input of a task.
func (b *streamsBench) commit(m *streamstest.Member, id tasks.ID) int16 {
	topic := map[string]string{"0": "lines", "1": "app-words-repartition"}[id.Subtopology]
	req := &kmsg.OffsetCommitRequest{Version: 9, Group: "app", MemberID: m.ID, Generation: m.Epoch, Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: id.Partition}}},
	}}
	resp := b.step(commitEvent{req: req, names: []string{topic}, codes: []int16{errNone}})
	return resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
}

func (b *streamsBench) expect(what string, got, want any) {
	b.t.Helper()
	if got != want {
		b.t.Fatalf("%s = %v, want %v", what, got, want)
	}
}

func wordCounter(id string) *streamstest.Member { return streamstest.NewMember("app", id, "lines") }

func staticCounter(id, instance string) *streamstest.Member {
	m := wordCounter(id)
	m.Instance, m.Process = &instance, instance
	return m
}

func tasksOf(m *streamstest.Member) tasks.Set {
	return tasks.NewSet(m.Tasks.ActiveTasks, m.Tasks.StandbyTasks, m.Tasks.WarmupTasks)
}

func leaving(r *streamsBeat) {
	if r.MemberEpoch, r.Topology = epochLeave, nil; r.InstanceID != nil {
		r.MemberEpoch = epochLeaveStatic
	}
}

// restoredTo reports an offset for each standby and warm-up task.
func restoredTo(offset int64) func(*streamsBeat) {
	return func(r *streamsBeat) {
		r.TaskOffsets = []kmsg.TaskOffset{}
		for id := range tasks.NewSet(nil, r.StandbyTasks, r.WarmupTasks) {
			r.TaskOffsets = append(r.TaskOffsets, kmsg.TaskOffset{SubtopologyID: id.Subtopology, Partition: id.Partition, Offset: offset})
		}
	}
}

// movingTask is the stateful task that a second member gets.
var movingTask = tasks.ID{Subtopology: "1", Partition: 1}

func TestStreamsTaskMovesWhenItsWarmupHasCaughtUp(t *testing.T) {
	b, old, fresh := newStreamsBench(t), wordCounter("a"), wordCounter("b")
	b.end, b.cfg.Standbys = 50_000, 1
	roles := func(when string, want ...tasks.Role) {
		t.Helper()
		b.expect("roles "+when, [2]tasks.Role{tasksOf(old)[movingTask], tasksOf(fresh)[movingTask]}, [2]tasks.Role(want))
	}
	b.settle(old, fresh)
	b.restart(len(b.log))
	b.beat(fresh, restoredTo(39_999))
	b.settle(old, fresh)
	roles("with too much lag", tasks.Active, tasks.Warmup)
	b.beat(fresh, restoredTo(40_000))
	b.beat(old)
	b.beat(fresh)
	roles("before the confirmation", tasks.Standby, tasks.Warmup)
	zombie := *old
	b.expect("last commit", b.commit(old, movingTask), errNone)
	b.settle(old, fresh)
	roles("at the end", tasks.Standby, tasks.Active)
	b.expect("late commit", b.commit(&zombie, movingTask), errStaleMemberEpoch)
}

func TestStreamsMemberOfVersion0GetsNoWarmup(t *testing.T) {
	b := newStreamsBench(t)
	b.end = 50_000
	b.beat(wordCounter("a"))
	b.beat(wordCounter("b"), func(r *streamsBeat) { r.Version = 0 })
	b.expect("subtopologies in its target", len(b.describe().Members[1].TargetAssignment.ActiveTasks), 2)
}

func TestStreamsMemberThatKeepsRevokedTasksIsRemoved(t *testing.T) {
	b, stuck := newStreamsBench(t), wordCounter("a")
	b.beat(stuck, func(r *streamsBeat) { r.RebalanceTimeoutMillis = 10_000 })
	b.beat(wordCounter("b"))
	b.send(stuck)
	b.restart(0)
	b.wait(9 * time.Second)
	b.expect("error in time", b.send(stuck).ErrorCode, errNone)
	b.wait(time.Second)
	b.expect("error afterwards", b.send(stuck).ErrorCode, errUnknownMemberID)
}

func TestStreamsAssignmentWaitsForItsDelays(t *testing.T) {
	b, m := newStreamsBench(t), wordCounter("a")
	b.cfg.InitialDelay, b.cfg.AssignmentInterval = 3*time.Second, time.Second
	b.expect("status", b.beat(m).Status[0].StatusCode, tasks.AssignmentDelayed)
	b.wait(3 * time.Second)
	b.settle(m)
	b.expect("status", b.beat(wordCounter("b")).Status[0].StatusCode, tasks.AssignmentDelayed)
	b.wait(time.Second)
	b.beat(m)
	b.expect("tasks", len(tasksOf(m)), 2)
}

func TestStreamsShutdownLastsUntilAllHaveStopped(t *testing.T) {
	b, failed, other := newStreamsBench(t), staticCounter("a", "one"), wordCounter("b")
	b.settle(failed, other)
	b.beat(failed, leaving, func(r *streamsBeat) { r.ShutdownApplication = true })
	b.expect("status", b.beat(other).Status[0].StatusCode, tasks.ShutdownApplication)
	b.beat(other, leaving)
	b.expect("statuses of the next run", len(b.beat(staticCounter("c", "one")).Status), 0)
}

func TestStreamsGroupThatHasStoppedTakesANewTopology(t *testing.T) {
	b, old, next := newStreamsBench(t), staticCounter("a", "one"), staticCounter("b", "two")
	next.Topology.Subtopologies = next.Topology.Subtopologies[:1]
	b.settle(old)
	b.commit(old, movingTask)
	b.step(streamsDescriptionEvent{req: old.Description()})
	b.expect("error beside the old version", b.beat(next).ErrorCode, errInvalidRequest)
	b.beat(old, leaving)
	b.settle(next)
	b.restart(len(b.log))
	b.expect("tasks", len(tasksOf(next)), 2)
	b.expect("offsets", len(b.step(fetchEvent{group: "app", epoch: -1, all: true}).([]fetched)), 1)
	b.expect("has the old description", b.describe().TopologyDescription != nil, false)
}

func TestStreamsDescriptionIsAskedForUntilItComes(t *testing.T) {
	b, m := newStreamsBench(t), wordCounter("a")
	b.expect("asked first", b.beat(m).TopologyDescriptionRequired, true)
	b.expect("asked again at once", b.beat(m).TopologyDescriptionRequired, false)
	b.wait(askAgainAfterSilence)
	b.expect("asked again later", b.beat(m).TopologyDescriptionRequired, true)
	b.step(streamsDescriptionEvent{req: m.Description()})
	b.restart(len(b.log))
	b.expect("asked after a restart", b.beat(m).TopologyDescriptionRequired, false)
	b.expect("a new member is asked", b.beat(wordCounter("b")).TopologyDescriptionRequired, true)
}

func TestStreamsRefusalsLeaveNoRecord(t *testing.T) {
	b, m, long := newStreamsBench(t), wordCounter("a"), strings.Repeat("x", maxString)
	b.beat(m)
	records, description := len(b.log), m.Description()
	subtopologies := &description.TopologyDescription.Subtopologies
	(*subtopologies)[0].SubtopologyID = long
	*subtopologies = slices.Repeat(*subtopologies, 31)
	offsets := slices.Repeat([]kmsg.TaskOffset{{SubtopologyID: long}}, 31)
	large := streamstest.NewMember("other", "a", "t")
	changelog := &large.Topology.Subtopologies[1].StateChangelogTopics[0]
	for i := range 31 {
		changelog.Configs = append(changelog.Configs, kmsg.TopicInfoConfig{Key: strconv.Itoa(i), Value: long})
	}
	b.expect("long description", b.step(streamsDescriptionEvent{req: description}).(fault).code, errStreamsDescriptionFailed)
	b.expect("long rack", b.beat(m, func(r *streamsBeat) { r.RackID, r.ProcessID = &long, &long }).ErrorCode, errInvalidRequest)
	b.expect("long offsets", b.beat(m, func(r *streamsBeat) { r.TaskOffsets = offsets }).ErrorCode, errInvalidRequest)
	b.expect("long topology", b.beat(large).ErrorCode, errStreamsInvalidTopology)
	b.cfg.MaxSize = 1
	b.expect("one too many", b.beat(wordCounter("b")).ErrorCode, errGroupMaxSizeReached)
	b.beat(m)
	b.expect("records", len(b.log), records)
}

func TestStreamsGroupExpiresWithItsOffsets(t *testing.T) {
	const retention = 8 * 24 * time.Hour
	b, m := newStreamsBench(t), wordCounter("a")
	b.cfg.SessionTimeout = retention + time.Hour
	b.beat(m)
	b.commit(m, movingTask)
	b.wait(retention)
	b.expect("offsets while it runs", len(b.step(fetchEvent{group: "app", epoch: -1, all: true}).([]fetched)), 1)
	b.beat(m, leaving)
	b.wait(retention)
	b.restart(len(b.log))
	b.expect("records after compaction", len(b.log), 0)
}

func TestStreamsGroupKeepsItsTypeWhereverCompactionEnds(t *testing.T) {
	b := newStreamsBench(t)
	check := func(want string) {
		log := b.log
		for n := len(log); n >= 0; n-- {
			b.log = log
			b.restart(n)
			b.expect("type", b.step(listEvent{}).([]kmsg.ListGroupsResponseGroup)[0].GroupType, want)
		}
	}
	for range 2 {
		m := wordCounter("a")
		b.settle(m)
		b.commit(m, movingTask)
		check("streams")
		b.beat(m, leaving)
		join := joinRequest("app", "")
		join.Version = 3
		b.step(joinEvent{token: 1, req: join, fresh: "1"})
		b.wait(time.Minute) // the join phase ends
		b.wait(time.Hour)   // and the session
		check("classic")
	}
}

// Whatever a record of the log says, the group goes on serving.
func FuzzStreamsReplay(f *testing.F) {
	seeds, m := newStreamsBench(f), staticCounter("a", "one")
	m.Port = 80
	seeds.settle(m, wordCounter("b"))
	seeds.step(streamsDescriptionEvent{req: m.Description()})
	for _, r := range seeds.log {
		f.Add(r.Key, r.Value)
	}
	f.Fuzz(func(t *testing.T, key, value []byte) {
		b := newStreamsBench(t)
		if b.core.replay(key, value) != nil {
			return
		}
		b.log = append(slices.Clone(seeds.log), Record{Key: key, Value: value})
		b.load()
		b.send(m)
		b.send(wordCounter("c"))
		b.describe()
		b.wait(time.Hour)
		b.load()
	})
}
