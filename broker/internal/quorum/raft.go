// SPDX-License-Identifier: Apache-2.0

package quorum

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/millrace/millrace/broker/internal/control"
	"github.com/millrace/millrace/broker/internal/meta"
)

// storage is Raft's view of the disk. Its snapshot is built from the current metadata and not read from the disk, so
// that the snapshot includes the newest member.
type storage struct {
	*raft.MemoryStorage
	n *Node
}

// InitialState implements [raft.Storage].
func (s storage) InitialState() (*raftpb.HardState, *raftpb.ConfState, error) {
	state, _, err := s.MemoryStorage.InitialState()
	return state, s.n.members, err
}

// Snapshot implements [raft.Storage].
func (s storage) Snapshot() (*raftpb.Snapshot, error) {
	n := s.n
	term, err := s.Term(n.applied)
	if err != nil {
		return nil, err
	}
	image, err := meta.EncodeImage(n.image)
	return (&savedSnapshot{n.applied, term, n.members.GetVoters(), n.members.GetLearners(), image}).raft(), err
}

// raftLogger discards Raft's log lines. Raft's calls of Panic still panic.
var raftLogger = &raft.DefaultLogger{Logger: slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug)}

// openRaft starts Raft from the state on the disk.
func (n *Node) openRaft() (err error) {
	n.raft, err = raft.NewRawNode(&raft.Config{
		ID: n.self(), ElectionTick: electionTicks, HeartbeatTick: heartbeatTicks, Storage: storage{n.disk.memory, n}, Applied: n.applied,
		MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 16, CheckQuorum: true, PreVote: true,
		DisableProposalForwarding: true, StepDownOnRemoval: true, Logger: raftLogger,
	})
	return err
}

func (n *Node) stepRaft(now time.Time, b []byte) {
	m := new(raftpb.Message)
	if n.raft == nil || proto.Unmarshal(b, m) != nil {
		return // as if it was lost
	}
	// The leader knows of entries that this node has acknowledged but lacks, so the node's disk is an old copy.
	if m.GetType() == raftpb.MsgHeartbeat && m.GetTerm() >= n.term && m.GetCommit() > n.disk.lastIndex() {
		n.failure = errors.New(control.OldCopy)
		return
	}
	if n.raft.Step(m) != nil {
		return
	}
	if s := n.raft.BasicStatus(); s.Lead == m.GetFrom() || s.GetTerm() != n.term && s.RaftState == raft.StateFollower {
		n.campaignBackoff = n.ticks(electionTicks)
		n.campaign = now.Add(n.campaignBackoff + n.jitter(n.campaignBackoff/2))
	}
	if m.GetType() == raftpb.MsgHeartbeat {
		n.beat = now // so one packet carries both the Raft response and the broker's heartbeat
	}
}

func (n *Node) jitter(d time.Duration) time.Duration {
	return time.Duration(n.cfg.Rand.Int64N(int64(d)))
}

// campaignSoon schedules an early campaign for a node that knows no leader.
func (n *Node) campaignSoon(now time.Time) {
	n.campaignBackoff = n.ticks(2)
	n.campaign = now.Add(n.jitter(n.campaignBackoff))
}

// awaitLeader is the election timer of a follower or a candidate. A follower grants no vote while it knows a leader.
func (n *Node) awaitLeader(now time.Time) {
	if p := n.peers[n.leader]; p != nil && now.Sub(p.heard) >= n.ticks(electionTicks) {
		_ = n.raft.ForgetLeader() // never fails
	}
	if now.Before(n.campaign) {
		return
	}
	n.campaign = now.Add(n.campaignBackoff + n.jitter(n.campaignBackoff))
	n.campaignBackoff = min(2*n.campaignBackoff, n.ticks(electionTicks))
	_ = n.raft.ForgetLeader()
	_ = n.raft.Campaign() // a learner does not campaign
}

// advance saves, sends and applies Raft's ready state. If the disk fails, the Raft state in memory is discarded, as in
// a crash, and later reloaded from the disk.
func (n *Node) advance(now time.Time) error {
	for n.raft != nil && n.raft.HasReady() {
		ready := n.raft.Ready()
		if err := n.persist(&ready); err != nil {
			n.log.Error("this broker leaves the quorum until its disk works again", "err", err)
			n.raft, n.retry = nil, now.Add(n.ticks(electionTicks))
			n.setLeader(now, raft.None)
			return nil
		}
		if !raft.IsEmptySnap(ready.Snapshot) {
			if err := n.restore(ready.Snapshot); err != nil {
				return err
			}
		}
		for _, e := range ready.CommittedEntries {
			if err := n.apply(e); err != nil {
				return fmt.Errorf("entry %d of the metadata: %w", e.GetIndex(), err)
			}
		}
		n.raft.Advance(ready)
		for _, m := range ready.Messages {
			n.sendRaft(now, m)
		}
		s := n.raft.BasicStatus()
		n.term = s.GetTerm()
		n.setLeader(now, s.Lead)
	}
	if n.raft != nil && n.applied > 0 && n.disk.wantsSnapshot() {
		n.compact()
	}
	return nil
}

// persist saves the state that Raft needs after a crash. If only the commit index has changed, saving it is left to the
// next save. The exception is the commit of a membership change, because a node that forgot such a change could wait
// for the vote of a dead member.
func (n *Node) persist(ready *raft.Ready) error {
	state := ready.HardState
	if raft.IsEmptyHardState(state) {
		state, _, _ = n.disk.memory.InitialState()
	}
	s := saveOf(ready.Snapshot, ready.Entries, state)
	changesMembers := func(e *raftpb.Entry) bool { return e.GetType() == raftpb.EntryConfChange }
	if ready.MustSync || s.Snapshot != nil || slices.ContainsFunc(ready.CommittedEntries, changesMembers) {
		return n.disk.save(s)
	}
	return n.disk.apply(s)
}

func (n *Node) compact() {
	snapshot, err := storage{n.disk.memory, n}.Snapshot()
	if err == nil {
		err = n.disk.compact(snapshot)
	}
	if err != nil {
		n.log.Warn("the metadata was not rewritten", "err", err)
	}
}

func (n *Node) sendRaft(now time.Time, m *raftpb.Message) {
	if b, err := proto.Marshal(m); err == nil {
		n.send(now, m.GetTo(), n.addrOf(m.GetTo()), Message{Raft: b})
	}
	if m.GetType() == raftpb.MsgSnap { // if the snapshot is lost, Raft's next probe reveals the loss
		n.raft.ReportSnapshot(m.GetTo(), raft.SnapshotFinish)
	}
}

func (n *Node) restore(s *raftpb.Snapshot) (err error) {
	if n.image, err = meta.DecodeImage(s.GetData()); err != nil {
		return fmt.Errorf("snapshot of the metadata: %w", err)
	}
	n.applied, n.members = s.GetMetadata().GetIndex(), s.GetMetadata().GetConfState()
	n.fx.Updates = append(n.fx.Updates, Update{Image: n.image})
	return nil
}

func (n *Node) apply(e *raftpb.Entry) error {
	n.applied = e.GetIndex()
	if e.GetType() == raftpb.EntryConfChange {
		change := new(raftpb.ConfChange)
		if err := proto.Unmarshal(e.GetData(), change); err != nil {
			return err
		}
		n.members = n.raft.ApplyConfChange(change)
		return nil
	}
	if len(e.GetData()) == 0 { // the empty first entry of a term
		return nil
	}
	var data entry
	if err := json.Unmarshal(e.GetData(), &data); err != nil {
		return err
	}
	records, err := meta.DecodeRecords(data.Records)
	if err != nil {
		return err
	}
	image, err := n.image.Apply(records...)
	if err != nil {
		return err
	}
	n.image = image
	n.fx.Updates = append(n.fx.Updates, Update{image, records, data.Change})
	return nil
}

// setLeader records Raft's leader, and starts or stops the controller.
func (n *Node) setLeader(now time.Time, leader uint64) {
	if leader == n.leader {
		return
	}
	if n.controller != nil {
		n.log.Info("this broker has stopped being the controller", "term", n.term)
		n.campaignSoon(now)
	}
	n.leader, n.controller, n.changes, n.beat = leader, nil, nil, now
	if leader != raft.None && leader != n.self() {
		n.previous = leader
	}
	if leader != n.self() {
		return
	}
	n.log.Info("this broker is the controller", "term", n.term)
	n.controller = control.New(n.cfg.Control, now)
	// Only the previous leader was in regular contact with this node, so only its session counts from its last message.
	// Every other broker gets a fresh session, even one that once refused a connection. If that broker is still dead,
	// it will refuse the next connection too.
	if p := n.peers[n.previous]; p != nil && p.dead {
		n.controller.SilentSince(n.previous, time.Time{})
	} else if p != nil {
		n.controller.SilentSince(n.previous, p.heard)
	}
	n.previous = raft.None
}
