// SPDX-License-Identifier: Apache-2.0

package group

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/group/tasks"
)

// The records of streams groups in __consumer_offsets, identified by the version number that begins their key. Keys and
// values have Kafka's format: see docs/reference/streams-groups.md.
const (
	keyStreamsEpoch       = 17 // StreamsGroupMetadata
	keyStreamsMember      = 19 // StreamsGroupMemberMetadata
	keyStreamsTargetEpoch = 20 // StreamsGroupTargetAssignmentMetadata
	keyStreamsTarget      = 21 // StreamsGroupTargetAssignmentMember
	keyStreamsCurrent     = 22 // StreamsGroupCurrentMemberAssignment
	keyStreamsTopology    = 23 // StreamsGroupTopology

	// tagDescription is a Millrace-specific tagged field of a topology. It is far above Kafka's tags, and Kafka skips
	// it.
	tagDescription = 10_000
)

func streamsEpochRecord(group string, s *streamsGroup) Record {
	v := kbin.AppendInt32(slices.Clone(valueVersion), s.epoch)
	v = kbin.AppendInt64(v, s.basis.hash)
	r := groupKeyTombstone(keyStreamsEpoch, group)
	r.Value = appendTags(v, kbin.AppendInt32(nil, s.basis.validated), appendPairs(nil, s.basis.configs))
	return r
}

func streamsTargetEpochRecord(group string, s *streamsGroup) Record {
	r := groupKeyTombstone(keyStreamsTargetEpoch, group)
	r.Value = appendTags(kbin.AppendInt32(slices.Clone(valueVersion), s.assignmentEpoch), optionalInt64(s.assignmentTime))
	return r
}

func streamsMemberRecord(group, member string, m streamsMeta) Record {
	v := kbin.AppendCompactNullableString(slices.Clone(valueVersion), m.instance)
	v = kbin.AppendCompactNullableString(v, m.rack)
	v = kbin.AppendCompactString(v, m.client.ID)
	v = kbin.AppendCompactString(v, m.client.Host)
	v = kbin.AppendInt32(v, int32(m.rebalanceTimeout.Milliseconds()))
	v = kbin.AppendInt32(v, m.topologyEpoch)
	v = kbin.AppendCompactString(v, m.process)
	if m.endpoint == nil {
		v = kbin.AppendInt8(v, -1)
	} else {
		v = kbin.AppendCompactString(kbin.AppendInt8(v, 1), m.endpoint.host)
		v = appendTags(kbin.AppendUint16(v, m.endpoint.port))
	}
	r := tombstone(keyStreamsMember, group, member)
	r.Value = appendTags(appendPairs(v, m.tags))
	return r
}

func streamsTargetRecord(group, member string, target tasks.Set) Record {
	r := tombstone(keyStreamsTarget, group, member)
	r.Value = appendTags(appendTaskSet(slices.Clone(valueVersion), target, nil))
	return r
}

func streamsCurrentRecord(group string, m *streamsMember) Record {
	v := kbin.AppendInt32(slices.Clone(valueVersion), m.epoch)
	v = kbin.AppendInt32(v, m.previousEpoch)
	v = kbin.AppendInt8(v, int8(m.state)+1) // streams groups count the states from 1
	v = appendTaskSet(v, m.assigned, m.since)
	v = appendTaskSet(v, m.revoking, m.since)
	r := tombstone(keyStreamsCurrent, group, m.id)
	r.Value = appendTags(v)
	return r
}

// appendTaskSet appends one task list per role: active, standby and warm-up. If the map since is not nil, each active
// task is written with its assignment epoch from that map.
func appendTaskSet(dst []byte, set tasks.Set, since map[tasks.ID]int32) []byte {
	for _, role := range []tasks.Role{tasks.Active, tasks.Standby, tasks.Warmup} {
		list := set.List(role)
		dst = kbin.AppendCompactArrayLen(dst, len(list))
		for _, of := range list {
			var epochs []byte
			if role == tasks.Active && since != nil {
				epochs = kbin.AppendCompactArrayLen(nil, len(of.Partitions))
				for _, p := range of.Partitions {
					epochs = kbin.AppendInt32(epochs, since[tasks.ID{Subtopology: of.SubtopologyID, Partition: p}])
				}
			}
			dst = appendTags(appendInt32s(kbin.AppendCompactString(dst, of.SubtopologyID), of.Partitions), epochs)
		}
	}
	return dst
}

// streamsTopologyRecord returns the record of a topology, including the description d unless it is nil.
func streamsTopologyRecord(group string, t *tasks.Topology, d *kmsg.TopologyDescription) Record {
	v := appendStructs(kbin.AppendInt32(slices.Clone(valueVersion), t.Epoch), t.Subtopologies, appendSubtopology)
	var tags kmsg.Tags
	if d != nil {
		tags.Set(tagDescription, appendDescription(nil, d))
	}
	r := groupKeyTombstone(keyStreamsTopology, group)
	r.Value = tags.AppendEach(kbin.AppendUvarint(v, uint32(tags.Len())))
	return r
}

func appendSubtopology(dst []byte, s tasks.Subtopology) []byte {
	dst = kbin.AppendCompactString(dst, s.SubtopologyID)
	dst = appendStrings(dst, s.SourceTopics)
	dst = appendStrings(dst, s.SourceTopicRegex)
	dst = appendStructs(dst, s.StateChangelogTopics, appendTopicInfo)
	dst = appendStrings(dst, s.RepartitionSinkTopics)
	dst = appendStructs(dst, s.RepartitionSourceTopics, appendTopicInfo)
	return appendStructs(dst, s.CopartitionGroups, func(dst []byte, g tasks.CopartitionGroup) []byte {
		for _, indexes := range [][]int16{g.SourceTopics, g.SourceTopicRegex, g.RepartitionSourceTopics} {
			dst = kbin.AppendCompactArrayLen(dst, len(indexes))
			for _, i := range indexes {
				dst = kbin.AppendInt16(dst, i)
			}
		}
		return dst
	})
}

func appendTopicInfo(dst []byte, t kmsg.TopicInfo) []byte {
	dst = kbin.AppendCompactString(dst, t.Topic)
	dst = kbin.AppendInt32(dst, t.NumPartitions)
	dst = kbin.AppendInt16(dst, t.ReplicationFactor)
	configs := make(map[string]string, len(t.Configs))
	for _, c := range t.Configs {
		configs[c.Key] = c.Value
	}
	return appendPairs(dst, configs)
}

func appendDescription(dst []byte, d *kmsg.TopologyDescription) []byte {
	dst = appendStructs(dst, d.Subtopologies, func(dst []byte, s kmsg.TopologyDescriptionSubtopology) []byte {
		return appendStructs(kbin.AppendCompactString(dst, s.SubtopologyID), s.Nodes, appendNode)
	})
	return appendTags(appendStructs(dst, d.GlobalStores, func(dst []byte, s kmsg.TopologyDescriptionGlobalStore) []byte {
		dst = appendTags(appendNode(dst, s.Source))
		return appendTags(appendNode(dst, s.Processor))
	}))
}

func appendNode(dst []byte, n kmsg.TopologyDescriptionNode) []byte {
	dst = kbin.AppendCompactString(dst, n.Name)
	dst = kbin.AppendInt8(dst, n.NodeType)
	dst = appendStrings(dst, n.SourceTopics)
	dst = kbin.AppendCompactNullableString(dst, n.SinkTopic)
	dst = appendStrings(dst, n.Stores)
	return appendStrings(dst, n.Successors)
}

// appendPairs appends keys and values, in the order of the keys.
func appendPairs(dst []byte, pairs map[string]string) []byte {
	return appendStructs(dst, slices.Sorted(maps.Keys(pairs)), func(dst []byte, key string) []byte {
		return kbin.AppendCompactString(kbin.AppendCompactString(dst, key), pairs[key])
	})
}

// appendStructs appends an array of structs without tagged fields.
func appendStructs[T any](dst []byte, list []T, appendFields func([]byte, T) []byte) []byte {
	dst = kbin.AppendCompactArrayLen(dst, len(list))
	for _, elem := range list {
		dst = appendTags(appendFields(dst, elem))
	}
	return dst
}
