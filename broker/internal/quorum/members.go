// SPDX-License-Identifier: Apache-2.0

package quorum

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/millrace/millrace/broker/internal/control"
)

// maxVoters bounds the voters: more would make each change slower, and hardly safer.
const maxVoters = 5

// A Member is a node as Raft's leader knows it.
type Member struct {
	Directory       uint64
	Voter           bool
	Index           uint64    // the index of the last entry that the member is known to have
	Heard, CaughtUp time.Time // the time of its last message, and of its last one while it had all entries
	Dead            bool
}

// Members returns the members and the index of the last committed entry. Only the leader knows the progress of the
// others.
func (n *Node) Members(now time.Time) (all []Member, committed uint64) {
	if n.raft == nil {
		return nil, n.applied
	}
	n.raft.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		m := Member{Directory: id, Voter: !p.IsLearner, Index: p.Match}
		if id == n.self() {
			m.Heard, m.CaughtUp = now, now
		} else if p := n.peers[id]; p != nil {
			if m.Index >= n.applied {
				p.caughtUp = p.heard
			}
			m.Heard, m.CaughtUp, m.Dead = p.heard, p.caughtUp, p.dead
		}
		all = append(all, m)
	})
	return all, n.applied
}

// A roster groups Raft's members by role.
type roster struct {
	voters, learners []Member // the members that are registered brokers
	gone             []Member // the members that are not registered brokers
	healthy          map[uint64]bool
}

// roster classifies the members. A member is healthy if it has all entries and has sent a message recently.
func (n *Node) roster(now time.Time) roster {
	r := roster{healthy: make(map[uint64]bool)}
	all, committed := n.Members(now)
	for _, m := range all {
		r.healthy[m.Directory] = m.Index == committed && !m.Dead && now.Sub(m.Heard) < n.ticks(electionTicks)
		switch _, registered := n.image.BrokerWith(m.Directory); {
		case !registered:
			r.gone = append(r.gone, m)
		case m.Voter:
			r.voters = append(r.voters, m)
		default:
			r.learners = append(r.learners, m)
		}
	}
	return r
}

// canSpare reports whether a majority of the voters would be healthy without the given member.
func (r *roster) canSpare(directory uint64) bool {
	margin := 0
	for _, m := range slices.Concat(r.voters, r.gone) {
		switch {
		case !m.Voter || m.Directory == directory:
		case r.healthy[m.Directory]:
			margin++
		default:
			margin--
		}
	}
	return margin > 0
}

// arrangeMembers makes one change that brings Raft's membership closer to the registered brokers. If the leader is
// about to stop, or was removed from the cluster, it transfers its leadership.
func (n *Node) arrangeMembers(now time.Time) {
	r := n.roster(now)
	if kind, directory := n.nextMemberChange(&r); directory != raft.None {
		_ = n.raft.ProposeConfChange(&raftpb.ConfChange{Type: &kind, NodeId: &directory}) // see [Node.lead]
		return
	}
	if _, registered := n.image.BrokerWith(n.self()); registered && n.heartbeat.Phase < control.Draining {
		return
	}
	for _, m := range r.voters {
		if b, _ := n.image.BrokerWith(m.Directory); m.Directory != n.self() && r.healthy[m.Directory] && b.Serves() {
			n.raft.TransferLeader(m.Directory)
			return
		}
	}
}

// wantedVoters returns the largest odd number that exceeds neither the number of brokers nor maxVoters.
func (n *Node) wantedVoters() int { return (min(n.image.Brokers.Len(), maxVoters) - 1) | 1 }

// nextMemberChange returns the next membership change. It adds learners and voters before it removes any. It demotes a
// registered voter only after all unregistered members are removed, because an unregistered member may stop at any
// moment and must not be needed for a majority.
func (n *Node) nextMemberChange(r *roster) (raftpb.ConfChangeType, uint64) {
	for b := range n.image.Brokers.All() {
		if _, member := r.healthy[b.Directory]; !member {
			return raftpb.ConfChangeAddLearnerNode, b.Directory
		}
	}
	wanted := n.wantedVoters()
	for _, m := range r.learners {
		if len(r.voters) < wanted && r.healthy[m.Directory] {
			return raftpb.ConfChangeAddNode, m.Directory
		}
	}
	for _, m := range r.gone {
		if m.Directory != n.self() && r.canSpare(m.Directory) {
			return raftpb.ConfChangeRemoveNode, m.Directory
		}
	}
	for _, m := range r.voters {
		if len(r.voters) > wanted && len(r.gone) == 0 && m.Directory != n.self() && r.canSpare(m.Directory) {
			return raftpb.ConfChangeAddLearnerNode, m.Directory
		}
	}
	return 0, raft.None
}
