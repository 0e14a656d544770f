// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/sys/vfs"
)

// setLevel sets a feature up or down.
func setLevel(c *client, name string, level int16, down bool) {
	c.t.Helper()
	req := &kmsg.UpdateFeaturesRequest{FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: name, MaxVersionLevel: level, AllowDowngrade: down}}}
	if resp := do[*kmsg.UpdateFeaturesResponse](c, req); resp.ErrorCode != 0 {
		c.t.Fatalf("set %s to %d: %s", name, level, deref(resp.ErrorMessage))
	}
}

func TestAProtocolOfGroupsStaysOffOverARestartUntilItIsUpgraded(t *testing.T) {
	for feature, heartbeat := range map[string]func(*client) int16{
		"group.version": func(c *client) int16 {
			return do[*kmsg.ConsumerGroupHeartbeatResponse](c, kmsg.NewPtrConsumerGroupHeartbeatRequest()).ErrorCode
		},
		"share.version": func(c *client) int16 {
			return do[*kmsg.ShareGroupHeartbeatResponse](c, withVersion(kmsg.NewPtrShareGroupHeartbeatRequest(), 1)).ErrorCode
		},
		"streams.version": func(c *client) int16 {
			return do[*kmsg.StreamsGroupHeartbeatResponse](c, withVersion(kmsg.NewPtrStreamsGroupHeartbeatRequest(), 1)).ErrorCode
		},
	} {
		cfg := broker.Config{Dir: "/data"}.On(vfs.NewMem())
		b := open(t, cfg)
		setLevel(dial(t, b), feature, 0, true)
		b.Close()
		c := dial(t, open(t, cfg))
		off := heartbeat(c)
		setLevel(c, feature, 1, false)
		if on := heartbeat(c); !isCode(off, kerr.UnsupportedVersion) || on == off {
			t.Errorf("%s: code %d at level 0 and %d at level 1, want UNSUPPORTED_VERSION at 0 alone", feature, off, on)
		}
	}
}

func TestQuorumAndFeaturesCountTheChangesOfTheMetadata(t *testing.T) {
	c := dial(t, open(t, broker.Config{}))
	req := &kmsg.DescribeQuorumRequest{Topics: []kmsg.DescribeQuorumRequestTopic{
		{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}},
	}}
	want := do[*kmsg.DescribeQuorumResponse](c, req).Topics[0].Partitions[0].HighWatermark + 2
	mustCreate(c, "t", 1)
	setLevel(c, "transaction.version", 1, true)
	p := do[*kmsg.DescribeQuorumResponse](c, req).Topics[0].Partitions[0]
	epoch := do[*kmsg.ApiVersionsResponse](c, apiVersions(4, "test")).FinalizedFeaturesEpoch
	if p.HighWatermark != want || p.CurrentVoters[0].LogEndOffset != want || epoch != want {
		t.Errorf("quorum %+v, epoch of the features %d, want %d", p, epoch, want)
	}
}
