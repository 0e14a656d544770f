// SPDX-License-Identifier: Apache-2.0

package group

import (
	"fmt"
	"maps"
	"slices"
)

// shareAssignor is Kafka's name for the assignor of share groups.
const shareAssignor = "simple"

// A pool has the partitions of all topics with the same subscribers. Every partition gets as few readers as are needed
// to give each member a partition. The members' numbers of partitions differ by one at most, and within these rules
// members keep their partitions.
type pool struct {
	members    []string
	partitions []partitionID

	seats map[partitionID]int    // readers that a partition still lacks
	got   []map[partitionID]bool // by index of the member
}

// newTargets returns the partitions of each member.
func (s *shareGroup) newTargets(topics *Topics) map[string]partitions {
	targets := make(map[string]partitions)
	for id := range s.members {
		targets[id] = partitions{}
	}
	for _, p := range s.pools(topics) {
		p.deal(func(id string) partitions { return s.members[id].target })
		for i, id := range p.members {
			for at := range p.got[i] {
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

// deal fills all seats. had returns the last target of a member.
func (p *pool) deal(had func(member string) partitions) {
	readers := (len(p.members) + len(p.partitions) - 1) / len(p.partitions)
	p.seats = make(map[partitionID]int, len(p.partitions))
	for _, at := range p.partitions {
		p.seats[at] = readers
	}
	least, spare := readers*len(p.partitions)/len(p.members), readers*len(p.partitions)%len(p.members)
	for i, id := range p.members {
		p.got = append(p.got, make(map[partitionID]bool))
		p.keep(i, had(id), least)
	}
	for i := 0; i < len(p.members) && spare > 0; i++ {
		if p.keep(i, had(p.members[i]), least+1); len(p.got[i]) > least {
			spare--
		}
	}
	for _, limit := range []int{least, least + 1} {
		for _, at := range p.partitions {
			for i := 0; i < len(p.members) && p.seats[at] > 0; i++ {
				p.seat(i, at, limit)
			}
		}
	}
}

func (p *pool) keep(member int, had partitions, limit int) {
	for topic, of := range had.inOrder() {
		for _, i := range of {
			p.seat(member, partitionID{topic, i}, limit)
		}
	}
}

// seat gives a partition that lacks readers to a member that has fewer than limit.
func (p *pool) seat(member int, at partitionID, limit int) {
	if got := p.got[member]; len(got) < limit && p.seats[at] > 0 && !got[at] {
		got[at] = true
		p.seats[at]--
	}
}
