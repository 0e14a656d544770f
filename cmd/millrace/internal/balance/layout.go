// SPDX-License-Identifier: Apache-2.0

package balance

import (
	"cmp"
	"slices"
)

// A layout is a replica assignment under construction. Brokers, racks, topics and partitions are numbered from 0. The
// eligible brokers, which may be assigned replicas, have the lowest numbers.
type layout struct {
	before   []Partition
	replicas [][]int // by partition
	topic    []int   // by partition
	all      []int   // the partitions
	ofTopic  [][]int // the partitions, by topic

	ids             []int32 // by broker
	rack            []int   // by eligible broker
	eligible, racks int
	load            counts // the number of replicas on each broker
}

func newLayout(brokers []Broker, partitions []Partition) *layout {
	l := &layout{before: partitions, eligible: len(brokers)}
	byID, racks, topics := map[int32]int{}, map[string]int{}, map[string]int{}
	for _, b := range brokers {
		number(byID, b.ID)
		l.rack = append(l.rack, number(racks, b.Rack))
	}
	l.racks = len(racks)
	for p, part := range partitions {
		t := number(topics, part.Topic)
		if t == len(l.ofTopic) {
			l.ofTopic = append(l.ofTopic, nil)
		}
		on := make([]int, len(part.Replicas))
		for i, id := range part.Replicas {
			on[i] = number(byID, id)
		}
		l.replicas, l.topic, l.all, l.ofTopic[t] = append(l.replicas, on), append(l.topic, t), append(l.all, p), append(l.ofTopic[t], p)
	}
	l.ids = make([]int32, len(byID))
	for id, b := range byID {
		l.ids[b] = id
	}
	l.load = newCounts(len(topics), l.eligible)
	for p, on := range l.replicas {
		for _, b := range on {
			l.load.add(l.topic[p], b, 1)
		}
	}
	return l
}

// number returns the number that numbers holds for key. A new key gets the next free number.
func number[K comparable](numbers map[K]int, key K) int {
	n, ok := numbers[key]
	if !ok {
		n = len(numbers)
		numbers[key] = n
	}
	return n
}

func (l *layout) plan() [][]int32 {
	plan := make([][]int32, len(l.replicas))
	for p, on := range l.replicas {
		plan[p] = make([]int32, len(on))
		for i, b := range on {
			plan[p][i] = l.ids[b]
		}
	}
	return plan
}

// onEligible returns the replicas of a partition that are on eligible brokers.
func (l *layout) onEligible(p int) []int {
	return slices.DeleteFunc(slices.Clone(l.replicas[p]), func(b int) bool { return b >= l.eligible })
}

// inRack counts the replicas of partition p that are in the same rack as broker.
func (l *layout) inRack(p, broker int) (n int) {
	for _, b := range l.replicas[p] {
		if b < l.eligible && l.rack[b] == l.rack[broker] {
			n++
		}
	}
	return n
}

// racksOf counts the racks of brokers.
func (l *layout) racksOf(brokers []int) (n int) {
	for i, b := range brokers {
		if !slices.ContainsFunc(brokers[:i], func(other int) bool { return l.rack[other] == l.rack[b] }) {
			n++
		}
	}
	return n
}

func (l *layout) drop(p, broker int) {
	l.replicas[p] = slices.DeleteFunc(l.replicas[p], func(b int) bool { return b == broker })
	l.load.add(l.topic[p], broker, -1)
}

// prefer makes broker the preferred leader of partition p, by moving its replica to the front.
func (l *layout) prefer(p, broker int) {
	on := l.replicas[p]
	i := slices.Index(on, broker)
	on[0], on[i] = on[i], on[0]
}

func (l *layout) countLeaders() counts {
	c := newCounts(len(l.ofTopic), l.eligible)
	for p, on := range l.replicas {
		if len(on) > 0 {
			c.add(l.topic[p], on[0], 1)
		}
	}
	return c
}

// counts holds a count for each eligible broker, in total and per topic.
type counts struct {
	total   []int
	ofTopic [][]int
}

func newCounts(topics, brokers int) counts {
	c := counts{total: make([]int, brokers), ofTopic: make([][]int, topics)}
	for t := range c.ofTopic {
		c.ofTopic[t] = make([]int, brokers)
	}
	return c
}

func (c *counts) add(topic, broker, n int) {
	if broker < len(c.total) {
		c.total[broker] += n
		c.ofTopic[topic][broker] += n
	}
}

func (c *counts) move(topic, from, to int) {
	c.add(topic, from, -1)
	c.add(topic, to, 1)
}

// compare orders brokers by their count in a topic, then by their total.
func (c *counts) compare(topic, a, b int) int {
	return cmp.Or(cmp.Compare(c.ofTopic[topic][a], c.ofTopic[topic][b]), cmp.Compare(c.total[a], c.total[b]))
}

// skew measures unevenness as two sums of squares: one of the totals, and one of the per-topic counts.
func (c *counts) skew() []int {
	sums := make([]int, 2)
	for _, n := range c.total {
		sums[0] += n * n
	}
	for _, of := range c.ofTopic {
		for _, n := range of {
			sums[1] += n * n
		}
	}
	return sums
}
