// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"cmp"
	"context"
	"encoding/binary"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/quorum"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// DescribeQuorum (55), versions 0-2. In a cluster, the offsets are indexes of Raft entries and the epoch is the Raft
// term. A broker without a cluster reports itself as the only voter. Its offset counts metadata records, and its epoch
// increases with each start.

// metadataTopic is the name that clients use for the metadata log.
const metadataTopic = "__cluster_metadata"

func (h *clusterAPI) describeQuorum(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.DescribeQuorumRequest)
	resp := req.ResponseKind().(*kmsg.DescribeQuorumResponse)
	if err := h.auth.authorize(r, acl.Describe, acl.Cluster()); err != nil {
		resp.ErrorCode, resp.ErrorMessage = codeOf(err), message(err)
		return resp
	}
	resp.ErrorMessage = new("")
	if t := req.Topics; len(t) != 1 || t[0].Topic != metadataTopic || len(t[0].Partitions) != 1 || t[0].Partitions[0].Partition != 0 {
		resp.Topics = unknownPartitions(t)
		return resp
	}
	if h.cluster != nil {
		h.describeRaft(ctx, resp)
		return resp
	}
	m, nowMs, l := h.meta.Image(), time.Now().UnixMilli(), r.conn.Listener
	resp.Topics = []kmsg.DescribeQuorumResponseTopic{{Topic: metadataTopic, Partitions: []kmsg.DescribeQuorumResponseTopicPartition{{
		ErrorMessage: new(""), LeaderID: h.nodeID, LeaderEpoch: m.Incarnation, HighWatermark: m.Offset,
		CurrentVoters: []kmsg.DescribeQuorumResponseTopicPartitionReplicaState{
			{ReplicaID: h.nodeID, LogEndOffset: m.Offset, LastFetchTimestamp: nowMs, LastCaughtUpTimestamp: nowMs},
		},
	}}}}
	resp.Nodes = []kmsg.DescribeQuorumResponseNode{{
		NodeID: h.nodeID, Listeners: []kmsg.DescribeQuorumResponseNodeListener{{Name: l.Name, Host: l.Host, Port: uint16(l.Port)}},
	}}
	return resp
}

func (h *clusterAPI) describeRaft(ctx context.Context, resp *kmsg.DescribeQuorumResponse) {
	q, err := h.cluster.Quorum(ctx)
	m := h.meta.Image()
	leader, _ := m.BrokerWith(q.Leader)
	p := kmsg.DescribeQuorumResponseTopicPartition{
		ErrorCode: codeOf(err), ErrorMessage: cmp.Or(message(err), new("")),
		LeaderID: leader.ID, LeaderEpoch: int32(q.Term), HighWatermark: int64(q.Committed),
	}
	for other := range m.Brokers.All() {
		i := slices.IndexFunc(q.Members, func(m quorum.Member) bool { return m.Directory == other.Directory })
		if i < 0 {
			continue
		}
		member := q.Members[i]
		s := kmsg.DescribeQuorumResponseTopicPartitionReplicaState{ReplicaID: other.ID, LogEndOffset: int64(member.Index)}
		s.LastFetchTimestamp, s.LastCaughtUpTimestamp = max(-1, member.Heard.UnixMilli()), max(-1, member.CaughtUp.UnixMilli())
		binary.BigEndian.PutUint64(s.ReplicaDirectoryID[8:], other.Directory)
		if !member.Voter {
			p.Observers = append(p.Observers, s)
			continue
		}
		host, digits, _ := net.SplitHostPort(other.Addr)
		port, _ := strconv.ParseUint(digits, 10, 16)
		p.CurrentVoters = append(p.CurrentVoters, s)
		resp.Nodes = append(resp.Nodes, kmsg.DescribeQuorumResponseNode{
			NodeID: other.ID, Listeners: []kmsg.DescribeQuorumResponseNodeListener{{Name: "CLUSTER", Host: host, Port: uint16(port)}},
		})
	}
	resp.Topics = []kmsg.DescribeQuorumResponseTopic{{Topic: metadataTopic, Partitions: []kmsg.DescribeQuorumResponseTopicPartition{p}}}
}

// unknownPartitions returns UNKNOWN_TOPIC_OR_PARTITION for each requested partition.
func unknownPartitions(requested []kmsg.DescribeQuorumRequestTopic) (all []kmsg.DescribeQuorumResponseTopic) {
	err := kerr.UnknownTopicOrPartition
	for _, rt := range requested {
		at := kmsg.DescribeQuorumResponseTopic{Topic: rt.Topic}
		for _, p := range rt.Partitions {
			at.Partitions = append(at.Partitions, kmsg.DescribeQuorumResponseTopicPartition{Partition: p.Partition, ErrorCode: err.Code, ErrorMessage: message(err)})
		}
		all = append(all, at)
	}
	return all
}
