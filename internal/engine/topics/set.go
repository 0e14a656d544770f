// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
)

// A Set is an immutable snapshot of an application's topics. When topics are created, deleted or grown, a new Set
// replaces it.
type Set struct {
	Topics   map[string]kafkaio.Topic // sources, internal topics, and sinks that choose partitions
	Matches  plan.Matches
	Subs     map[string]*plan.Sub  // by source topic
	Globals  map[string]bool       // topics of global tables
	Internal map[string]bool       // repartition topics
	Resets   map[string]plan.Reset // offset reset policies of source topics, other than the default
	Limits   Limits
	Tasks    map[*plan.Sub]Tasks
	// Base has the partition counts that the source topics had when the application started, except for topics that
	// match a pattern. A task starts once it has been assigned its share of these partitions. Partitions that are added
	// later join the running task.
	Base map[string]int32
	// Backlogs maps each backlog topic that existed at the start to its input topic. A backlog topic holds the records
	// that were still unread when its input topic got more partitions.
	Backlogs map[string]string
	kept     []plan.OtherPlacing
}

// Tasks describes the tasks of a sub-topology.
type Tasks struct {
	Partitions int32
	// Ours reports that only this application writes the tasks' inputs, so each key is in the partition that the plan
	// expects.
	Ours bool
}

// NewSet builds a set from a survey of the cluster. The argument before is the set that the new one replaces, or nil.
func NewSet(p *plan.Plan, s *Survey, before *Set) *Set {
	t := &Set{
		Topics: s.Found, Matches: s.Matches,
		Subs: map[string]*plan.Sub{}, Internal: map[string]bool{}, Resets: map[string]plan.Reset{}, Base: map[string]int32{},
	}
	for _, sub := range p.Subs {
		for _, n := range sub.Sources {
			for _, topic := range s.Matches.Of(n) {
				t.Subs[topic] = sub
				t.Internal[topic] = t.Internal[topic] || n.Internal
				if n.Reset != (plan.Reset{}) {
					t.Resets[topic] = n.Reset
				}
				if n.Pattern == nil {
					t.Base[topic] = s.Found[topic].Partitions
				}
			}
		}
	}
	t.Globals = map[string]bool{}
	for _, sub := range p.Globals {
		t.Globals[sub.Name] = true
	}
	t.Tasks = map[*plan.Sub]Tasks{}
	for _, sub := range p.Subs {
		tasks := Tasks{Ours: true}
		for _, topic := range sub.Topics(t.Matches) {
			tasks.Partitions = max(tasks.Partitions, t.Topics[topic].Partitions)
			tasks.Ours = tasks.Ours && t.Internal[topic]
		}
		t.Tasks[sub] = tasks
	}
	if before == nil {
		return t
	}
	t.Base, t.Backlogs = before.Base, before.Backlogs
	for _, other := range before.kept {
		t.Keep(other)
	}
	for name, was := range before.Topics { // sinks keep the partition counts that running tasks have used
		if !t.Reads(name) {
			t.Topics[name] = was
		}
	}
	for name := range t.Backlogs {
		t.Subs[name], t.Internal[name] = before.Subs[name], true
	}
	return t
}

// Keep makes sinks partition windowed keys in an alternative way, instead of as planned. It is used if stores already
// hold rows that an earlier version partitioned in that way. It must be called before other goroutines use the set.
func (t *Set) Keep(other plan.OtherPlacing) {
	t.kept = append(t.kept, other)
	t.Tasks[other.Sub] = Tasks{Partitions: t.Tasks[other.Sub].Partitions, Ours: false}
}

// KeySuffix returns how many bytes at the end of a key are not hashed when it is written to a topic.
func (t *Set) KeySuffix(topic string, planned int) int {
	for _, other := range t.kept {
		if suffix, ok := other.Suffixes[topic]; ok {
			return suffix
		}
	}
	return planned
}

// Reads reports whether tasks or a global table read a topic.
func (t *Set) Reads(topic string) bool { return t.Subs[topic] != nil || t.Globals[topic] }

// Has reports whether p is a known partition of a source topic.
func (t *Set) Has(p kafkaio.Partition) bool {
	return t.Subs[p.Topic] != nil && p.Num < t.Topics[p.Topic].Partitions
}

// Inputs returns the partitions that tasks read.
func (t *Set) Inputs() (all []kafkaio.Partition) {
	for _, topic := range slices.Sorted(maps.Keys(t.Subs)) {
		all = append(all, kafkaio.Partitions(topic, t.Topics[topic].Partitions)...)
	}
	return all
}

// Subscription returns the topics and sub-topologies with which the member joins its group.
func (t *Set) Subscription(p *plan.Plan) kafkaio.Subscription {
	s := kafkaio.Subscription{}
	for topic := range t.Subs {
		s.Topics = append(s.Topics, topic)
	}
	slices.Sort(s.Topics)
	for _, sub := range p.Subs {
		as := assign.Sub{Name: sub.Name, Stateful: len(sub.Stores) > 0, Topics: t.Needed(sub), Patterns: sub.Patterns()}
		for _, expr := range as.Patterns {
			as.Matched = append(as.Matched, t.Matches[expr]...)
		}
		s.Subs = append(s.Subs, as)
	}
	return s
}
