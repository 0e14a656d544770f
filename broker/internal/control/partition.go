// SPDX-License-Identifier: Apache-2.0

package control

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/broker/internal/isr"
	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/internal/debug/mutant"
)

// This file decides the leader and the replica sets of a partition. Besides the ISR, a partition has two such sets. The
// ELR (eligible leader replicas, KIP-966) lists replicas that have left the ISR but have all committed records. The
// last known ELR lists replicas that have lost their eligibility, through an unclean stop or damage, and may lack
// records.

// reconcileAll calls [draft.change] for every partition.
func (d *draft) reconcileAll(edit func(*meta.Partition)) {
	for p := range d.m.Partitions.All() {
		d.change(p.PartitionID, edit)
	}
}

// change applies the function edit to a partition, reconciles the partition, and adds a record if it has changed. edit
// may be nil. It must not modify the partition's slices in place.
func (d *draft) change(id meta.PartitionID, edit func(*meta.Partition)) {
	old, ok := d.m.Partition(id)
	if !ok {
		return
	}
	p := old
	if edit != nil {
		edit(&p)
	}
	d.reconcile(&p)
	if !equal(&old, &p) {
		d.add(successor(&old, p))
	}
}

// successor returns p, the partition's next state after old, with its partition epoch and leader epoch set. The leader
// epoch increases when the leader changes, and also when a replica is removed. A removed replica deletes its log.
// Without a new leader epoch, it could be added again before the deletion, and join the ISR on the strength of that
// log.
func successor(old *meta.Partition, p meta.Partition) meta.Partition {
	p.Epoch = old.Epoch + 1
	if p.Leader != old.Leader || len(without(old.Replicas, p.Replicas...)) > 0 {
		p.LeaderEpoch = old.LeaderEpoch + 1
	}
	return p
}

func equal(a, b *meta.Partition) bool {
	return a.Epoch == b.Epoch && a.Leader == b.Leader && a.LeaderEpoch == b.LeaderEpoch && a.MinISR == b.MinISR &&
		slices.Equal(a.Replicas, b.Replicas) && slices.Equal(a.Adding, b.Adding) && slices.Equal(a.Removing, b.Removing) &&
		slices.Equal(a.ISR, b.ISR) && slices.Equal(a.ELR, b.ELR) && slices.Equal(a.LastKnownELR, b.LastKnownELR)
}

// reconcile makes a partition consistent with the brokers' states and the configs.
func (d *draft) reconcile(p *meta.Partition) {
	t, _ := d.m.TopicWithID(p.Topic)
	if t.Internal && !p.Reassigning() && len(p.Replicas) < d.cfg.InternalReplicas {
		reassign(p, grow(d.m, p.Replicas, d.cfg.InternalReplicas, int(p.Index)))
	}
	minISR := d.cfg.MinISR
	if n, err := strconv.ParseInt(d.config(&t, "min.insync.replicas"), 10, 32); err == nil {
		minISR = int32(max(n, 1))
	}
	p.MinISR = min(minISR, int32(max(1, len(p.Replicas)-len(p.Adding))))

	d.shedDamaged(p)
	stay := only(p.ISR, func(id int32) bool { return serves(d.m, id) })
	if len(stay) == 0 && alive(d.m, p.Leader) {
		stay = []int32{p.Leader} // the leader is draining, but no replica can take over
	}
	setISR(p, stay)
	if len(p.ISR) == 0 {
		d.revive(p, &t)
	}
	finishReassignment(p, minISR)

	if !slices.Contains(p.ISR, p.Leader) {
		p.Leader = first(p.Replicas, func(id int32) bool {
			return slices.Contains(p.ISR, id) || mutant.On(mutant.LeaderOutsideISR) && alive(d.m, id)
		})
	}
	d.releaseDamaged(p)
}

// config returns a config of a topic or of the cluster, or "".
func (d *draft) config(t *meta.Topic, name string) string {
	return strings.TrimSpace(cmp.Or(t.Configs[name], d.m.ClusterConfigs[name]))
}

// setISR replaces the ISR. While the ISR is smaller than MinISR, the high watermark does not advance. Replicas that
// leave such an ISR keep all committed records, so they join the ELR.
func setISR(p *meta.Partition, members []int32) {
	if len(members) >= int(p.MinISR) {
		p.ELR, p.LastKnownELR = nil, nil
	} else {
		p.ELR, p.LastKnownELR = without(union(p.ELR, p.ISR...), members...), without(p.LastKnownELR, members...)
	}
	p.ISR = members
}

// revive picks a member for an empty ISR. In order of preference:
//
//  1. a live replica in the ELR;
//  2. if the ELR is empty, the replica with the longest log in the last known ELR, which lists the replicas that left
//     the ELR through an unclean shutdown. If each of these replicas may have a truncated or damaged log, all replicas
//     of the partition are candidates;
//  3. if the topic allows unclean elections, the longest log of any live replica.
func (d *draft) revive(p *meta.Partition, t *meta.Topic) {
	living := only(p.Replicas, func(id int32) bool { return alive(d.m, id) })
	id := first(living, func(id int32) bool { return slices.Contains(p.ELR, id) })
	if id == meta.NoLeader && len(p.ELR) == 0 {
		if len(p.LastKnownELR) > 0 && !slices.ContainsFunc(p.LastKnownELR, func(id int32) bool { return !d.suspect(p, id) }) {
			p.LastKnownELR = union(p.LastKnownELR, p.Replicas...)
		}
		id = d.longestReadable(p)
	}
	if id != meta.NoLeader {
		setISR(p, []int32{id})
		return
	}
	unclean := d.config(t, "unclean.leader.election.enable")
	if strings.EqualFold(unclean, "true") || unclean == "" && d.cfg.Unclean {
		if id := d.longest(p, d.readable(p, living)); id != meta.NoLeader {
			electUnclean(p, id)
		}
	}
}

// longestReadable returns the replica of the last known ELR that has the longest log, or NoLeader. If that log cannot
// be opened, it falls back to the longest readable log. There is no fallback if at least MinISR of these replicas show
// signs of damage, because some committed records may then exist only on damaged replicas.
func (d *draft) longestReadable(p *meta.Partition) int32 {
	id := d.longest(p, p.LastKnownELR)
	if !d.damaged[p.PartitionID][id].Unreadable {
		return id
	}
	if len(only(p.LastKnownELR, func(id int32) bool { return d.suspect(p, id) })) >= int(p.MinISR) {
		return meta.NoLeader
	}
	return d.longest(p, d.readable(p, p.LastKnownELR))
}

// longest returns the replica in ids that has the longest log. It returns NoLeader until all of them have reported
// their log ends. In a tie it prefers an undamaged replica.
func (d *draft) longest(p *meta.Partition, ids []int32) int32 {
	best, bestEnd := int32(meta.NoLeader), isr.EpochEnd{}
	for _, id := range ids {
		end, ok := d.logEnd(p, id)
		if !ok {
			return meta.NoLeader
		}
		if order := end.EpochEnd.Compare(bestEnd); best == meta.NoLeader || order > 0 || order == 0 && d.damaged[p.PartitionID].has(best) {
			best, bestEnd = id, end.EpochEnd
		}
	}
	return best
}

// electUnclean makes one replica the leader and the only ISR member, even if others have more records.
func electUnclean(p *meta.Partition, id int32) {
	p.Leader, p.ISR, p.ELR, p.LastKnownELR = id, []int32{id}, nil, nil
}

// prefer makes the first replica the leader if it is in sync.
func prefer(p *meta.Partition) {
	if !p.Reassigning() && slices.Contains(p.ISR, p.Replicas[0]) {
		p.Leader = p.Replicas[0]
	}
}

// reassign begins to move a partition to the replicas in target, and replaces any move in progress.
func reassign(p *meta.Partition, target []int32) {
	original := without(p.Replicas, p.Adding...)
	p.Removing = without(p.Replicas, target...)
	p.Replicas = slices.Concat(target, p.Removing)
	p.Adding = without(p.Replicas, original...)
}

// finishReassignment removes the old replicas once all added replicas are in sync and enough of the ISR would remain.
func finishReassignment(p *meta.Partition, minISR int32) {
	if !p.Reassigning() {
		return
	}
	target, inSync := without(p.Replicas, p.Removing...), without(p.ISR, p.Removing...)
	minISR = min(minISR, int32(len(target)))
	if len(inSync) < int(minISR) || len(without(without(p.Adding, p.Removing...), inSync...)) > 0 {
		return
	}
	p.Replicas, p.Adding, p.Removing, p.MinISR = target, nil, nil, minISR
	setISR(p, inSync)
}

func alive(m *meta.Image, id int32) bool {
	b, ok := m.Broker(id)
	return ok && !b.Fenced
}

func serves(m *meta.Image, id int32) bool {
	b, _ := m.Broker(id)
	return b.Serves()
}

// first returns the first of ids for which the predicate is true, or NoLeader.
func first(ids []int32, fits func(int32) bool) int32 {
	if i := slices.IndexFunc(ids, fits); i >= 0 {
		return ids[i]
	}
	return meta.NoLeader
}

func only(ids []int32, keep func(int32) bool) []int32 {
	return slices.DeleteFunc(slices.Clone(ids), func(id int32) bool { return !keep(id) })
}

func without(ids []int32, gone ...int32) []int32 {
	return only(ids, func(id int32) bool { return !slices.Contains(gone, id) })
}

func union(ids []int32, more ...int32) []int32 { return slices.Concat(ids, without(more, ids...)) }
