// SPDX-License-Identifier: Apache-2.0

package group

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
)

// The records of share groups in __consumer_offsets, identified by the version number that begins their key. Keys and
// values have the same structure as the records of consumer groups (modern_records.go).
const (
	keyShareMember      = 10 // ShareGroupMemberMetadata
	keyShareEpoch       = 11 // ShareGroupMetadata
	keyShareTargetEpoch = 12 // ShareGroupTargetAssignmentMetadata
	keyShareTarget      = 13 // ShareGroupTargetAssignmentMember
	keyShareCurrent     = 14 // ShareGroupCurrentMemberAssignment
)

func (s *shareGroup) epochRecord(group string) Record {
	r := groupKeyTombstone(keyShareEpoch, group)
	r.Value = appendTags(kbin.AppendInt64(kbin.AppendInt32(slices.Clone(valueVersion), s.epoch), s.hash))
	return r
}

func (s *shareGroup) targetEpochRecord(group string) Record {
	r := groupKeyTombstone(keyShareTargetEpoch, group)
	r.Value = appendTags(kbin.AppendInt32(slices.Clone(valueVersion), s.assignmentEpoch))
	return r
}

func (m *shareMember) record(group, id string) Record {
	v := kbin.AppendCompactNullableString(slices.Clone(valueVersion), m.rack)
	v = kbin.AppendCompactString(v, m.client.ID)
	v = kbin.AppendCompactString(v, m.client.Host)
	r := tombstone(keyShareMember, group, id)
	r.Value = appendTags(appendStrings(v, m.topics))
	return r
}

func (m *shareMember) targetRecord(group, id string) Record {
	r := tombstone(keyShareTarget, group, id)
	r.Value = appendTags(appendPartitions(slices.Clone(valueVersion), m.target))
	return r
}

func (m *shareMember) currentRecord(group, id string) Record {
	v := kbin.AppendInt32(slices.Clone(valueVersion), m.epoch)
	v = kbin.AppendInt32(v, m.previousEpoch)
	v = kbin.AppendInt8(v, int8(memberStable))
	r := tombstone(keyShareCurrent, group, id)
	r.Value = appendTags(appendPartitions(v, m.assigned))
	return r
}

// replayShare applies a record of a share group. After compaction, the records of a group may come in any order.
func (c *core) replayShare(version int16, key, value []byte) error {
	k := kbin.Reader{Src: key[2:]}
	group, member := k.String(), ""
	if version != keyShareEpoch && version != keyShareTargetEpoch {
		member = k.String()
	}
	if err := k.Complete(); err != nil {
		return fmt.Errorf("key of version %d: %w", version, err)
	}
	g := c.groups[group]
	s, known := kindOf[*shareGroup](g)
	switch {
	case value != nil:
		apply, err := readShare(version, member, value)
		if err != nil {
			return fmt.Errorf("value of a key of version %d: %w", version, err)
		}
		if !known {
			s = newShareGroup()
			c.setKind(group, s)
		}
		apply(s)
	case known && version == keyShareMember:
		delete(s.members, member)
	case known && version == keyShareEpoch:
		g.kind = nil
		c.dropIfGone(g)
	}
	return nil
}

// readShare returns a function that applies a value to its group.
func readShare(version int16, id string, value []byte) (apply func(*shareGroup), err error) {
	r, err := openValue(value)
	if err != nil {
		return nil, err
	}
	switch version {
	case keyShareEpoch:
		epoch, hash := r.Int32(), r.Int64()
		apply = func(s *shareGroup) { s.epoch, s.hash = epoch, hash }
	case keyShareTargetEpoch:
		epoch := r.Int32()
		apply = func(s *shareGroup) { s.assignmentEpoch = epoch }
	case keyShareMember:
		rack, client, topics := r.CompactNullableString(), Client{ID: r.CompactString(), Host: r.CompactString()}, distinct(r.strings())
		apply = func(s *shareGroup) {
			m := s.member(id)
			m.rack, m.client, m.topics = rack, client, topics
		}
	case keyShareTarget:
		target := r.partitions()
		apply = func(s *shareGroup) { s.member(id).target = target }
	default:
		epoch, previous, _, assigned := r.Int32(), r.Int32(), r.Int8(), r.partitions()
		apply = func(s *shareGroup) {
			m := s.member(id)
			m.epoch, m.previousEpoch, m.assigned = epoch, previous, assigned
		}
	}
	return apply, r.end(nil)
}
