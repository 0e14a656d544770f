// SPDX-License-Identifier: Apache-2.0

package difftest

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// toolCases are the requests that hardly anybody sends but Kafka's tools for operators.
func toolCases() []testCase {
	return []testCase{
		{name: "describe quorum", key: kmsg.DescribeQuorum, run: describeQuorum},
		{name: "list reassignments", key: kmsg.ListPartitionReassignments, run: listReassignments},
		{name: "reassign", key: kmsg.AlterPartitionAssignments, run: reassign},
		{name: "move to a folder", key: kmsg.AlterReplicaLogDirs, run: moveToFolder},
		{name: "update features", key: kmsg.UpdateFeatures, run: updateFeatures},
		{name: "consumer protocol off", once: true, alone: true, run: consumerProtocolOff},
		{name: "run-time configs", once: true, run: runTimeConfigs},
		{name: "cordon", once: true, alone: true, run: cordon},
		{name: "loggers", once: true, run: loggers},
		{name: "subscriptions", once: true, run: subscriptions},
		{name: "client metrics", once: true, alone: true, run: clientMetrics},
	}
}

func describeQuorum(s *script) {
	const log = "__cluster_metadata"
	each(map[string][]kmsg.DescribeQuorumRequestTopic{
		"metadata":          {{Topic: log, Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}},
		"another partition": {{Topic: log, Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{Partition: 1}}}},
		"two partitions":    {{Topic: log, Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}, {Partition: 1}}}},
		"another topic":     {{Topic: "base", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}},
		"nothing":           nil,
	}, func(label string, topics []kmsg.DescribeQuorumRequestTopic) {
		s.do(label, &kmsg.DescribeQuorumRequest{Topics: topics})
		s.blur("HighWatermark", "LogEndOffset", "LeaderEpoch")
	})
}

// blur hides the values of fields of the last answer that are each node's own.
func (s *script) blur(names ...string) {
	fields := s.trace[len(s.trace)-1].fields
	for path := range fields {
		if slices.ContainsFunc(names, func(name string) bool { return strings.HasSuffix(path, name) }) {
			fields[path] = "<its own>"
		}
	}
}

func listReassignments(s *script) {
	req := kmsg.NewPtrListPartitionReassignmentsRequest()
	s.do("all", req)
	req.Topics = []kmsg.ListPartitionReassignmentsRequestTopic{{Topic: "base", Partitions: []int32{0, 9}}, {Topic: "nowhere", Partitions: []int32{0}}}
	s.do("some", req)
}

func reassign(s *script) {
	name := s.unique("t")
	s.createTopic(name, 1)
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	try := func(topic string, partition int32, replicas []int32) {
		req.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{
			Topic: topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Partition: partition, Replicas: replicas}},
		}}
		s.do(fmt.Sprintf("partition %d to %#v, any number %v", partition, replicas, req.AllowReplicationFactorChange), req)
	}
	try("nowhere", 1, []int32{1})
	try(name, 5, []int32{1})
	for _, req.AllowReplicationFactorChange = range []bool{true, false} {
		for _, replicas := range [][]int32{nil, {}, {1}, {2}, {1, 2}, {1, 1}, {-1}} {
			try(name, 0, replicas)
		}
	}
}

// folder returns the node's data directory, without its topics.
func (s *script) folder() kmsg.DescribeLogDirsResponseDir {
	return ask[*kmsg.DescribeLogDirsResponse](s, &kmsg.DescribeLogDirsRequest{Topics: []kmsg.DescribeLogDirsRequestTopic{}}).Dirs[0]
}

func moveRequest(dir string) *kmsg.AlterReplicaLogDirsRequest {
	return &kmsg.AlterReplicaLogDirsRequest{Dirs: []kmsg.AlterReplicaLogDirsRequestDir{{
		Dir: dir, Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: "base", Partitions: []int32{0, 9}}, {Topic: "nowhere", Partitions: []int32{0}}},
	}}}
}

func moveToFolder(s *script) {
	s.do("where it is", moveRequest(s.folder().Dir))
	s.do("elsewhere", moveRequest("/elsewhere"))
	s.do("nothing", kmsg.NewPtrAlterReplicaLogDirsRequest())
}

// The kinds of an update of a feature.
const upgrade, safeDowngrade = 1, 2

func featureRequest(name string, level int16, kind int8) *kmsg.UpdateFeaturesRequest {
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: name, MaxVersionLevel: level, UpgradeType: kind, AllowDowngrade: kind > upgrade}}
	return req
}

func (s *script) level(feature string) int16 {
	for _, f := range ask[*kmsg.ApiVersionsResponse](s, apiVersions("difftest", "1.0")).FinalizedFeatures {
		if f.Name == feature {
			return f.MaxVersionLevel
		}
	}
	return 0
}

// updateFeatures changes no level.
func updateFeatures(s *script) {
	s.do("the same", featureRequest("group.version", 1, upgrade))
	s.do("too high", featureRequest("group.version", 9, upgrade))
	s.do("negative", featureRequest("group.version", -1, safeDowngrade))
	s.do("down by an upgrade", featureRequest("transaction.version", 1, upgrade))
	s.do("unknown", featureRequest("no.such.version", 1, upgrade))
	s.do("unknown, off", featureRequest("no.such.version", 0, safeDowngrade))
	s.do("unknown kind", featureRequest("group.version", 1, 9))
	s.do("metadata as it is", featureRequest("metadata.version", s.level("metadata.version"), upgrade))
	for i, level := range []int16{99, 0, 20} {
		s.do(fmt.Sprint("metadata to ", level), featureRequest("metadata.version", level, upgrade+int8(i)))
		s.blur(wordsSuffix) // they have the range of levels
	}
	s.do("nothing", kmsg.NewPtrUpdateFeaturesRequest())
	req := featureRequest("transaction.version", 1, safeDowngrade)
	if req.ValidateOnly = true; s.version > 0 {
		s.do("validated", req)
	}
	req.ValidateOnly = false
	req.FeatureUpdates = append(req.FeatureUpdates, featureRequest("group.version", 9, upgrade).FeatureUpdates...)
	s.do("right and wrong", req)
	s.do("afterwards", apiVersions("difftest", "1.0"))
}

func consumerProtocolOff(s *script) {
	s.do("off", featureRequest("group.version", 0, safeDowngrade))
	s.until("level 0", func() bool { return s.level("group.version") == 0 })
	s.do("announced", apiVersions("difftest", "1.0"))
	s.do("join", s.newConsumer(s.unique("g"), "consumer-1", "base").request())
	s.do("describe", &kmsg.ConsumerGroupDescribeRequest{Groups: []string{"first"}})
	s.do("up by a downgrade", featureRequest("group.version", 1, safeDowngrade))
	s.do("on", featureRequest("group.version", 1, upgrade))
	s.until("level 1", func() bool { return s.level("group.version") == 1 })
}

// runTimeConfigs validates changes, and makes none.
func runTimeConfigs(s *script) {
	try := func(kind kmsg.ConfigResourceType, of, settings string) {
		for setting := range strings.FieldsSeq(settings) {
			name, value, _ := strings.Cut(setting, "=")
			req := changeRequest(kind, of, change{0, name, value})
			req.ValidateOnly = true
			s.do(fmt.Sprintf("%s of %q", setting, of), req)
		}
	}
	try(ofBroker, "1", `log.cleaner.threads=2 log.cleaner.backoff.ms=0 log.cleaner.backoff.ms=-1
		log.cleaner.dedupe.buffer.size=2000000 log.cleaner.io.buffer.size=65536 log.cleaner.io.buffer.load.factor=0.5
		log.cleaner.io.max.bytes.per.second=1e6 log.cleaner.enable=false log.retention.hours=1
		max.connections=4000 max.connections.per.ip=100 max.connections.per.ip=0
		max.connections.per.ip.overrides=127.0.0.1:900,localhost:900
		listener.name.plaintext.max.connections=4000 producer.id.expiration.ms=60000 producer.id.expiration.ms=0
		num.io.threads=5 num.io.threads=0 num.network.threads=4 background.threads=11 num.replica.fetchers=2
		num.recovery.threads.per.data.dir=3 transaction.partition.verification.enable=false metric.reporters=
		leader.replication.throttled.rate=1000 follower.replication.throttled.rate=-1 replica.alter.log.dirs.io.max.bytes.per.second=1000
		remote.fetch.max.wait.ms=100 log.local.retention.ms=1000 group.coordinator.cached.buffer.max.bytes=600000 telemetry.max.bytes=5`)
	try(ofBroker, "", `log.cleaner.threads=2 max.connections=4000 cordoned.log.dirs=*`)
	try(ofTopic, "base", `leader.replication.throttled.replicas=0:1,1:1 follower.replication.throttled.replicas=*
		leader.replication.throttled.replicas=0 remote.storage.enable=false remote.storage.enable=true local.retention.ms=-2`)
	try(ofGroup, "simple", `consumer.session.timeout.ms=1 consumer.session.timeout.ms=999999 consumer.heartbeat.interval.ms=1
		consumer.assignment.interval.ms=500`)
}

func cordon(s *script) {
	validated := createTopics(newTopic(s.unique("t"), 1))
	validated.ValidateOnly = true
	refused := func() bool { return ask[*kmsg.CreateTopicsResponse](s, validated).Topics[0].ErrorCode != 0 }
	s.do("another folder", changeRequest(ofBroker, "1", change{0, "cordoned.log.dirs", "/elsewhere"}))
	s.blur(wordsSuffix)
	s.do("all folders", changeRequest(ofBroker, "1", change{0, "cordoned.log.dirs", "*"}))
	s.until("the cordon", func() bool { return refused() && s.folder().IsCordoned })
	s.do("new topic", validated)
	s.do("new partition", &kmsg.CreatePartitionsRequest{
		TimeoutMillis: 60_000, ValidateOnly: true, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "base", Count: 4}},
	})
	s.do("lifted", changeRequest(ofBroker, "1", change{1, "cordoned.log.dirs", "null"}))
	s.until("the end of the cordon", func() bool { return !refused() })
}

func loggers(s *script) {
	s.do("unknown level", changeRequest(ofLogger, "1", change{0, "root", "LOUD"}))
	s.do("unknown logger", changeRequest(ofLogger, "1", change{0, "nobody", "WARN"}))
	s.do("deleted", changeRequest(ofLogger, "1", change{1, "root", "null"}))
	s.do("appended", changeRequest(ofLogger, "1", change{2, "root", "WARN"}))
	s.do("another node", changeRequest(ofLogger, "7", change{0, "root", "WARN"}))
	req := changeRequest(ofLogger, "1", change{0, "root", "DEBUG"})
	req.ValidateOnly = true
	s.do("validated", req)
}

// subscriptions tries wrong ones.
func subscriptions(s *script) {
	for _, c := range []change{
		{0, "interval.ms", "99"},
		{0, "interval.ms", "3600001"},
		{0, "interval.ms", "x"},
		{0, "match", "client_id"},
		{0, "match", "colour=red"},
		{0, "match", "client_id=("},
	} {
		s.do(c.name+"="+c.value, changeRequest(ofMetrics, "wrong", c))
	}
	s.do("no name", changeRequest(ofMetrics, "", change{0, "metrics", "*"}))
}

func clientMetrics(s *script) {
	get := func(label string, id [16]byte) *kmsg.GetTelemetrySubscriptionsResponse {
		resp := do[*kmsg.GetTelemetrySubscriptionsResponse](s, label, &kmsg.GetTelemetrySubscriptionsRequest{ClientInstanceID: id})
		s.blur("SubscriptionID")
		return resp
	}
	subscribed := func() bool {
		return len(ask[*kmsg.GetTelemetrySubscriptionsResponse](s, kmsg.NewPtrGetTelemetrySubscriptionsRequest()).RequestedMetrics) > 0
	}
	get("without a subscription", [16]byte{})
	s.do("subscribe", alterRequest(ofMetrics, "all", "metrics", "org.apache.kafka.producer.", "match", "client_source_address=127.*"))
	s.until("the subscription", subscribed)
	described := describeRequest(ofMetrics, "all")
	described.IncludeSynonyms = true
	s.do("described", described)
	s.do("listed", &kmsg.ListConfigResourcesRequest{ResourceTypes: []int8{ofMetrics}})
	get("again too soon", get("with an id", [16]byte{7}).ClientInstanceID)
	each(map[string]func(*kmsg.PushTelemetryRequest){
		"plain":              func(*kmsg.PushTelemetryRequest) {},
		"no id":              func(p *kmsg.PushTelemetryRequest) { p.ClientInstanceID = [16]byte{} },
		"other subscription": func(p *kmsg.PushTelemetryRequest) { p.SubscriptionID++ },
		"unknown codec":      func(p *kmsg.PushTelemetryRequest) { p.CompressionType = 9 },
		"too long":           func(p *kmsg.PushTelemetryRequest) { p.Metrics = make([]byte, 1<<20+1) },
		"last":               func(p *kmsg.PushTelemetryRequest) { p.Terminating = true },
	}, func(label string, edit func(*kmsg.PushTelemetryRequest)) {
		got := get(label+": ask", [16]byte{})
		push := &kmsg.PushTelemetryRequest{ClientInstanceID: got.ClientInstanceID, SubscriptionID: got.SubscriptionID}
		edit(push)
		s.do(label+": push", push)
		get(label+": ask again", got.ClientInstanceID)
		s.do(label+": push again", push)
	})
	s.do("unsubscribe", alterRequest(ofMetrics, "all"))
	s.until("the end of the subscription", func() bool { return !subscribed() })
}
