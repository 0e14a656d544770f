// SPDX-License-Identifier: Apache-2.0

// Package sharetest builds the requests of a member of a share group for tests.
package sharetest

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A Member reads partition 0 of one topic. Its requests have no version yet.
type Member struct {
	Group, ID, Topic string
	TopicID          [16]byte
	Epoch            int32 // the member's epoch in the group
	Session          int32 // the epoch of the next request in the share session
}

// Heartbeat returns a heartbeat with the subscription.
func (m *Member) Heartbeat() *kmsg.ShareGroupHeartbeatRequest {
	return &kmsg.ShareGroupHeartbeatRequest{GroupID: m.Group, MemberID: m.ID, MemberEpoch: m.Epoch, SubscribedTopicNames: []string{m.Topic}}
}

// Acknowledge returns a request for acks such as "0-4:a 5-7:arx". The letters stand for gap (g), accept (a), release
// (r), reject (x) and renew (n).
func (m *Member) Acknowledge(acks string) *kmsg.ShareAcknowledgeRequest {
	var p kmsg.ShareAcknowledgeRequestTopicPartition
	for field := range strings.FieldsSeq(acks) {
		var a kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch
		var letters string
		_, _ = fmt.Sscanf(field, "%d-%d:%s", &a.FirstOffset, &a.LastOffset, &letters) // a wrong request may lack the letters
		for _, l := range letters {
			a.AcknowledgeTypes = append(a.AcknowledgeTypes, int8(strings.IndexRune("garxn", l)))
		}
		p.AcknowledgementBatches = append(p.AcknowledgementBatches, a)
	}
	m.Session++
	return &kmsg.ShareAcknowledgeRequest{
		GroupID: &m.Group, MemberID: &m.ID, ShareSessionEpoch: m.Session - 1, IsRenewAck: strings.Contains(acks, "n"),
		Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: m.TopicID, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{p}}},
	}
}

// Fetch returns a request for the given number of records, with no wait time. It carries acks, in the format of
// [Member.Acknowledge].
func (m *Member) Fetch(records int32, acks string) *kmsg.ShareFetchRequest {
	ack := m.Acknowledge(acks)
	var p kmsg.ShareFetchRequestTopicPartition
	for _, a := range ack.Topics[0].Partitions[0].AcknowledgementBatches {
		p.AcknowledgementBatches = append(p.AcknowledgementBatches, kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch(a))
	}
	return &kmsg.ShareFetchRequest{
		GroupID: &m.Group, MemberID: &m.ID, ShareSessionEpoch: ack.ShareSessionEpoch, IsRenewAck: ack.IsRenewAck,
		MinBytes: 1, MaxBytes: 10 << 20, MaxRecords: records, BatchSize: records,
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: m.TopicID, Partitions: []kmsg.ShareFetchRequestTopicPartition{p}}},
	}
}

// Offsets returns a request for all start offsets of the group.
func (m *Member) Offsets() *kmsg.DescribeShareGroupOffsetsRequest {
	return &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: m.Group}}}
}

// Reset returns a request that sets the start offset.
func (m *Member) Reset(offset int64) *kmsg.AlterShareGroupOffsetsRequest {
	return &kmsg.AlterShareGroupOffsetsRequest{GroupID: m.Group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{
		Topic: m.Topic, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: offset}},
	}}}
}

// Forget returns a request that deletes the start offsets of the topic.
func (m *Member) Forget() *kmsg.DeleteShareGroupOffsetsRequest {
	return &kmsg.DeleteShareGroupOffsetsRequest{GroupID: m.Group, Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: m.Topic}}}
}
