// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker"
)

func apiVersions(version int16, name string) *kmsg.ApiVersionsRequest {
	req := kmsg.NewPtrApiVersionsRequest()
	req.Version, req.ClientSoftwareName, req.ClientSoftwareVersion = version, name, "1.0"
	return req
}

func TestApiVersionsAnnouncesWhatClientsNegotiate(t *testing.T) {
	b := open(t, broker.Config{})
	want := []string{ // no higher than Apache Kafka 4.4
		"Produce 0-13", "Fetch 4-18", "ListOffsets 1-11", "Metadata 0-13", "OffsetCommit 2-10", "OffsetFetch 1-10",
		"FindCoordinator 0-6", "JoinGroup 0-9", "Heartbeat 0-4", "LeaveGroup 0-5", "SyncGroup 0-5", "DescribeGroups 0-6",
		"ListGroups 0-5", "SASLHandshake 0-1", "ApiVersions 0-5", "CreateTopics 2-7", "DeleteTopics 1-6", "DeleteRecords 0-2", "InitProducerID 0-5",
		"OffsetForLeaderEpoch 2-4", "AddPartitionsToTxn 0-5", "AddOffsetsToTxn 0-4", "EndTxn 0-5", "WriteTxnMarkers 1-2", "TxnOffsetCommit 0-6", "DescribeACLs 1-3", "CreateACLs 1-3", "DeleteACLs 1-3",
		"DescribeConfigs 1-4", "AlterConfigs 0-2", "AlterReplicaLogDirs 1-2", "DescribeLogDirs 1-5", "SASLAuthenticate 0-2", "CreatePartitions 0-3", "DeleteGroups 0-3",
		"ElectLeaders 0-2", "IncrementalAlterConfigs 0-1", "AlterPartitionAssignments 0-1", "ListPartitionReassignments 0-0", "OffsetDelete 0-0",
		"DescribeClientQuotas 0-1", "AlterClientQuotas 0-1", "DescribeUserSCRAMCredentials 0-0", "AlterUserSCRAMCredentials 0-0",
		"DescribeQuorum 0-2", "UpdateFeatures 0-2", "DescribeCluster 0-2", "DescribeProducers 0-0", "UnregisterBroker 0-0", "DescribeTransactions 0-0", "ListTransactions 0-2", "ConsumerGroupHeartbeat 0-1", "ConsumerGroupDescribe 0-1",
		"ListConfigResources 0-1", "DescribeTopicPartitions 0-0",
		"ShareGroupHeartbeat 1-1", "ShareGroupDescribe 1-1", "ShareFetch 1-2", "ShareAcknowledge 1-2", "StreamsGroupHeartbeat 0-1", "StreamsGroupDescribe 0-1",
		"DescribeShareGroupOffsets 0-1", "AlterShareGroupOffsets 0-0", "DeleteShareGroupOffsets 0-0", "StreamsGroupTopologyDescriptionUpdate 0-0",
	}
	for v := int16(0); v <= 5; v++ {
		c := dial(t, b)
		resp := do[*kmsg.ApiVersionsResponse](c, apiVersions(v, "a-test"))
		var got []string
		for _, k := range resp.ApiKeys {
			got = append(got, fmt.Sprintf("%s %d-%d", kmsg.NameForKey(k.ApiKey), k.MinVersion, k.MaxVersion))
		}
		if diff := cmp.Diff(want, got); diff != "" || resp.ErrorCode != 0 {
			t.Errorf("v%d: code %d\n%s", v, resp.ErrorCode, diff)
		}
		var supported, finalized []string
		for _, f := range resp.SupportedFeatures {
			supported = append(supported, fmt.Sprintf("%s %d-%d", f.Name, f.MinVersion, f.MaxVersion))
		}
		for _, f := range resp.FinalizedFeatures {
			finalized = append(finalized, fmt.Sprintf("%s %d", f.Name, f.MaxVersionLevel))
		}
		var wantSupported, wantFinalized []string
		if v >= 3 {
			wantSupported = []string{"metadata.version 33-33"}
			wantFinalized = []string{"metadata.version 33", "group.version 1", "streams.version 1", "share.version 2", "transaction.version 2"}
		}
		if v >= 4 {
			wantSupported = []string{ // before v4 a lowest level of 0 kills clients
				"metadata.version 33-33", "group.version 0-1", "streams.version 0-1", "share.version 0-2", "transaction.version 0-2",
				"eligible.leader.replicas.version 0-1", "kraft.version 0-1",
			}
		}
		if diff := cmp.Diff(wantSupported, supported) + cmp.Diff(wantFinalized, finalized); diff != "" {
			t.Errorf("v%d: features\n%s", v, diff)
		}
	}
}

func TestApiVersionsOfTheFuture(t *testing.T) {
	b := open(t, broker.Config{})
	c := dial(t, b)
	id := c.send(apiVersions(6, "a-test"))
	old := apiVersions(0, "")
	resp := c.receive(old, id).(*kmsg.ApiVersionsResponse) // in the shape of version 0
	if resp.ErrorCode != kerr.UnsupportedVersion.Code || len(resp.ApiKeys) != 1 || resp.ApiKeys[0].ApiKey != 18 || resp.ApiKeys[0].MaxVersion != 5 {
		t.Errorf("answer to v6: code %d, %+v", resp.ErrorCode, resp.ApiKeys)
	}
	if resp := do[*kmsg.ApiVersionsResponse](c, apiVersions(5, "a-test")); resp.ErrorCode != 0 { // the connection lives
		t.Errorf("v5 afterwards: code %d", resp.ErrorCode)
	}
	for _, name := range []string{"", "-x", "a b", "x-"} {
		if resp := do[*kmsg.ApiVersionsResponse](c, apiVersions(3, name)); resp.ErrorCode != kerr.InvalidRequest.Code {
			t.Errorf("software name %q: code %d", name, resp.ErrorCode)
		}
	}
}

// A client that takes this broker for another one is told to begin anew (KIP-1242).
func TestAClientOfAnotherBrokerIsToldSo(t *testing.T) {
	b := open(t, broker.Config{NodeID: 3})
	c := dial(t, b)
	meta := do[*kmsg.MetadataResponse](c, withVersion(kmsg.NewPtrMetadataRequest(), 12))
	for _, test := range []struct {
		cluster *string
		node    int32
		want    int16
	}{
		{nil, -1, 0},
		{nil, 9, 0},
		{meta.ClusterID, 3, 0},
		{meta.ClusterID, 4, kerr.RebootstrapRequired.Code},
		{kmsg.StringPtr("another"), 3, kerr.RebootstrapRequired.Code},
		{meta.ClusterID, -1, kerr.InvalidRequest.Code},
	} {
		req := apiVersions(5, "a-test")
		req.ClusterID, req.NodeID = test.cluster, test.node
		if got := do[*kmsg.ApiVersionsResponse](c, req).ErrorCode; got != test.want {
			t.Errorf("cluster %s, node %d: code %d, want %d", deref(test.cluster), test.node, got, test.want)
		}
	}
}
