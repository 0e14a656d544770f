// SPDX-License-Identifier: Apache-2.0

package tasks

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A Status reports a condition of the group to a member.
type Status = kmsg.StreamsGroupHeartbeatResponseStatus

// The codes of a [Status].
const (
	StaleTopology int8 = iota
	MissingSourceTopics
	IncorrectlyPartitionedTopics
	MissingInternalTopics
	ShutdownApplication
	AssignmentDelayed
	MissingClientTags
)

// Statusf returns a status with a formatted detail.
func Statusf(code int8, format string, args ...any) *Status {
	return &Status{StatusCode: code, StatusDetail: fmt.Sprintf(format, args...)}
}

// A Layout is a topology resolved against the existing topics. It is immutable.
type Layout struct {
	Problem *Status           // why the group has no tasks; nil if it is ready
	Missing []kmsg.TopicInfo  // internal topics to create, with their numbers of partitions
	Parts   map[string]Part   // by subtopology id; nil unless the group is ready
	Readers map[string]string // the id of the subtopology that reads each topic
}

// A Part is a subtopology that is ready to run.
type Part struct {
	Tasks      int32
	Inputs     []string
	Changelogs []string // empty for stateless tasks
}

// NewLayout resolves the topology t, which has passed [Check], against the existing topics. The function partitions
// returns a topic's partition count, or 0 if the topic does not exist.
func NewLayout(t *Topology, partitions func(topic string) int32) *Layout {
	l := &Layout{Readers: make(map[string]string)}
	var missing []string
	for i := range t.Subtopologies {
		s := &t.Subtopologies[i]
		for _, topic := range inputs(s) {
			l.Readers[topic] = s.SubtopologyID
		}
		for _, topic := range s.SourceTopics {
			if partitions(topic) == 0 {
				missing = append(missing, topic)
			}
		}
	}
	if len(missing) > 0 {
		l.Problem = Statusf(MissingSourceTopics, "Source topics %s are missing.", Summary(missing))
	} else {
		l.Problem = l.divide(t, partitions)
	}
	return l
}

// divide sets l.Parts if the group is ready, or l.Missing if internal topics are missing. It sets neither if a topic
// has the wrong number of partitions.
func (l *Layout) divide(t *Topology, partitions func(string) int32) *Status {
	counts, parts, total := inputCounts(t, partitions), make(map[string]Part), 0
	var missing []kmsg.TopicInfo
	for i := range t.Subtopologies {
		s := &t.Subtopologies[i]
		for _, g := range s.CopartitionGroups {
			if problem := counts.copartition(s, g, partitions); problem != nil {
				return problem
			}
		}
		part := Part{Tasks: counts.tasks(s), Inputs: inputs(s), Changelogs: Names(s.StateChangelogTopics)}
		parts[s.SubtopologyID] = part
		if total += int(part.Tasks); total > maxTasks {
			return Statusf(IncorrectlyPartitionedTopics, "The topology has more than %d tasks.", maxTasks)
		}
		for _, topic := range slices.Concat(s.RepartitionSourceTopics, s.StateChangelogTopics) {
			// A changelog has one partition per task, unless the topic is also an input.
			topic.NumPartitions = cmp.Or(counts[topic.Topic], part.Tasks)
			switch has := partitions(topic.Topic); has {
			case topic.NumPartitions:
			case 0:
				missing = append(missing, topic)
			default:
				return Statusf(IncorrectlyPartitionedTopics,
					"Internal topic %s has %d partitions, but the topology needs %d.", topic.Topic, has, topic.NumPartitions)
			}
		}
	}
	if len(missing) > 0 {
		slices.SortStableFunc(missing, func(a, b kmsg.TopicInfo) int { return cmp.Compare(a.Topic, b.Topic) })
		l.Missing = slices.CompactFunc(missing, func(a, b kmsg.TopicInfo) bool { return a.Topic == b.Topic })
		return Statusf(MissingInternalTopics, "Internal topics are missing: %s", Summary(Names(l.Missing)))
	}
	l.Parts = parts
	return nil
}

// Has reports whether id is a task of l.
func (l *Layout) Has(id ID) bool {
	return id.Partition >= 0 && id.Partition < l.Parts[id.Subtopology].Tasks
}

// partitionCounts maps source and repartition topics to their partition counts.
type partitionCounts map[string]int32

// inputCounts returns the partition count of every input. A repartition topic without an explicit count gets one
// partition per task of the first subtopology that writes it. That subtopology's task count is taken from the inputs
// whose counts are known so far. Waiting for all of its inputs might never end, because foreign-key joins create
// cycles.
func inputCounts(t *Topology, partitions func(string) int32) partitionCounts {
	counts, readers := make(partitionCounts), make(map[string]*Subtopology)
	var queue []*Subtopology
	for i := range t.Subtopologies {
		s := &t.Subtopologies[i]
		queue = append(queue, s)
		for _, topic := range s.SourceTopics {
			counts[topic] = partitions(topic)
		}
		for _, r := range s.RepartitionSourceTopics {
			counts[r.Topic], readers[r.Topic] = r.NumPartitions, s
		}
	}
	for done := make(map[*Subtopology]bool); len(queue) > 0; queue = queue[1:] {
		s := queue[0]
		if done[s] {
			continue
		}
		n := counts.tasks(s)
		done[s] = n > 0
		for _, topic := range s.RepartitionSinkTopics {
			if n > 0 && counts[topic] == 0 && readers[topic] != nil {
				counts[topic] = n
				queue = append(queue, readers[topic])
			}
		}
	}
	return counts
}

// tasks returns the largest partition count among the inputs of s.
func (c partitionCounts) tasks(s *Subtopology) (n int32) {
	for _, topic := range inputs(s) {
		n = max(n, c[topic])
	}
	return n
}

// copartition gives all topics of g the same partition count. The counts of source topics, and explicit counts of
// repartition topics, are fixed and must be equal. If g has no fixed count, the largest count wins.
func (c partitionCounts) copartition(s *Subtopology, g CopartitionGroup, partitions func(string) int32) *Status {
	var fixed, free []string
	var n int32
	for _, i := range g.SourceTopics {
		fixed = append(fixed, s.SourceTopics[i])
	}
	for _, i := range g.RepartitionSourceTopics {
		if r := s.RepartitionSourceTopics[i]; r.NumPartitions > 0 {
			fixed = append(fixed, r.Topic)
		} else {
			free, n = append(free, r.Topic), max(n, cmp.Or(partitions(r.Topic), c[r.Topic]))
		}
	}
	for _, topic := range fixed {
		if n = c[fixed[0]]; c[topic] != n {
			return Statusf(IncorrectlyPartitionedTopics,
				"Joined topics do not have the same number of partitions: %s has %d, %s has %d.", fixed[0], n, topic, c[topic])
		}
	}
	for _, topic := range free {
		c[topic] = n
	}
	return nil
}

// Summary sorts topics, and names the first few for the detail of a status.
func Summary(topics []string) string {
	const shown = 3
	slices.Sort(topics)
	if len(topics) <= shown {
		return strings.Join(topics, ", ")
	}
	return fmt.Sprintf("%s and %d additional topics", strings.Join(topics[:shown], ", "), len(topics)-shown)
}
