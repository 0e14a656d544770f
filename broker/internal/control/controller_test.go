// SPDX-License-Identifier: Apache-2.0

package control_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/broker/internal/control"
	"github.com/millrace/millrace/broker/internal/isr"
	"github.com/millrace/millrace/broker/internal/meta"
)

const session = 3 * time.Second

var partition = meta.PartitionID{Topic: meta.ID{1}}

// A scene has a controller, brokers that follow it at once, and the topic t with one partition.
type scene struct {
	t     *testing.T
	c     *control.Controller
	now   time.Time
	m     *meta.Image
	beats map[int32]*control.Heartbeat // of the brokers that run
	last  map[int32]*control.Heartbeat
}

func newScene(t *testing.T, brokers int32, replicas ...int32) *scene {
	s := &scene{t: t, now: time.Unix(1000, 0), m: &meta.Image{Offset: 1}, beats: map[int32]*control.Heartbeat{}, last: map[int32]*control.Heartbeat{}}
	s.c = control.New(control.Config{SessionTimeout: session, MinISR: 2, PreferredInterval: time.Minute, InternalReplicas: 3}, s.now)
	for id := range brokers {
		s.startEmpty(id + 1)
	}
	s.step(meta.Topic{Name: "t", ID: partition.Topic, Partitions: 1}, control.NewPartition(s.m, partition, replicas))
	return s
}

// step has the controller decide on a change, and on heartbeats until nothing changes any more.
func (s *scene) step(change ...meta.Record) {
	s.t.Helper()
	for range 10 {
		for _, h := range s.beats {
			h.Sequence++
			h.Known, h.Applied = s.m.Offset, s.m.Offset
			s.c.Heard(s.now, s.m, h)
		}
		records, err := s.c.Decide(s.now, s.m, change)
		if err == nil {
			s.m, err = s.m.Apply(records...)
		}
		if err != nil {
			s.t.Fatal(err)
		}
		if change = nil; len(records) == 0 {
			return
		}
	}
	s.t.Fatal("the controller finds no end")
}

func (s *scene) run(id int32, self control.Identity) {
	h := &control.Heartbeat{Identity: self, New: self.Start == 1, Node: id, Addr: fmt.Sprint("b", id)}
	h.Phase, s.beats[id], s.last[id] = control.Serving, h, h
	s.step()
}

func (s *scene) startEmpty(id int32) {
	s.run(id, control.Identity{Directory: uint64(s.m.Offset + 1), Start: 1})
}

func (s *scene) restart(id int32, clean bool) {
	self := s.last[id].Identity
	if self.Start++; clean {
		self.CleanEpoch = s.epoch(id)
	}
	s.run(id, self)
}

func (s *scene) epoch(id int32) int64 {
	b, _ := s.m.Broker(id)
	return b.Epoch
}

func (s *scene) silence(ids ...int32) {
	for _, id := range ids {
		delete(s.beats, id)
		s.now = s.now.Add(session + 1)
		s.step()
	}
}

func (s *scene) state() meta.Partition {
	p, _ := s.m.Partition(partition)
	return p
}

// propose has the leader ask for an ISR.
func (s *scene) propose(ids ...int32) {
	p := isr.Proposal{PartitionID: partition, Epoch: s.state().Epoch}
	for _, id := range ids {
		p.ISR = append(p.ISR, isr.Member{ID: id, Epoch: s.epoch(id)})
	}
	s.beats[s.state().Leader].Proposals = []isr.Proposal{p}
	s.step()
}

func (s *scene) reportLog(id, epoch int32, end int64) {
	s.beats[id].Logs = []control.LogEnd{{PartitionID: partition, LeaderEpoch: s.state().LeaderEpoch, EpochEnd: isr.EpochEnd{Epoch: epoch, End: end}}}
	s.step()
}

func (s *scene) reassign(target ...int32) {
	s.t.Helper()
	next, err := control.Reassign(s.state(), target, control.Registered(s.m), true)
	if err != nil {
		s.t.Fatal(err)
	}
	s.step(next)
}

func (s *scene) want(state string) {
	s.t.Helper()
	p := s.state()
	got := fmt.Sprintf("leader %d of %v, isr %v", p.Leader, p.Replicas, p.ISR)
	if len(p.ELR)+len(p.LastKnownELR) > 0 {
		got += fmt.Sprintf(", elr %v %v", p.ELR, p.LastKnownELR)
	}
	if got != state {
		s.t.Errorf("%s; want %s", got, state)
	}
}

func TestAProposalCountsOnlyFromTheLeaderAndInItsPartitionEpoch(t *testing.T) {
	s := newScene(t, 3, 1, 2, 3)
	shrink := isr.Proposal{PartitionID: partition, Epoch: s.state().Epoch, ISR: []isr.Member{{ID: 1}, {ID: 2}}}
	s.beats[2].Proposals = []isr.Proposal{shrink}
	s.step()
	s.want("leader 1 of [1 2 3], isr [1 2 3]")
	s.propose(1, 2)
	s.want("leader 1 of [1 2 3], isr [1 2]")
	s.propose(1, 2, 3)
	s.beats[1].Proposals = []isr.Proposal{shrink}
	s.step()
	s.want("leader 1 of [1 2 3], isr [1 2 3]")
}

// KAFKA-14139: a broker that had come back with an empty disk was let into the ISR for a fetch of its earlier run.
func TestAFetchOfAnEarlierStartLetsNobodyIntoTheISR(t *testing.T) {
	s := newScene(t, 3, 1, 2, 3)
	before := s.epoch(3)
	s.silence(3)
	s.startEmpty(3)
	epoch := s.state().Epoch
	s.beats[1].Proposals = []isr.Proposal{{PartitionID: partition, Epoch: epoch, ISR: []isr.Member{{ID: 1}, {ID: 2}, {ID: 3, Epoch: before}}}}
	s.step()
	s.want("leader 1 of [1 2 3], isr [1 2]")
	if s.state().Epoch != epoch+1 {
		t.Error("the leader has got no answer")
	}
}

// KAFKA-18106: the leader epoch stayed after an unclean restart, so other records got the same offsets in it.
func TestEachRestartOfALeaderEndsItsEpoch(t *testing.T) {
	for _, clean := range []bool{true, false} {
		s := newScene(t, 1, 1)
		before := s.state().LeaderEpoch
		s.restart(1, clean)
		s.reportLog(1, 0, 5)
		if s.want("leader 1 of [1], isr [1]"); s.state().LeaderEpoch <= before {
			t.Errorf("clean %t: the leader epoch is still %d", clean, before)
		}
	}
}

func TestTheLastReplicaStandingIsNotElectedAfterAnUncleanStop(t *testing.T) {
	s := newScene(t, 3, 1, 2, 3)
	s.silence(3, 2)
	s.want("leader 1 of [1 2 3], isr [1], elr [2] []")
	s.restart(1, false)
	s.restart(3, true)
	s.reportLog(1, 0, 5)
	s.want("leader -1 of [1 2 3], isr [], elr [2] [1]")
	s.restart(2, true)
	s.want("leader 2 of [1 2 3], isr [2], elr [] [1]")
	s.propose(2, 3)
	s.want("leader 2 of [1 2 3], isr [2 3]")
}

func TestAfterUncleanStopsOfAllTheLongestLogOfThoseLastInSyncLeads(t *testing.T) {
	s := newScene(t, 3, 1, 2, 3)
	s.silence(3, 2, 1)
	for id := range int32(3) {
		s.restart(id+1, false)
	}
	s.reportLog(3, 7, 100) // it was not in sync: these records may never have been committed
	s.reportLog(1, 0, 5)
	s.want("leader -1 of [1 2 3], isr [], elr [] [1 2]")
	s.reportLog(2, 0, 6)
	s.want("leader 2 of [1 2 3], isr [2], elr [] [1]")
}

func TestAReplicaThatIsNotInSyncLeadsOnlyIfAskedFor(t *testing.T) {
	for _, how := range []string{"config", "request"} {
		s := newScene(t, 3, 1, 2, 3)
		s.silence(3, 2, 1)
		s.restart(3, true)
		s.reportLog(3, 0, 1)
		s.want("leader -1 of [1 2 3], isr [], elr [2 1] []")
		if how == "config" {
			s.step(meta.Configs{Scope: meta.ScopeCluster, Set: map[string]string{"unclean.leader.election.enable": "true"}})
		} else if next, err := control.Elect(s.m, s.state(), true); err == nil {
			s.step(next)
		}
		s.want("leader 3 of [1 2 3], isr [3]")
	}
}

func TestAnEmptyDiskIsNeverElected(t *testing.T) {
	s := newScene(t, 2, 1, 2)
	s.step(meta.Topic{Name: "t", ID: partition.Topic, Partitions: 1, Configs: map[string]string{"min.insync.replicas": "1"}})
	s.silence(2, 1)
	s.startEmpty(1)
	s.reportLog(1, -1, 0)
	s.want("leader -1 of [1 2], isr []")
}

func TestALowerMinISREndsTheELR(t *testing.T) {
	s := newScene(t, 3, 1, 2, 3)
	s.silence(3, 2)
	s.step(meta.Configs{Scope: meta.ScopeCluster, Set: map[string]string{"min.insync.replicas": "1"}})
	s.want("leader 1 of [1 2 3], isr [1]")
}

func TestABrokerThatDrainsKeepsOnlyWhatNobodyCanTakeOver(t *testing.T) {
	s := newScene(t, 3, 1, 2, 3)
	for id, want := range []string{"leader 2 of [1 2 3], isr [2 3]", "leader 3 of [1 2 3], isr [3], elr [2] []", "leader 3 of [1 2 3], isr [3], elr [2] []"} {
		s.beats[int32(id+1)].Phase = control.Draining
		s.step()
		s.want(want)
	}
}

func TestThePreferredLeaderComesBackOnceItIsInSync(t *testing.T) {
	s := newScene(t, 3, 1, 2, 3)
	s.restart(1, true)
	s.now = s.now.Add(time.Minute)
	s.step()
	s.want("leader 2 of [1 2 3], isr [2 3]")
	s.propose(1, 2, 3)
	s.now = s.now.Add(time.Minute)
	s.step()
	s.want("leader 1 of [1 2 3], isr [1 2 3]")
}

func TestAReassignmentAddsCatchesUpAndThenRemoves(t *testing.T) {
	s := newScene(t, 4, 1, 2, 3)
	s.reassign(4, 2, 3)
	s.want("leader 1 of [4 2 3 1], isr [1 2 3]")
	if _, err := control.Remove(s.m, 1); err == nil {
		t.Error("a broker with a replica was removed")
	}
	s.silence(2, 3)
	s.propose(1, 4)
	s.want("leader 1 of [4 2 3 1], isr [4 1]") // without 1 too few would be in sync
	s.restart(2, true)
	s.propose(1, 2, 4)
	s.want("leader 4 of [4 2 3], isr [4 2]")
	if _, err := control.Remove(s.m, 1); err != nil {
		t.Error(err)
	}
}

func TestACancelledReassignmentEndsTheLeaderEpoch(t *testing.T) {
	s := newScene(t, 4, 1, 2, 3)
	s.reassign(1, 2, 4)
	before := s.state().LeaderEpoch
	s.reassign()
	if s.want("leader 1 of [1 2 3], isr [1 2 3]"); s.state().LeaderEpoch == before {
		t.Error("broker 4 could go on fetching")
	}
}

func TestInternalTopicsGrowWithTheCluster(t *testing.T) {
	s := newScene(t, 1, 1)
	s.step(meta.Topic{Name: "t", ID: partition.Topic, Partitions: 1, Internal: true})
	for id := int32(2); id <= 4; id++ {
		s.startEmpty(id)
		s.propose(s.state().Replicas...)
	}
	if s.want("leader 1 of [1 2 3], isr [1 2 3]"); s.state().MinISR != 2 {
		t.Errorf("MinISR is %d", s.state().MinISR)
	}
}

func TestABrokerThatDoesNotFollowTheMetadataIsFenced(t *testing.T) {
	s := newScene(t, 3, 1, 2, 3)
	stuck := s.beats[1]
	delete(s.beats, 1)
	s.step(meta.ProducerIDs{Next: 1})
	for range 6 {
		s.now = s.now.Add(time.Second)
		stuck.Sequence++
		s.c.Heard(s.now, s.m, stuck)
		s.step()
	}
	s.want("leader 2 of [1 2 3], isr [2 3]")
}

func TestWhoIsRefusedAsAMember(t *testing.T) {
	s := newScene(t, 2, 1, 2)
	s.restart(1, true)
	own := s.last[1].Directory
	for want, h := range map[string]control.Heartbeat{
		"broker 1 is running at b1": {Identity: control.Identity{Directory: 999, Start: 1}, New: true, Node: 1},
		"broker 2 is running at b2": {Identity: control.Identity{Directory: 999, Start: 1}, New: true, Addr: "b2"},
		"removed from the cluster":  {Identity: control.Identity{Directory: 999, Start: 4}},
		"an old copy":               {Identity: control.Identity{Directory: own, Start: 1}},
		"not to broker 5":           {Identity: control.Identity{Directory: own, Start: 3}, Node: 5},
	} {
		if _, refusal := s.c.Heard(s.now, s.m, &h); !strings.Contains(refusal, want) {
			t.Errorf("%q, want %q", refusal, want)
		}
	}
}

func TestPlacementSpreadsLeadersReplicasAndRacks(t *testing.T) {
	m := new(meta.Image)
	for id := int32(1); id <= 6; id++ {
		m, _ = m.Apply(meta.Broker{ID: id, Directory: uint64(id), Rack: fmt.Sprint((id - 1) / 2)})
	}
	placed, err := control.Place(m, 60, 3)
	if err != nil {
		t.Fatal(err)
	}
	leaders, replicas, heirs := map[int32]int{}, map[int32]int{}, map[int32]bool{}
	for _, ids := range placed {
		racks := map[int32]bool{}
		for _, id := range ids {
			racks[(id-1)/2] = true
			replicas[id]++
		}
		if leaders[ids[0]]++; len(racks) != 3 {
			t.Errorf("%v are in %d racks", ids, len(racks))
		}
		if ids[0] == 1 {
			heirs[ids[1]] = true
		}
	}
	for id := int32(1); id <= 6; id++ {
		if leaders[id] != 10 || replicas[id] != 30 {
			t.Errorf("broker %d leads %d and has %d", id, leaders[id], replicas[id])
		}
	}
	if len(heirs) != 4 {
		t.Errorf("the partitions of broker 1 would go to %v", heirs)
	}
}

func TestABrokerThatWasHeardAfterAPauseHasOnlyOneSession(t *testing.T) {
	s := newScene(t, 3, 1, 2, 3)
	s.now = s.now.Add(time.Hour)
	s.step()
	s.c.Resume(s.now, time.Hour)
	s.silence(3)
	if b, _ := s.m.Broker(3); !b.Fenced {
		t.Error("broker 3 is not fenced after a session of silence")
	}
}
