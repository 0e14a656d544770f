// SPDX-License-Identifier: Apache-2.0

package group

import (
	"fmt"
	"maps"
	"slices"
)

// shareAssignor is Kafka's name for the assignor of share groups.
const shareAssignor = "simple"

// A pool holds the partitions of all topics that have the same subscribers. If there are more members than partitions,
// partitions get several readers, but no more than are needed to give each member a partition. The members' partition
// counts differ by at most one, and within these rules members keep their partitions.
type pool struct {
	members    []string
	partitions []partitionID

	needed   map[partitionID]int    // number of readers that each partition still needs
	assigned []map[partitionID]bool // the partitions of each member; indexed like pool.members
}

// newTargets returns the partitions of each member.
func (s *shareGroup) newTargets(topics *Topics) map[string]partitions {
	targets := make(map[string]partitions)
	for id := range s.members {
		targets[id] = partitions{}
	}
	for _, p := range s.pools(topics) {
		p.assign(func(id string) partitions { return s.members[id].target })
		for i, id := range p.members {
			for at := range p.assigned[i] {
				targets[id][at.topic] = append(targets[id][at.topic], at.partition)
			}
		}
	}
	for _, target := range targets {
		for _, of := range target {
			slices.Sort(of)
		}
	}
	return targets
}

func (s *shareGroup) pools(topics *Topics) map[string]*pool {
	pools, readers := make(map[string]*pool), s.readers()
	for _, name := range slices.Sorted(maps.Keys(readers)) {
		t := topics.byName[name]
		if t == nil || t.Partitions == 0 {
			continue
		}
		key := fmt.Sprintf("%q", readers[name])
		if pools[key] == nil {
			pools[key] = &pool{members: readers[name]}
		}
		p := pools[key]
		for i := range t.Partitions {
			p.partitions = append(p.partitions, partitionID{t.ID, i})
		}
	}
	return pools
}

// assign gives every partition its readers. The callback returns a member's previous target assignment.
func (p *pool) assign(had func(member string) partitions) {
	readers := (len(p.members) + len(p.partitions) - 1) / len(p.partitions)
	p.needed = make(map[partitionID]int, len(p.partitions))
	for _, at := range p.partitions {
		p.needed[at] = readers
	}
	least, spare := readers*len(p.partitions)/len(p.members), readers*len(p.partitions)%len(p.members)
	for i, id := range p.members {
		p.assigned = append(p.assigned, make(map[partitionID]bool))
		p.keep(i, had(id), least)
	}
	for i := 0; i < len(p.members) && spare > 0; i++ {
		if p.keep(i, had(p.members[i]), least+1); len(p.assigned[i]) > least {
			spare--
		}
	}
	for _, limit := range []int{least, least + 1} {
		for _, at := range p.partitions {
			for i := 0; i < len(p.members) && p.needed[at] > 0; i++ {
				p.tryAssign(i, at, limit)
			}
		}
	}
}

func (p *pool) keep(member int, had partitions, limit int) {
	for topic, of := range had.inOrder() {
		for _, i := range of {
			p.tryAssign(member, partitionID{topic, i}, limit)
		}
	}
}

// tryAssign gives a partition to a member if the partition needs a reader and the member has fewer than limit
// partitions.
func (p *pool) tryAssign(member int, at partitionID, limit int) {
	if got := p.assigned[member]; len(got) < limit && p.needed[at] > 0 && !got[at] {
		got[at] = true
		p.needed[at]--
	}
}
