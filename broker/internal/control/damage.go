// SPDX-License-Identifier: Apache-2.0

package control

import (
	"slices"

	"github.com/millrace/millrace/broker/internal/meta"
)

// A Damage reports that a broker's replica of a partition is damaged. A damaged replica stops fetching. If another
// replica can lead, the controller removes the damaged one from the ISR and from the eligible leader replicas (ELR).
// The controller also bumps the leader epoch, so that a fetch from before the damage cannot bring the replica back into
// the ISR. [Damage.MayRecopy] then becomes true.
type Damage struct {
	meta.PartitionID
	LeaderEpoch int32 // the last epoch in which the replica may have fetched, or -1
	Unreadable  bool  `json:",omitempty"` // the replica's log cannot be opened
}

// MayRecopy reports whether a broker may replace its damaged replica by an empty one, given the partition's state.
func (x Damage) MayRecopy(p *meta.Partition, broker int32) bool {
	return x.LeaderEpoch < p.LeaderEpoch && p.Leader != meta.NoLeader && !candidate(p, broker)
}

// candidate reports whether a replica is trusted to have all committed records.
func candidate(p *meta.Partition, id int32) bool {
	return slices.Contains(p.ISR, id) || slices.Contains(p.ELR, id)
}

// damages holds the damaged replicas of one partition, by broker.
type damages map[int32]Damage

func (all damages) has(id int32) bool {
	_, ok := all[id]
	return ok
}

// reportedDamage returns the damage that brokers have reported since they last started.
func (c *Controller) reportedDamage(m *meta.Image) map[meta.PartitionID]damages {
	all := make(map[meta.PartitionID]damages)
	for b := range m.Brokers.All() {
		s := c.sessions[b.Directory]
		if s == nil || s.Start != b.Start {
			continue
		}
		for _, x := range s.Damaged {
			if all[x.PartitionID] == nil {
				all[x.PartitionID] = make(damages)
			}
			all[x.PartitionID][b.ID] = x
		}
	}
	return all
}

// shedDamaged removes damaged replicas from the ISR and the ELR. As long as no intact replica can lead, a damaged
// leader stays and serves its readable records.
func (d *draft) shedDamaged(p *meta.Partition) {
	damaged := d.damaged[p.PartitionID]
	if len(damaged) == 0 {
		return
	}
	candidates := union(p.ISR, p.ELR...)
	whole := slices.ContainsFunc(candidates, func(id int32) bool { return alive(d.m, id) && !damaged.has(id) })
	led := alive(d.m, p.Leader) && !damaged[p.Leader].Unreadable
	gone := only(candidates, func(id int32) bool {
		return damaged.has(id) && (whole || damaged[id].Unreadable || led && id != p.Leader)
	})
	p.ISR, p.ELR, p.LastKnownELR = without(p.ISR, gone...), without(p.ELR, gone...), union(p.LastKnownELR, gone...)
	if slices.Contains(gone, p.Leader) {
		p.Leader = meta.NoLeader
	}
}

// releaseDamaged bumps the leader epoch if a damaged replica needs nothing but a new epoch to be copied again.
func (d *draft) releaseDamaged(p *meta.Partition) {
	for id, x := range d.damaged[p.PartitionID] {
		if x.LeaderEpoch == p.LeaderEpoch && p.Leader != meta.NoLeader && !candidate(p, id) {
			p.LeaderEpoch++
			return
		}
	}
}

// suspect reports whether a replica of a partition without a leader has shown signs of damage.
func (d *draft) suspect(p *meta.Partition, id int32) bool {
	end, _ := d.logEnd(p, id)
	return end.MayBeShort || d.damaged[p.PartitionID].has(id)
}

// readable returns the replicas in ids whose brokers are alive and whose logs can be opened.
func (d *draft) readable(p *meta.Partition, ids []int32) []int32 {
	return only(ids, func(id int32) bool { return alive(d.m, id) && !d.damaged[p.PartitionID][id].Unreadable })
}

// passOverUnreadable elects another replica if an unclean election has chosen one whose log cannot be opened. The
// broker that requested the election could not know about the damage.
func (d *draft) passOverUnreadable(p *meta.Partition) {
	if others := d.readable(p, p.Replicas); d.damaged[p.PartitionID][p.Leader].Unreadable && len(p.ISR) == 1 && len(p.ELR) == 0 && len(others) > 0 {
		electUnclean(p, others[0])
	}
}
