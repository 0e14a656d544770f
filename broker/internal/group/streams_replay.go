// SPDX-License-Identifier: Apache-2.0

package group

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/group/tasks"
)

// replayStreams applies a record of a streams group. After compaction, the records of a group may come in any order.
func (c *core) replayStreams(version int16, key, value []byte) error {
	r := reader{kbin.Reader{Src: key[2:]}}
	id, member := r.String(), ""
	if version == keyStreamsMember || version == keyStreamsTarget || version == keyStreamsCurrent {
		member = r.String()
	}
	if err := r.Complete(); err != nil {
		return fmt.Errorf("key of version %d: %w", version, err)
	}
	s, exists := kindOf[*streamsGroup](c.groups[id])
	if value == nil {
		if exists {
			s.replayTombstone(c, c.groups[id], version, member)
		}
		return nil
	}
	apply, err := readStreams(version, member, value)
	if err != nil {
		return fmt.Errorf("value of a key of version %d: %w", version, err)
	}
	if !exists {
		s = newStreamsGroup()
		c.setKind(id, s)
	}
	apply(s)
	return nil
}

// replayTombstone applies a tombstone. It ignores tombstones of the topology and of the target epoch, because the
// group's own tombstone follows them.
func (s *streamsGroup) replayTombstone(c *core, g *group, version int16, member string) {
	switch m := s.members[member]; {
	case version == keyStreamsEpoch:
		g.kind = nil
		c.dropIfGone(g)
	case version == keyStreamsTarget:
		delete(s.targets, member)
	case version == keyStreamsCurrent && m != nil:
		s.putState(m, streamsState{})
	case version == keyStreamsMember && m != nil:
		s.remove(m)
	}
}

// readStreams returns a function that applies a value to its group.
func readStreams(version int16, member string, value []byte) (func(*streamsGroup), error) {
	r, err := openValue(value)
	if err != nil {
		return nil, err
	}
	switch version {
	case keyStreamsEpoch:
		epoch, basis := r.Int32(), streamsBasis{hash: r.Int64(), validated: -1}
		err := r.end(func(tag uint32, v *reader) {
			switch tag {
			case 0:
				basis.validated = v.Int32()
			case 1:
				basis.configs = v.pairs()
			}
		})
		return func(s *streamsGroup) { s.epoch, s.basis = epoch, basis }, err
	case keyStreamsTargetEpoch:
		epoch, at, err := readEpoch(value)
		return func(s *streamsGroup) { s.assignmentEpoch, s.assignmentTime = epoch, at }, err
	case keyStreamsMember:
		meta := r.streamsMeta()
		return func(s *streamsGroup) { s.putMeta(s.add(member), meta) }, r.end(nil)
	case keyStreamsTarget:
		target := r.taskSet(nil, 0)
		return func(s *streamsGroup) { s.targets[member] = target }, r.end(nil)
	case keyStreamsCurrent:
		state := r.streamsState()
		return func(s *streamsGroup) { s.putState(s.add(member), state) }, r.end(nil)
	default:
		t, d, err := readStreamsTopology(value)
		if err == nil {
			err = tasks.Check(t)
		}
		return func(s *streamsGroup) { s.topology, s.description = t, d }, err
	}
}

func (r *reader) streamsMeta() streamsMeta {
	m := streamsMeta{
		instance: r.CompactNullableString(), rack: r.CompactNullableString(), client: Client{r.CompactString(), r.CompactString()},
		rebalanceTimeout: max(0, millis(r.Int32())), topologyEpoch: r.Int32(), process: r.CompactString(),
	}
	if r.Int8() >= 0 {
		m.endpoint = &endpoint{r.CompactString(), r.Uint16()}
		r.tags(nil)
	}
	m.tags = r.pairs()
	return m
}

func (r *reader) streamsState() streamsState {
	st := streamsState{epoch: r.Int32(), previousEpoch: r.Int32(), state: memberState(r.Int8() - 1), since: make(map[tasks.ID]int32)}
	st.assigned, st.revoking = r.taskSet(st.since, st.epoch), r.taskSet(st.since, st.epoch)
	return st
}

// taskSet reads one task list per role: active, standby and warm-up. If the map since is not nil, taskSet stores the
// assignment epoch of each active task in it. A task without a stored epoch gets the argument epoch.
func (r *reader) taskSet(since map[tasks.ID]int32, epoch int32) tasks.Set {
	set := make(tasks.Set)
	for _, role := range []tasks.Role{tasks.Active, tasks.Standby, tasks.Warmup} {
		for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
			subtopology, partitions := r.CompactString(), r.int32s()
			var epochs []int32
			r.tags(func(tag uint32, v *reader) {
				if tag == 0 {
					epochs = v.int32s()
				}
			})
			for i, p := range partitions {
				if i == len(epochs) {
					epochs = append(epochs, epoch)
				}
				id := tasks.ID{Subtopology: subtopology, Partition: p}
				if set[id] = max(set[id], role); role == tasks.Active && since != nil {
					since[id] = epochs[i]
				}
			}
		}
	}
	return set
}

func readStreamsTopology(value []byte) (t *tasks.Topology, d *kmsg.TopologyDescription, err error) {
	r, err := openValue(value)
	if err != nil {
		return nil, nil, err
	}
	t = &tasks.Topology{Epoch: r.Int32(), Subtopologies: readStructs(r, r.subtopology)}
	err = r.end(func(tag uint32, v *reader) {
		if tag == tagDescription {
			d = v.description()
		}
	})
	return t, d, err
}

func (r *reader) subtopology() tasks.Subtopology {
	return tasks.Subtopology{
		SubtopologyID: r.CompactString(), SourceTopics: r.strings(), SourceTopicRegex: r.strings(),
		StateChangelogTopics: readStructs(r, r.topicInfo), RepartitionSinkTopics: r.strings(),
		RepartitionSourceTopics: readStructs(r, r.topicInfo),
		CopartitionGroups: readStructs(r, func() tasks.CopartitionGroup {
			return tasks.CopartitionGroup{SourceTopics: r.int16s(), SourceTopicRegex: r.int16s(), RepartitionSourceTopics: r.int16s()}
		}),
	}
}

func (r *reader) topicInfo() kmsg.TopicInfo {
	return kmsg.TopicInfo{Topic: r.CompactString(), NumPartitions: r.Int32(), ReplicationFactor: r.Int16(), Configs: readStructs(r, r.pair)}
}

func (r *reader) description() *kmsg.TopologyDescription {
	return &kmsg.TopologyDescription{
		Subtopologies: readStructs(r, func() kmsg.TopologyDescriptionSubtopology {
			return kmsg.TopologyDescriptionSubtopology{SubtopologyID: r.CompactString(), Nodes: readStructs(r, r.node)}
		}),
		GlobalStores: readStructs(r, func() kmsg.TopologyDescriptionGlobalStore {
			return kmsg.TopologyDescriptionGlobalStore{Source: readStruct(r, r.node), Processor: readStruct(r, r.node)}
		}),
	}
}

func (r *reader) node() kmsg.TopologyDescriptionNode {
	return kmsg.TopologyDescriptionNode{
		Name: r.CompactString(), NodeType: r.Int8(), SourceTopics: r.strings(), SinkTopic: r.CompactNullableString(),
		Stores: r.strings(), Successors: r.strings(),
	}
}

func (r *reader) pair() kmsg.TopicInfoConfig {
	return kmsg.TopicInfoConfig{Key: r.CompactString(), Value: r.CompactString()}
}

func (r *reader) pairs() map[string]string {
	pairs := make(map[string]string)
	for _, p := range readStructs(r, r.pair) {
		pairs[p.Key] = p.Value
	}
	return pairs
}

func (r *reader) int16s() (list []int16) {
	for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
		list = append(list, r.Int16())
	}
	return list
}

// readStruct reads a struct, and skips its tagged fields.
func readStruct[T any](r *reader, fields func() T) T {
	v := fields()
	r.tags(nil)
	return v
}

func readStructs[T any](r *reader, fields func() T) (list []T) {
	for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
		list = append(list, readStruct(r, fields))
	}
	return list
}
