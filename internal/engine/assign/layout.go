// SPDX-License-Identifier: Apache-2.0

package assign

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strings"
)

// A layout is a sub-topology that gets tasks in this round.
type layout struct {
	Sub              // Topics includes the matched topics
	members    []int // the members that can run its tasks, ascending
	can        []bool
	capacity   int // total capacity of those members
	claimed    int // the number of its partitions that those members own now
	first, end int // range of its tasks in problem.tasks
}

// chooseSubs chooses the sub-topologies of this round, and creates their tasks.
//
// In a rolling upgrade, members may disagree: a sub-topology is new, or has one more topic. Each topic must be read by
// only one sub-topology. Among sub-topologies that share a topic, the one whose members have the most capacity wins. In
// a tie, the one whose partitions are already owned wins. Nobody reads the other topics of the losers until more
// members are upgraded.
func (p *problem) chooseSubs(counts map[string]int32) {
	counts = p.known(counts)
	all := p.proposals(counts)
	slices.SortFunc(all, func(a, b *layout) int {
		return cmp.Or(-cmp.Compare(a.capacity, b.capacity), -cmp.Compare(a.claimed, b.claimed),
			cmp.Compare(a.Name, b.Name), slices.Compare(a.Topics, b.Topics))
	})
	served, named := map[string]bool{}, map[string]bool{}
	asked := map[string]bool{}
	for _, l := range all {
		free := !named[l.Name]
		for _, t := range l.Topics {
			asked[t] = asked[t] || counts[t] > 0
			free = free && !served[t]
		}
		if !free {
			continue
		}
		named[l.Name] = true
		for _, t := range l.Topics {
			served[t] = true
		}
		p.subs = append(p.subs, *l)
	}
	slices.SortFunc(p.subs, func(a, b layout) int { return cmp.Compare(a.Name, b.Name) })
	for _, t := range slices.Sorted(maps.Keys(asked)) {
		if asked[t] && !served[t] {
			p.unserved = append(p.unserved, t)
		}
	}
	for i := range p.subs {
		p.makeTasks(i, counts)
	}
}

// known returns counts, completed with the topics that the leader's metadata temporarily lacks. It derives their
// partition counts from the partitions that members own, since those must exist.
func (p *problem) known(counts map[string]int32) map[string]int32 {
	counts = maps.Clone(counts)
	if counts == nil {
		counts = map[string]int32{}
	}
	missing := map[string]int32{}
	for _, m := range p.members {
		for _, o := range m.Owned {
			if counts[o.Topic] == 0 && o.Num >= 0 && o.Num < maxPartitions {
				missing[o.Topic] = max(missing[o.Topic], o.Num+1)
			}
		}
	}
	maps.Copy(counts, missing)
	return counts
}

// maxPartitions limits the partition count that a member's claims can imply.
const maxPartitions = 1 << 16

// proposals lists the distinct sub-topologies of all members. A topic that matches a pattern is included only once all
// members with that sub-topology know the topic. Including it earlier would move tasks away from a member just because
// that member has not seen the new topic yet. Such a member rejoins once it sees the topic.
func (p *problem) proposals(counts map[string]int32) []*layout {
	var all []*layout
	seen := map[string]*layout{}
	for i, m := range p.members {
		owned := map[string]int{}
		for _, o := range m.Owned {
			owned[o.Topic]++
		}
		reads := map[string]bool{}
		for _, t := range m.Topics {
			reads[t] = true
		}
		for _, s := range m.Data.Subs {
			topics := slices.Sorted(slices.Values(s.Topics))
			topics = slices.Compact(topics)
			patterns := slices.Compact(slices.Sorted(slices.Values(s.Patterns)))
			foreign := func(t string) bool { return counts[t] > 0 && !reads[t] }
			if len(topics)+len(patterns) == 0 || slices.ContainsFunc(topics, foreign) {
				continue
			}
			key := s.Name + "\x00" + strings.Join(topics, "\x00") + "\x01" + strings.Join(patterns, "\x00")
			l := seen[key]
			if l == nil {
				l = &layout{Sub: Sub{Name: s.Name, Topics: topics, Patterns: patterns, Matched: s.Matched}, can: make([]bool, len(p.members))}
				seen[key] = l
				all = append(all, l)
			}
			if l.can[i] {
				continue
			}
			l.can[i] = true
			l.Matched = slices.DeleteFunc(slices.Clone(l.Matched), func(t string) bool { return !slices.Contains(s.Matched, t) })
			l.members = append(l.members, i)
			l.capacity += p.capacity(i)
			l.Stateful = l.Stateful || s.Stateful
			for _, t := range slices.Concat(topics, s.Matched) {
				l.claimed += owned[t]
			}
		}
	}
	for _, l := range all {
		l.Topics = slices.Compact(slices.Sorted(slices.Values(slices.Concat(l.Topics, l.Matched))))
	}
	return all
}

// MatchedHash returns a hash of the topics that match the patterns of subs, or 0 if there are no patterns. The leader
// echoes it to each member. A restarted static member gets its predecessor's assignment, and learns from the hash
// whether the predecessor knew the same topics.
func MatchedHash(subs []Sub) uint64 {
	h, patterns := fnv.New64a(), false
	for _, s := range subs {
		if len(s.Patterns) == 0 {
			continue
		}
		patterns = true
		_, _ = fmt.Fprintf(h, "%q%q", s.Name, slices.Sorted(slices.Values(s.Matched)))
	}
	if !patterns {
		return 0
	}
	return max(h.Sum64(), 1)
}

// LayoutHash returns a hash of the names and topics of subs that is independent of their order and never 0. A restarted
// static member gets its old assignment without a rebalance, and learns from the hash whether that assignment was made
// for another topology.
func LayoutHash(subs []Sub) uint64 {
	var sum uint64
	for _, s := range subs {
		h := fnv.New64a()
		_, _ = h.Write([]byte(s.Name + " " + strings.Join(s.Topics, " ")))
		sum += h.Sum64()
	}
	return max(sum, 1)
}

// makeTasks creates the tasks of a sub-topology, one for each partition of its largest topic. Task n gets partition n
// of every topic that has one.
func (p *problem) makeTasks(sub int, counts map[string]int32) {
	l := &p.subs[sub]
	var n int32
	for _, t := range l.Topics {
		n = max(n, counts[t])
	}
	l.first = len(p.tasks)
	for num := range n {
		t := task{id: TaskID{Sub: l.Name, Partition: num}, sub: sub, owner: -1, home: -1, active: -1, warmup: -1}
		for _, name := range l.Topics {
			if num < counts[name] {
				t.parts = append(t.parts, Partition{name, num})
			}
		}
		p.tasks = append(p.tasks, t)
	}
	l.end = len(p.tasks)
}

// of returns the tasks of a sub-topology.
func (p *problem) of(sub int) []task { return p.tasks[p.subs[sub].first:p.subs[sub].end] }
