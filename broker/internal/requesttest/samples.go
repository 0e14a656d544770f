// SPDX-License-Identifier: Apache-2.0

// Package requesttest builds requests of any API key for given resources, for authorization tests. Fields are filled by
// name, so a new key gets a sample automatically.
package requesttest

import (
	"encoding/binary"
	"hash/crc32"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// Names are the resources that samples are about.
type Names struct {
	Topic      string
	TopicID    [16]byte
	Group      string // "-Consumer", "-Share" or "-Streams" is appended in the requests of these protocols
	TxnID      string
	ProducerID int64
}

// A Sample is a request with a label that is unique for its key.
type Sample struct {
	Label string
	kmsg.Request
}

// Everything is the label of a request that names no resource, and so asks about all.
const Everything = "everything"

// Usual returns the first of the [Samples].
func Usual(key kmsg.Key, version int16, n Names) kmsg.Request {
	return Samples(key, version, n)[0].Request
}

// Samples returns a request for each way in which a key is authorized.
func Samples(key kmsg.Key, version int16, n Names) []Sample {
	for _, protocol := range []string{"Consumer", "Share", "Streams"} {
		if strings.Contains(key.Name(), protocol) {
			n.Group += "-" + protocol
		}
	}
	s := &sampler{Names: n, key: key, version: version}
	s.records()
	s.topics()
	s.groups()
	s.configs()
	s.cluster()
	if s.all == nil {
		add(s, "usual", 0, func(kmsg.Request) {})
	}
	return s.all
}

type sampler struct {
	Names
	key     kmsg.Key
	version int16
	all     []Sample
}

// add adds a sample if R is the key's request type and the request version is at least the given one.
func add[R kmsg.Request](s *sampler, label string, from int16, change func(R)) {
	if req, ok := s.key.Request().(R); ok && s.version >= from {
		s.fill(req)
		req.SetVersion(s.version)
		change(req)
		s.all = append(s.all, Sample{label, req})
	}
}

// also is like add, but first adds the unchanged "usual" sample if there is no sample yet.
func also[R kmsg.Request](s *sampler, label string, from int16, change func(R)) {
	if s.all == nil {
		add(s, "usual", 0, func(R) {})
	}
	add(s, label, from, change)
}

func (s *sampler) records() {
	one := []seglog.Record{{Timestamp: 1000, Value: []byte("v")}}
	add(s, "usual", 0, func(r *kmsg.ProduceRequest) { r.Topics[0].Partitions[0].Records = seglog.BuildBatch(one) })
	add(s, "transactional", 0, func(r *kmsg.ProduceRequest) {
		b := seglog.BuildBatch(one, seglog.WithProducer(s.ProducerID, 0, 0))
		b[22] |= 0x10
		binary.BigEndian.PutUint32(b[17:], crc32.Checksum(b[21:], crc32.MakeTable(crc32.Castagnoli)))
		r.TransactionID, r.Topics[0].Partitions[0].Records = &s.TxnID, b
	})
	also(s, "follower", 0, func(r *kmsg.FetchRequest) {
		if r.ReplicaID = 2; r.Version >= 15 {
			r.ReplicaState.ID = 2
		}
	})
	add(s, "usual", 0, func(r *kmsg.InitProducerIDRequest) { r.ProducerID = -1 })
	add(s, "idempotent", 0, func(r *kmsg.InitProducerIDRequest) { r.ProducerID, r.TransactionalID = -1, nil })
	add(s, Everything, 0, func(*kmsg.ListTransactionsRequest) {})
}

func (s *sampler) topics() {
	add(s, "usual", 0, func(r *kmsg.MetadataRequest) { r.Topics[0].TopicID = [16]byte{} })
	add(s, "by id", 12, func(r *kmsg.MetadataRequest) { r.Topics[0].Topic = nil })
	add(s, Everything, 0, func(r *kmsg.MetadataRequest) { r.Topics = nil })
	add(s, "creating", 0, func(r *kmsg.MetadataRequest) {
		r.AllowAutoTopicCreation, r.Topics[0] = true, kmsg.MetadataRequestTopic{Topic: new(s.Topic + "-auto")}
	})
	also(s, Everything, 0, func(r *kmsg.DescribeTopicPartitionsRequest) { r.Topics = nil })
	also(s, "new", 0, func(r *kmsg.CreateTopicsRequest) { r.Topics[0].Topic, r.ValidateOnly = s.Topic+"-new", true })
	add(s, "by id", 6, func(r *kmsg.DeleteTopicsRequest) { r.Topics[0].Topic = nil })
	add(s, "by name", 0, func(r *kmsg.DeleteTopicsRequest) { r.Topics[0].TopicID = [16]byte{} })
}

func (s *sampler) groups() {
	also(s, "of a transaction", 1, func(r *kmsg.FindCoordinatorRequest) {
		r.CoordinatorType, r.CoordinatorKey, r.CoordinatorKeys = 1, s.TxnID, []string{s.TxnID}
	})
	also(s, "of share state", 6, func(r *kmsg.FindCoordinatorRequest) { r.CoordinatorType = 2 })
	also(s, Everything, 2, func(r *kmsg.OffsetFetchRequest) { r.Topics, r.Groups[0].Topics = nil, nil })
	also(s, Everything, 0, func(r *kmsg.DescribeShareGroupOffsetsRequest) { r.Groups[0].Topics = nil })
	add(s, Everything, 0, func(*kmsg.ListGroupsRequest) {})
	add(s, "usual", 0, func(r *kmsg.OffsetCommitRequest) { r.MemberID = "" })
	add(s, "usual", 0, func(r *kmsg.TxnOffsetCommitRequest) { r.MemberID = "" })
	add(s, "usual", 0, func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.Topics = r.Topics[:0] })
	add(s, "usual", 0, func(r *kmsg.ShareFetchRequest) { r.Topics[0].Partitions[0].AcknowledgementBatches = nil })
	add(s, "usual", 0, func(r *kmsg.ShareAcknowledgeRequest) { r.ShareSessionEpoch = 1 })
	add(s, "usual", 0, s.streamsJoin)
	add(s, "with a changelog", 0, func(r *kmsg.StreamsGroupHeartbeatRequest) {
		s.streamsJoin(r)
		r.Group += "-stateful"
		r.Topology.Subtopologies[0].StateChangelogTopics = []kmsg.TopicInfo{{Topic: s.Topic + "-changelog"}}
	})
}

func (s *sampler) streamsJoin(r *kmsg.StreamsGroupHeartbeatRequest) {
	r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	r.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
		Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{s.Topic}}},
	}
}

func (s *sampler) configs() {
	for _, of := range []struct {
		kind kmsg.ConfigResourceType
		name string
	}{
		{kmsg.ConfigResourceTypeTopic, s.Topic},
		{kmsg.ConfigResourceTypeGroupConfig, s.Group},
		{kmsg.ConfigResourceTypeBroker, "1"},
		{kmsg.ConfigResourceTypeBrokerLogger, "1"},
		{kmsg.ConfigResourceTypeClientMetrics, "metrics"},
	} {
		add(s, of.kind.String(), 0, func(r *kmsg.DescribeConfigsRequest) {
			r.Resources[0].ResourceType, r.Resources[0].ResourceName = of.kind, of.name
		})
		add(s, of.kind.String(), 0, func(r *kmsg.IncrementalAlterConfigsRequest) {
			r.Resources[0].ResourceType, r.Resources[0].ResourceName, r.ValidateOnly = of.kind, of.name, true
		})
		if of.kind != kmsg.ConfigResourceTypeBrokerLogger {
			add(s, of.kind.String(), 0, func(r *kmsg.AlterConfigsRequest) {
				r.Resources[0].ResourceType, r.Resources[0].ResourceName, r.ValidateOnly = of.kind, of.name, true
			})
		}
	}
}

func (s *sampler) cluster() {
	rule := acl.ACL{Resource: acl.Topic(s.Topic), Pattern: acl.Literal, Principal: "User:sample", Host: acl.Wildcard, Operation: acl.Read, Permission: acl.Allow}
	f := acl.Any()
	f.Name, f.Principal = &s.Topic, &rule.Principal
	add(s, "usual", 0, func(r *kmsg.CreateACLsRequest) { r.Creations[0] = rule.Creation() })
	add(s, "usual", 0, func(r *kmsg.DeleteACLsRequest) { r.Filters[0] = f.Deletion() })
	add(s, "usual", 0, func(r *kmsg.DescribeACLsRequest) { *r, r.Version = *f.Request(), s.version })
	add(s, "usual", 0, func(r *kmsg.DescribeQuorumRequest) { r.Topics[0].Topic = "__cluster_metadata" })
	add(s, "usual", 0, func(r *kmsg.AlterClientQuotasRequest) {
		r.Entries[0].Entity[0].Type, r.Entries[0].Ops[0].Key, r.Entries[0].Ops[0].Remove = "user", "producer_byte_rate", true
	})
}
