// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/acl"
)

// DescribeQuorum (55), versions 0-2. This node is the only voter. The offset counts the records of the metadata, and
// the epoch grows with each start. There is no listener for controllers, so the answer has the client's own.

// metadataTopic is the name by which clients ask for the log of the metadata.
const metadataTopic = "__cluster_metadata"

func (b *Broker) describeQuorum(_ context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.DescribeQuorumRequest)
	resp := req.ResponseKind().(*kmsg.DescribeQuorumResponse)
	if err := b.authorize(r, acl.Describe, acl.Cluster()); err != nil {
		resp.ErrorCode, resp.ErrorMessage = codeOf(err), message(err)
		return resp
	}
	resp.ErrorMessage = new("")
	if t := req.Topics; len(t) != 1 || t[0].Topic != metadataTopic || len(t[0].Partitions) != 1 || t[0].Partitions[0].Partition != 0 {
		resp.Topics = noQuorum(t)
		return resp
	}
	m, nowMs, l := b.meta.Image(), time.Now().UnixMilli(), r.conn.Listener
	resp.Topics = []kmsg.DescribeQuorumResponseTopic{{Topic: metadataTopic, Partitions: []kmsg.DescribeQuorumResponseTopicPartition{{
		ErrorMessage: new(""), LeaderID: b.cfg.NodeID, LeaderEpoch: m.Incarnation, HighWatermark: m.Offset,
		CurrentVoters: []kmsg.DescribeQuorumResponseTopicPartitionReplicaState{
			{ReplicaID: b.cfg.NodeID, LogEndOffset: m.Offset, LastFetchTimestamp: nowMs, LastCaughtUpTimestamp: nowMs},
		},
	}}}}
	resp.Nodes = []kmsg.DescribeQuorumResponseNode{{
		NodeID: b.cfg.NodeID, Listeners: []kmsg.DescribeQuorumResponseNodeListener{{Name: l.Name, Host: l.Host, Port: uint16(l.Port)}},
	}}
	return resp
}

// noQuorum answers that none of the partitions is known.
func noQuorum(asked []kmsg.DescribeQuorumRequestTopic) (all []kmsg.DescribeQuorumResponseTopic) {
	err := kerr.UnknownTopicOrPartition
	for _, rt := range asked {
		at := kmsg.DescribeQuorumResponseTopic{Topic: rt.Topic}
		for _, p := range rt.Partitions {
			at.Partitions = append(at.Partitions, kmsg.DescribeQuorumResponseTopicPartition{Partition: p.Partition, ErrorCode: err.Code, ErrorMessage: message(err)})
		}
		all = append(all, at)
	}
	return all
}
