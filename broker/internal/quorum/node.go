// SPDX-License-Identifier: Apache-2.0

package quorum

import (
	"encoding/json"
	"log/slog"
	"math/rand/v2"
	"reflect"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/millrace/millrace/broker/internal/control"
	"github.com/millrace/millrace/broker/internal/meta"
)

// Config configures a node.
type Config struct {
	Addr        string   // the address at which other nodes reach this one
	Seeds       []string // addresses of other nodes
	Node, Place int32    // see [control.Heartbeat]
	Rack        string
	Control     control.Config

	Rand   *rand.Rand
	Logger *slog.Logger
}

// The node's intervals and timeouts, in ticks.
const (
	sessionTicks  = 30
	electionTicks = 10 // silence after which a follower gives up on its leader
	// heartbeatTicks is the time between two Raft heartbeats. A broker sends its own heartbeat to the controller
	// whenever it responds to a Raft heartbeat, and one tick later if none arrives.
	heartbeatTicks = 3
)

// Tick returns the time between two calls of [Node.Tick].
func (c *Config) Tick() time.Duration { return c.Control.SessionTimeout / sessionTicks }

// Rest returns the longest time between two calls of [Node.Tick] while the node is [Node.Calm].
func (c *Config) Rest() time.Duration { return heartbeatTicks * c.Tick() }

// A Node is one broker's part of the quorum. One goroutine owns it, and calls [Node.Drain] after one or more calls of
// the other methods.
type Node struct {
	cfg  Config
	log  *slog.Logger
	disk *Disk

	raft    *raft.RawNode // nil after a disk failure, until it is reopened
	retry   time.Time     // when to reopen raft
	applied uint64        // index of the last entry applied to image
	members *raftpb.ConfState
	image   *meta.Image

	leader, term    uint64
	previous        uint64        // the last leader other than this node
	campaign        time.Time     // when the node campaigns, unless it hears from a leader first
	campaignBackoff time.Duration // the time between two campaigns
	ticked          time.Time

	peers map[uint64]*peer // by the id of their data directory

	heartbeat control.Heartbeat
	beat      time.Time // when the next heartbeat is due
	change    *Change   // this node's pending change, resent until the metadata changes
	answered  time.Time
	refusal   string
	refused   time.Time // when the rejections began

	controller *control.Controller // nil unless this node is the Raft leader
	changes    []*Change           // the changes that brokers have sent to this controller

	fx      Effects
	failure error
}

// A peer is another node that has sent a message or refused a connection.
type peer struct {
	addr     string
	heard    time.Time
	caughtUp time.Time // the time of its last message while it had all entries
	dead     bool      // its address has refused a connection since its last message
}

func (n *Node) peer(directory uint64, addr string) *peer {
	if n.peers[directory] == nil {
		n.peers[directory] = new(peer)
	}
	n.peers[directory].addr = addr
	return n.peers[directory]
}

// Start durably increments the disk's start counter, and returns the node.
func Start(cfg Config, disk *Disk, now time.Time) (*Node, error) {
	self := disk.Self
	self.Start++
	if err := disk.save(&save{Self: &self}); err != nil {
		return nil, err
	}
	n := &Node{
		cfg: cfg, log: cfg.Logger, disk: disk, image: new(meta.Image), members: new(raftpb.ConfState),
		peers: make(map[uint64]*peer), ticked: now, answered: now,
		heartbeat: control.Heartbeat{Identity: self, Nonce: cfg.Rand.Uint32(), Node: cfg.Node, Place: cfg.Place, Addr: cfg.Addr, Rack: cfg.Rack},
	}
	if snapshot, _ := disk.memory.Snapshot(); !raft.IsEmptySnap(snapshot) {
		if err := n.restore(snapshot); err != nil {
			return nil, err
		}
	}
	n.campaignSoon(now)
	return n, n.openRaft()
}

// Heartbeat returns the heartbeat that the node sends to the controller.
func (n *Node) Heartbeat() control.Heartbeat { return n.heartbeat }

func (n *Node) self() uint64 { return n.heartbeat.Directory }

func (n *Node) ticks(count int) time.Duration { return time.Duration(count) * n.cfg.Tick() }

// Receive processes a message from another node.
func (n *Node) Receive(now time.Time, m *Message) {
	if m.To != 0 && m.To != n.self() || m.From == n.self() {
		return
	}
	if own := n.image.ClusterID; own != "" && m.Cluster != "" && own != m.Cluster {
		n.log.Error("a broker of another cluster is ignored", "addr", m.Addr, "its_cluster_id", m.Cluster, "cluster_id", own)
		return
	}
	p := n.peer(m.From, m.Addr)
	p.heard, p.dead = now, false
	n.handle(now, m)
}

func (n *Node) handle(now time.Time, m *Message) {
	switch {
	case m.Raft != nil:
		n.stepRaft(now, m.Raft)
	case m.Answer != nil:
		n.takeAnswer(now, m.Answer)
	case m.Heartbeat != nil && n.controller != nil:
		if answer, refusal := n.controller.Heard(now, n.image, m.Heartbeat); answer || refusal != "" {
			n.send(now, m.Heartbeat.Directory, m.Heartbeat.Addr, Message{Answer: &Answer{refusal}})
		}
	case m.Heartbeat != nil && m.To == 0 && n.leader != raft.None: // forward it: the sender's seeds may not include the controller
		n.send(now, n.leader, n.addrOf(n.leader), Message{Heartbeat: m.Heartbeat})
	case m.Change != nil && n.controller != nil:
		n.changes = append(n.changes, m.Change)
	}
}

func (n *Node) takeAnswer(now time.Time, a *Answer) {
	if a.Refusal == "" {
		n.answered = now
	} else if n.refusal == "" {
		n.refused = now
	}
	n.refusal = a.Refusal
}

func (n *Node) send(now time.Time, to uint64, addr string, m Message) {
	m.Cluster, m.From, m.Addr, m.To = n.image.ClusterID, n.self(), n.cfg.Addr, to
	if to == n.self() {
		n.handle(now, &m)
	} else if addr != "" {
		n.fx.Messages = append(n.fx.Messages, Envelope{addr, m})
	}
}

// addrOf returns the address of a node's last message, or else its registered address.
func (n *Node) addrOf(directory uint64) string {
	if p := n.peers[directory]; p != nil {
		return p.addr
	}
	b, _ := n.image.BrokerWith(directory)
	return b.Addr
}

// Refused informs the node that an address has refused a connection, so no process listens there. The broker at that
// address counts as dead at once, without a timeout.
func (n *Node) Refused(now time.Time, addr string) {
	for b := range n.image.Brokers.All() {
		if b.Directory == n.self() || n.addrOf(b.Directory) != addr {
			continue
		}
		n.peer(b.Directory, addr).dead = true
		if n.controller != nil {
			n.controller.SilentSince(b.Directory, time.Time{})
		}
		if b.Directory == n.leader && n.raft != nil {
			_ = n.raft.ForgetLeader() // never fails
			n.campaignSoon(now)
		}
	}
}

// Report sets the status report that this broker's heartbeats carry. A changed report is sent immediately.
func (n *Node) Report(now time.Time, r control.Report) {
	if !reflect.DeepEqual(r, n.heartbeat.Report) {
		n.heartbeat.Report, n.beat = r, now
	}
}

// Propose keeps sending a change to the controller until the metadata changes, or until the next call of Propose. A nil
// c stops the sending.
func (n *Node) Propose(now time.Time, c *Change) { n.change, n.beat = c, now }

// Tick advances the node's timers.
func (n *Node) Tick(now time.Time) {
	paused := now.Sub(n.ticked)
	if paused > n.ticks(electionTicks/2) { // the process was paused, and messages from that time may still arrive
		n.campaign = n.campaign.Add(paused)
		if n.controller != nil {
			n.controller.Resume(now, paused)
		}
	}
	n.ticked = now
	switch {
	case n.raft == nil:
	case n.controller != nil:
		ticks := paused.Round(n.cfg.Tick()) / n.cfg.Tick()
		for range min(max(ticks, 1), heartbeatTicks) {
			n.raft.Tick()
		}
	default:
		n.awaitLeader(now)
	}
}

// Calm reports whether no timeout is near. A follower is calm if it has recently heard from its leader. The leader is
// calm if it has recently heard from all unfenced brokers.
func (n *Node) Calm(now time.Time) bool {
	near := n.ticks(electionTicks / 2)
	heard := func(directory uint64) bool {
		p := n.peers[directory]
		return directory == n.self() || p != nil && now.Sub(p.heard) < near
	}
	if n.controller == nil {
		return heard(n.leader) && n.campaign.Sub(now) > near
	}
	for b := range n.image.Brokers.All() {
		if !b.Fenced && !heard(b.Directory) {
			return false
		}
	}
	return true
}

// sendHeartbeat sends the heartbeat and the pending change to the leader. Without a leader it sends the heartbeat to
// all known addresses.
func (n *Node) sendHeartbeat(now time.Time) {
	n.beat = now.Add(n.ticks(heartbeatTicks + 1))
	n.heartbeat.Sequence++
	h := n.heartbeat
	h.Known, h.New, h.Deaf = n.image.Offset, n.applied == 0, now.Sub(n.answered) > n.ticks(sessionTicks/2)
	if n.leader == raft.None {
		addrs := slices.Clone(n.cfg.Seeds)
		for b := range n.image.Brokers.All() {
			addrs = append(addrs, n.addrOf(b.Directory))
		}
		slices.Sort(addrs)
		for _, addr := range slices.Compact(addrs) {
			if addr != n.cfg.Addr {
				n.send(now, 0, addr, Message{Heartbeat: &h})
			}
		}
		return
	}
	n.send(now, n.leader, n.addrOf(n.leader), Message{Heartbeat: &h})
	if n.change != nil && n.change.Base == n.image.Offset {
		n.send(now, n.leader, n.addrOf(n.leader), Message{Change: n.change})
	}
}

// Drain does the work that earlier calls have made due, and returns the effects. After an error the node is unusable.
func (n *Node) Drain(now time.Time) (Effects, error) {
	if n.failure != nil {
		return Effects{}, n.failure
	}
	if n.raft == nil && !now.Before(n.retry) {
		if err := n.openRaft(); err != nil {
			return Effects{}, err
		}
	}
	for more := true; more; more = n.raft != nil && n.raft.HasReady() {
		if err := n.advance(now); err != nil {
			return Effects{}, err
		}
		if !now.Before(n.beat) {
			n.sendHeartbeat(now)
		}
		if n.controller != nil && n.applied == n.disk.lastIndex() {
			n.lead(now)
		}
	}
	fx := n.fx
	n.fx = Effects{}
	return fx, nil
}

// lead runs the controller, and proposes its decisions as the next Raft entry, if there are any.
func (n *Node) lead(now time.Time) {
	n.changes = slices.DeleteFunc(n.changes, func(c *Change) bool { return c.Base != n.image.Offset })
	var e entry
	var records []meta.Record
	var err error
	if len(n.changes) > 0 {
		e.Change = n.changes[0].ID
		records, err = meta.DecodeRecords(n.changes[0].Records)
		n.changes = n.changes[1:]
	}
	if err == nil {
		records, err = n.controller.Decide(now, n.image, records)
	}
	if err == nil && len(records) == 0 {
		n.arrangeMembers(now)
		return
	}
	var data []byte
	if err == nil {
		e.Records, err = meta.EncodeRecords(records)
	}
	if err == nil {
		data, err = json.Marshal(e)
	}
	if err != nil {
		n.log.Error("the controller drops a change of the metadata", "err", err)
		return
	}
	_ = n.raft.Propose(data) // Raft drops it during a leadership change; the next controller decides again
}

// Status is a node's view of the quorum.
type Status struct {
	Leader   uint64 // the leader's directory id; 0 if no leader is known
	Term     uint64
	Settled  bool      // the quorum has its target number of voters
	Answered time.Time // when the controller has last confirmed the broker's session
	Refusal  string    // why the controller rejects the broker
	Refused  time.Time // when the rejections began
}

// Status returns the node's view of the quorum.
func (n *Node) Status() Status {
	return Status{n.leader, n.term, len(n.members.GetVoters()) == n.wantedVoters(), n.answered, n.refusal, n.refused}
}
