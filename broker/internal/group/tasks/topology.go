// SPDX-License-Identifier: Apache-2.0

package tasks

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

type (
	// A Topology lists the topics that the parts of an application read and write. It is immutable.
	Topology = kmsg.StreamsGroupHeartbeatRequestTopology
	// A Subtopology is a part of an application that is connected to the others by topics only.
	Subtopology = kmsg.StreamsGroupHeartbeatRequestTopologySubtopology
	// A CopartitionGroup holds the indexes of a subtopology's inputs that need the same number of partitions.
	CopartitionGroup = kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup
)

// These limits ensure that a member's record in __consumer_offsets can list all tasks of the group.
const (
	maxSubtopologies = 4000
	maxIDBytes       = 20_000 // total size of all subtopology ids
	maxTasks         = 50_000
)

// Check returns an error if t is invalid regardless of which topics exist.
func Check(t *Topology) error {
	if n := len(t.Subtopologies); n > maxSubtopologies {
		return fmt.Errorf("it has %d subtopologies, and the limit is %d", n, maxSubtopologies)
	}
	ids, readers, idBytes := make(map[string]bool), make(map[string]string), 0
	for i := range t.Subtopologies {
		s := &t.Subtopologies[i]
		if idBytes += len(s.SubtopologyID); idBytes > maxIDBytes {
			return fmt.Errorf("the ids of its subtopologies take more than %d bytes", maxIDBytes)
		}
		if ids[s.SubtopologyID] {
			return fmt.Errorf("two subtopologies have the id %q", s.SubtopologyID)
		}
		ids[s.SubtopologyID] = true
		if err := checkSubtopology(s); err != nil {
			return err
		}
		for _, topic := range inputs(s) {
			if other, ok := readers[topic]; ok && other != s.SubtopologyID {
				return fmt.Errorf("subtopologies %q and %q both read topic %s", other, s.SubtopologyID, topic)
			}
			readers[topic] = s.SubtopologyID
		}
	}
	return checkReachable(t)
}

func checkSubtopology(s *Subtopology) error {
	if len(s.SourceTopics)+len(s.RepartitionSourceTopics) == 0 {
		return fmt.Errorf("subtopology %q reads no topic", s.SubtopologyID)
	}
	for _, c := range s.StateChangelogTopics {
		if c.NumPartitions != 0 {
			return fmt.Errorf("changelog topic %s asks for %d partitions, but has one per task", c.Topic, c.NumPartitions)
		}
	}
	for _, r := range s.RepartitionSourceTopics {
		if r.NumPartitions < 0 {
			return fmt.Errorf("repartition topic %s asks for %d partitions", r.Topic, r.NumPartitions)
		}
	}
	outside := func(indexes []int16, n int) bool {
		return slices.ContainsFunc(indexes, func(i int16) bool { return i < 0 || int(i) >= n })
	}
	for _, g := range s.CopartitionGroups {
		if outside(g.SourceTopics, len(s.SourceTopics)) || outside(g.RepartitionSourceTopics, len(s.RepartitionSourceTopics)) {
			return fmt.Errorf("a copartition group of subtopology %q names a topic that it does not read", s.SubtopologyID)
		}
	}
	return nil
}

// checkReachable rejects a repartition topic whose partition count cannot be derived.
func checkReachable(t *Topology) error {
	counts := inputCounts(t, func(string) int32 { return 1 })
	for i := range t.Subtopologies {
		for _, r := range t.Subtopologies[i].RepartitionSourceTopics {
			if counts[r.Topic] == 0 {
				return fmt.Errorf("no source topic leads to repartition topic %s", r.Topic)
			}
		}
	}
	return nil
}

// Topics returns all topics that t names, in order.
func Topics(t *Topology) []string {
	var all []string
	for i := range t.Subtopologies {
		s := &t.Subtopologies[i]
		all = append(all, slices.Concat(inputs(s), s.RepartitionSinkTopics, Names(s.StateChangelogTopics))...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// Names returns the names of internal topics.
func Names(topics []kmsg.TopicInfo) []string {
	names := make([]string, len(topics))
	for i := range topics {
		names[i] = topics[i].Topic
	}
	return names
}

// inputs returns the topics that s reads, in order.
func inputs(s *Subtopology) []string {
	all := append(Names(s.RepartitionSourceTopics), s.SourceTopics...)
	slices.Sort(all)
	return slices.Compact(all)
}
