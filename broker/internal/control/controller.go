// SPDX-License-Identifier: Apache-2.0

package control

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/broker/internal/isr"
	"github.com/millrace/millrace/broker/internal/meta"
)

// Terms in this file: a run of a broker lasts from its start to its stop. A fenced broker is starting, stopped or
// unreachable. A draining broker is handing its partitions over. The ELR (eligible leader replicas, KIP-966) of a
// partition lists the replicas that have left the ISR but have all committed records.

// Config configures a controller.
type Config struct {
	SessionTimeout time.Duration // broker.session.timeout.ms
	// PreferredInterval is how often leadership moves back to the preferred leaders. 0 disables these moves.
	PreferredInterval time.Duration
	// MinISR and Unclean apply unless the topic or the cluster sets min.insync.replicas or
	// unclean.leader.election.enable.
	MinISR  int32
	Unclean bool
	// InternalReplicas is the number of replicas to which internal topics grow as brokers join.
	InternalReplicas int
}

// A Controller makes the decisions for one term of the Raft leader.
type Controller struct {
	cfg       Config
	sessions  map[uint64]*session // by the id of the broker's data directory
	preferred time.Time           // when preferred leaders are elected next
}

// New returns a controller without broker sessions.
func New(cfg Config, now time.Time) *Controller {
	return &Controller{cfg: cfg, sessions: make(map[uint64]*session), preferred: now.Add(cfg.PreferredInterval)}
}

// A draft is a metadata change under construction.
type draft struct {
	*Controller
	m       *meta.Image // the metadata after applying the records below
	records []meta.Record
	err     error // the error of the first invalid record
	damaged map[meta.PartitionID]damages
}

func (d *draft) add(r meta.Record) {
	m, err := d.m.Apply(r)
	if err != nil {
		d.err = cmp.Or(d.err, err)
		return
	}
	d.m, d.records = m, append(d.records, r)
}

// Decide returns the records to apply to the metadata m. They begin with the change that a broker has requested, which
// may be empty. Then come the records that the controller derives from that change, from the heartbeats and from the
// time.
func (c *Controller) Decide(now time.Time, m *meta.Image, change []meta.Record) ([]meta.Record, error) {
	d := &draft{Controller: c, m: m, damaged: c.reportedDamage(m)}
	d.admit(change)
	directories := slices.Sorted(maps.Keys(c.sessions))
	for _, directory := range directories {
		d.register(now, c.sessions[directory])
	}
	changed := false
	for b := range d.m.Brokers.All() {
		changed = d.updateFencing(now, b, c.session(now, b.Directory)) || changed
	}
	if changed {
		d.reconcileAll(nil)
	}
	for b := range d.m.Brokers.All() {
		if s := c.sessions[b.Directory]; s.Start == b.Start && !b.Fenced {
			d.applyReport(b.ID, &s.Report)
		}
	}
	if c.cfg.PreferredInterval > 0 && !now.Before(c.preferred) {
		c.preferred = now.Add(c.cfg.PreferredInterval)
		d.reconcileAll(prefer)
	}
	return d.records, d.err
}

// admit adds a broker's change, and reconciles the affected partitions.
func (d *draft) admit(change []meta.Record) {
	for _, r := range change {
		d.add(r)
	}
	for _, r := range change {
		switch r := r.(type) {
		case meta.Topic:
			for i := range r.Partitions {
				d.change(meta.PartitionID{Topic: r.ID, Index: i}, nil)
			}
		case meta.Partition:
			d.change(r.PartitionID, d.passOverUnreadable)
		case meta.Configs:
			if r.Scope == meta.ScopeCluster {
				d.reconcileAll(nil)
			}
		}
	}
}

// register assigns a broker epoch to a new run of a broker. The broker starts out fenced, so it leaves every ISR.
// Unless its last run stopped cleanly, it leaves every ELR too.
func (d *draft) register(now time.Time, s *session) {
	old, known := d.m.BrokerWith(s.Directory)
	if known && s.Start <= old.Start || s.Start == 0 {
		return
	}
	id, refusal := d.idFor(now, d.m, &s.Heartbeat)
	if refusal != "" || d.expired(now, s) {
		delete(d.sessions, s.Directory)
		return
	}
	d.add(meta.Broker{
		ID: id, Directory: s.Directory, Start: s.Start, Nonce: s.Nonce, Epoch: d.m.Offset, Addr: s.Addr, Rack: s.Rack,
		Endpoints: old.Endpoints, Fenced: true, FencedAt: d.m.Offset,
	})
	d.reconcileAll(nil)
	if known && s.CleanEpoch == old.Epoch {
		return
	}
	damaged := known && s.DamagedEpoch == old.Epoch
	d.reconcileAll(func(p *meta.Partition) {
		if slices.Contains(p.ELR, id) {
			p.ELR, p.LastKnownELR = without(p.ELR, id), union(p.LastKnownELR, id)
			// A damaged replica may have lost so much that any other replica could have the longest log.
			if damaged && len(p.ISR) == 0 {
				p.LastKnownELR = union(p.LastKnownELR, p.Replicas...)
			}
		}
		if !known && len(p.Replicas) > 1 { // the broker is new, so its disk is empty
			p.LastKnownELR = without(p.LastKnownELR, id)
		}
	})
}

func (c *Controller) expired(now time.Time, s *session) bool {
	return s.heard.IsZero() || now.Sub(s.heard) > c.cfg.SessionTimeout
}

// updateFencing fences, unfences or drains a broker according to its session, and reports whether the broker's state
// changed.
func (d *draft) updateFencing(now time.Time, b meta.Broker, s *session) bool {
	current := s.Start == b.Start
	switch down := d.expired(now, s) || current && s.Phase == Stopped; {
	case down && !b.Fenced:
		b.Fenced, b.FencedAt, b.Draining = true, d.m.Offset, false
	case down || !current || s.Phase == Starting:
		return false
	case b.Fenced && s.Applied > b.FencedAt:
		b.Fenced, b.Draining, b.Endpoints = false, s.Phase == Draining, s.Endpoints
	case !b.Fenced && b.Draining != (s.Phase == Draining):
		b.Draining = !b.Draining
	default:
		return false
	}
	d.add(b)
	return true
}

// applyReport decides on a leader's ISR proposals, and elects leaders based on the logs that the broker has reported.
func (d *draft) applyReport(leader int32, r *Report) {
	for _, asked := range r.Proposals {
		if p, ok := d.m.Partition(asked.PartitionID); !ok || p.Epoch != asked.Epoch || p.Leader != leader {
			continue
		}
		d.change(asked.PartitionID, func(p *meta.Partition) {
			setISR(p, only(p.Replicas, func(id int32) bool {
				i := slices.IndexFunc(asked.ISR, func(m isr.Member) bool { return m.ID == id })
				b, _ := d.m.Broker(id)
				return id == leader || i >= 0 && (slices.Contains(p.ISR, id) || b.Serves() && b.Epoch == asked.ISR[i].Epoch)
			}))
			p.Epoch++ // even if the ISR is unchanged: the new epoch shows the leader that its proposal is decided
		})
	}
	for _, l := range r.Logs {
		d.change(l.PartitionID, nil)
	}
	for _, x := range r.Damaged {
		d.change(x.PartitionID, nil)
	}
}

// logEnd returns the log end that a replica has reported for a leaderless partition.
func (d *draft) logEnd(p *meta.Partition, id int32) (LogEnd, bool) {
	b, _ := d.m.Broker(id)
	s := d.sessions[b.Directory]
	if s == nil || s.Start != b.Start || b.Fenced {
		return LogEnd{}, false
	}
	i, ok := slices.BinarySearchFunc(s.Logs, p.PartitionID, func(l LogEnd, id meta.PartitionID) int { return l.PartitionID.Compare(id) })
	if !ok || s.Logs[i].LeaderEpoch != p.LeaderEpoch || p.Leader != meta.NoLeader {
		return LogEnd{}, false
	}
	return s.Logs[i], true
}
