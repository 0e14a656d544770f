// SPDX-License-Identifier: Apache-2.0

package control

import (
	"cmp"
	"fmt"
	"time"

	"github.com/millrace/millrace/broker/internal/isr"
	"github.com/millrace/millrace/broker/internal/meta"
)

// A Phase is a stage of a broker's lifecycle.
type Phase uint8

// The phases, in their order.
const (
	Starting Phase = iota // the broker is recovering its logs
	Serving
	Draining // the broker is about to stop, or its disk is failing; it may return to Serving
	Stopped
)

// An Identity identifies one run of a broker, from a start to the next stop, on one data directory.
type Identity struct {
	Directory uint64 // the random id of the data directory
	Start     int64  // how often a broker has started on the directory
	// CleanEpoch is the broker epoch of the last run that has synced and closed all its logs.
	CleanEpoch int64 `json:",omitempty"`
	CleanLogs  int   `json:",omitempty"` // the number of those logs
	CleanEnds  int64 `json:",omitempty"` // the sum of their end offsets
	// If a later run finds that those logs have changed, it moves the epoch from CleanEpoch to DamagedEpoch.
	DamagedEpoch int64 `json:",omitempty"`
}

// CheckLogs clears CleanEpoch if there are fewer cleanly closed logs than at the clean stop, or the sum of their end
// offsets is lower. It reports whether it cleared CleanEpoch.
func (id *Identity) CheckLogs(logs int, ends int64) (changed bool) {
	if changed = id.CleanEpoch != 0 && (logs < id.CleanLogs || ends < id.CleanEnds); changed {
		id.DamagedEpoch, id.CleanEpoch = id.CleanEpoch, 0
	}
	return changed
}

// A Heartbeat registers a broker and keeps it from being fenced.
type Heartbeat struct {
	Identity
	Nonce    uint32 `json:",omitempty"` // see [meta.Broker]
	Sequence int64  // increases with each heartbeat of a run
	New      bool   `json:",omitempty"` // the directory has no metadata yet

	Node  int32 `json:",omitempty"` // the required node id; 0: any
	Place int32 `json:",omitempty"` // the preferred node id
	Addr  string
	Rack  string `json:",omitempty"`

	Known int64 // the offset of the metadata on the sender's disk
	Deaf  bool  `json:",omitempty"` // the sender has had no response for half a session timeout
	Report
}

// A Report is the state of a broker's listeners and replicas.
type Report struct {
	Phase     Phase
	Applied   int64           // the metadata offset that the broker's replicas have applied
	Endpoints []meta.Endpoint `json:",omitempty"`
	Proposals []isr.Proposal  `json:",omitempty"` // ISR changes for the partitions that the broker leads
	Logs      []LogEnd        `json:",omitempty"` // the ends of its leaderless partitions, sorted by id
	Damaged   []Damage        `json:",omitempty"`
}

// A LogEnd reports where a replica of a leaderless partition ends.
type LogEnd struct {
	meta.PartitionID
	LeaderEpoch  int32 // the current epoch; the log cannot change in it, since there is no leader
	isr.EpochEnd       // if the log cannot be opened, the end of its durable part
	// MayBeShort says that the log was truncated or had no checkpoint when it was opened.
	MayBeShort bool `json:",omitempty"`
}

// A session holds the latest heartbeat of a data directory.
type session struct {
	Heartbeat
	heard time.Time // the time of the last contact; zero if the broker's process is known to be dead
	// due is the metadata offset that the broker must have reached for its next heartbeat to renew the session. So a
	// broker that cannot keep up with the metadata is treated as unreachable.
	due int64
}

// Heard processes a heartbeat. It reports whether the broker should get a response, which lets it keep serving. If the
// broker cannot be a member of the cluster, the second result gives the reason.
func (c *Controller) Heard(now time.Time, m *meta.Image, h *Heartbeat) (answer bool, refusal string) {
	if _, refusal = c.idFor(now, m, h); refusal != "" {
		return false, refusal
	}
	s := c.session(now, h.Directory)
	if cmp.Or(cmp.Compare(h.Start, s.Start), cmp.Compare(h.Sequence, s.Sequence)) <= 0 {
		return false, ""
	}
	follows := h.Known >= s.due || h.Start > s.Start
	if s.Heartbeat = *h; follows {
		s.due = m.Offset
	}
	if follows && !h.Deaf { // a broker that gets no responses is about to stop serving
		s.heard = now
	}
	return follows || !c.expired(now, s), ""
}

// session returns a directory's session. If there is none, it starts one at now.
func (c *Controller) session(now time.Time, directory uint64) *session {
	s := c.sessions[directory]
	if s == nil {
		s = &session{heard: now}
		c.sessions[directory] = s
	}
	return s
}

// SilentSince sets the time of a broker's last contact, which shortens its session. The zero time ends the session.
func (c *Controller) SilentSince(directory uint64, t time.Time) { c.session(t, directory).heard = t }

// Resume extends all sessions by the time for which the controller was paused. A heartbeat may have arrived since, so
// no session is extended beyond a full timeout from now.
func (c *Controller) Resume(now time.Time, paused time.Duration) {
	for _, s := range c.sessions {
		if !s.heard.IsZero() {
			s.heard = s.heard.Add(min(paused, now.Sub(s.heard)))
		}
	}
}

// OldCopy is the reason for rejecting a data directory that was restored from a backup.
const OldCopy = "its data directory is an old copy, which lacks writes that the broker has acknowledged since: empty it, and the broker copies its partitions again"

// runs reports whether a broker is serving, or is starting and has a live session.
func (c *Controller) runs(now time.Time, b *meta.Broker) bool {
	s := c.sessions[b.Directory]
	return !b.Fenced || s != nil && s.Start > 0 && s.Phase != Stopped && !c.expired(now, s)
}

// idFor returns the node id for the sender of h, or the reason why the sender gets no id.
func (c *Controller) idFor(now time.Time, m *meta.Image, h *Heartbeat) (id int32, refusal string) {
	if b, ok := m.BrokerWith(h.Directory); ok {
		switch {
		case h.Node != 0 && h.Node != b.ID:
			return 0, fmt.Sprintf("its data directory belongs to broker %d, not to broker %d", b.ID, h.Node)
		case h.Start < b.Start || h.Start == b.Start && h.Nonce != b.Nonce:
			return 0, OldCopy
		}
		return b.ID, ""
	}
	if !h.New {
		return 0, "it was removed from the cluster, or replaced: with an empty data directory it joins again"
	}
	id = h.Node
	highest := int32(0)
	for b := range m.Brokers.All() {
		if highest = b.ID; h.Node == 0 && b.Addr == h.Addr {
			id = b.ID
		}
	}
	if b, ok := m.Broker(id); ok && c.runs(now, &b) {
		return 0, fmt.Sprintf("broker %d is running at %s with another data directory", id, b.Addr)
	}
	if _, taken := m.Broker(h.Place); id == 0 && !taken {
		id = h.Place
	}
	return cmp.Or(id, highest+1), ""
}
