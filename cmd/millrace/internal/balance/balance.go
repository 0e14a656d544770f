// SPDX-License-Identifier: Apache-2.0

// Package balance plans the assignment of partition replicas to brokers. Its functions are pure: the same arguments
// give the same plan. It counts replicas and does not weigh them by size or traffic.
package balance

import (
	"cmp"
	"slices"
)

// A Broker is a broker that may be assigned replicas. Brokers without a rack count as one rack.
type Broker struct {
	ID   int32
	Rack string
}

// A Partition lists its current replicas, of which the first is the preferred leader.
type Partition struct {
	Topic    string
	Replicas []int32
	Factor   int // desired replication factor
}

// Even returns a balanced replica assignment for each partition, and moves few replicas. These rules hold, in order of
// priority:
//
//   - No replica stays on an ineligible broker (one not in brokers), unless there are too few eligible ones.
//   - Each partition spans as many racks as possible.
//   - The brokers' replica counts differ by at most one, per topic and in total.
//   - The brokers' preferred leader counts differ by at most one. This rule only reorders replicas.
//
// Even is idempotent. Its cost is about linear in the number of replicas.
func Even(brokers []Broker, partitions []Partition) [][]int32 {
	l := newLayout(brokers, partitions)
	for p := range partitions {
		l.release(p, partitions[p].Factor)
	}
	for p := range partitions {
		l.fill(p, partitions[p].Factor)
	}
	l.levelReplicas()
	l.levelLeaders()
	return l.plan()
}

// Evacuate moves all replicas off the broker with the id gone, and returns the new assignment of each partition. That
// broker must not be in brokers. Each of its replicas goes to the least loaded broker, if possible in a rack that the
// partition does not use yet. No other replica moves. If no broker is left for a partition, the partition gets fewer
// replicas than its replication factor.
func Evacuate(brokers []Broker, partitions []Partition, gone int32) [][]int32 {
	l := newLayout(brokers, partitions)
	leaders := l.countLeaders()
	for p, part := range partitions {
		at := slices.Index(part.Replicas, gone)
		if at < 0 {
			continue
		}
		l.drop(p, l.replicas[p][at])
		l.fill(p, part.Factor)
		if fit := l.onEligible(p); at == 0 && len(fit) > 0 {
			b := slices.MinFunc(fit, func(a, b int) int { return leaders.compare(l.topic[p], a, b) })
			leaders.add(l.topic[p], b, 1)
			l.prefer(p, b)
		}
	}
	return l.plan()
}

// release drops the replicas of partition p that can't stay. It first drops the replicas on ineligible brokers. It then
// drops others, until there is room within the replication factor for one replica in each unused rack.
func (l *layout) release(p, factor int) {
	for _, b := range slices.Backward(slices.Clone(l.replicas[p])) {
		if b >= l.eligible && len(l.replicas[p])-len(l.onEligible(p)) > factor-l.eligible {
			l.drop(p, b)
		}
	}
	for {
		stay := l.onEligible(p)
		lacking := max(0, min(factor, l.racks)-l.racksOf(stay))
		if len(stay) == 0 || len(l.replicas[p])+lacking <= factor {
			return
		}
		slices.Reverse(stay) // on a tie, drop the last replica and not the leader
		l.drop(p, slices.MaxFunc(stay, func(a, b int) int {
			return cmp.Or(cmp.Compare(l.inRack(p, a), l.inRack(p, b)), l.load.compare(l.topic[p], a, b))
		}))
	}
}

// fill adds replicas to a partition until it reaches the replication factor, or is on all brokers.
func (l *layout) fill(p, factor int) {
	for len(l.replicas[p]) < factor {
		best, bestShared := -1, 0
		for b := range l.eligible {
			if slices.Contains(l.replicas[p], b) {
				continue
			}
			shared := min(1, l.inRack(p, b))
			if best < 0 || cmp.Or(cmp.Compare(shared, bestShared), l.load.compare(l.topic[p], b, best)) < 0 {
				best, bestShared = b, shared
			}
		}
		if best < 0 {
			return
		}
		l.replicas[p] = append(l.replicas[p], best)
		l.load.add(l.topic[p], best, 1)
	}
}

// levelReplicas evens out the brokers' replica counts, first within each topic and then in total.
func (l *layout) levelReplicas() {
	for l.levelTopics(&l.load, l.replicaTransfer()) {
	}
}

// replicaTransfer returns the rules for moving a replica to another broker. No move may cost a partition a rack.
func (l *layout) replicaTransfer() transfer {
	return transfer{
		holders: l.onEligible,
		cheap:   func(p, b int) bool { return !slices.Contains(l.before[p].Replicas, l.ids[b]) },
		allowed: func(p, from, to int) bool {
			return slices.Contains(l.replicas[p], from) && !slices.Contains(l.replicas[p], to) &&
				(l.rack[from] == l.rack[to] || l.inRack(p, from) > 1 || l.inRack(p, to) == 0)
		},
		apply: func(p, from, to int) {
			l.replicas[p][slices.Index(l.replicas[p], from)] = to
			l.load.move(l.topic[p], from, to)
		},
	}
}

// levelLeaders evens out the brokers' counts of preferred leaders, in rounds. A round first evens out each topic, and
// then the totals. The totals take priority, so the second step may undo part of the first. A round is kept only if it
// makes the counts more even, which makes planning idempotent.
func (l *layout) levelLeaders() {
	for p := range l.replicas {
		if fit := l.onEligible(p); len(fit) > 0 {
			l.prefer(p, fit[0])
		}
	}
	leaders := l.countLeaders()
	move := transfer{
		holders: func(p int) []int { return l.replicas[p][:min(1, len(l.onEligible(p)))] },
		cheap:   func(int, int) bool { return false },
		allowed: func(p, from, to int) bool { return l.replicas[p][0] == from && slices.Contains(l.replicas[p], to) },
		apply: func(p, from, to int) {
			l.prefer(p, to)
			leaders.move(l.topic[p], from, to)
		},
	}
	for {
		kept, skew := make([][]int, len(l.replicas)), leaders.skew()
		for p, r := range l.replicas {
			kept[p] = slices.Clone(r)
		}
		l.levelTopics(&leaders, move)
		level(l.all, leaders.total, leaders.total, move)
		if slices.Compare(leaders.skew(), skew) >= 0 {
			l.replicas = kept
			return
		}
	}
}

// levelTopics evens out the brokers' counts within each topic. It then evens out their totals, without making any topic
// less even. It reports whether anything has moved.
func (l *layout) levelTopics(c *counts, move transfer) (moved bool) {
	for t, partitions := range l.ofTopic {
		moved = level(partitions, c.ofTopic[t], c.total, move) || moved
	}
	harmless := move
	harmless.allowed = func(p, from, to int) bool {
		of := c.ofTopic[l.topic[p]]
		return of[from] > of[to] && move.allowed(p, from, to)
	}
	return level(l.all, c.total, c.total, harmless) || moved
}
