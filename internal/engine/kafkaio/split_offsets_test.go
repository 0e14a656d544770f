// SPDX-License-Identifier: Apache-2.0

package kafkaio_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/kafkatest"
)

// TestIntegrationACommitMayBeLargerThanABatch commits more metadata than Apache Kafka takes at a time.
func TestIntegrationACommitMayBeLargerThanABatch(t *testing.T) {
	const topic, partitions = "large-commits", 300
	cfg := kafkaio.Config{Brokers: []string{kafkatest.Shared(t).Addr}, Group: topic}
	ctx := within(t, testkit.Patience)
	k := open(t, cfg)
	create(t, k, topic, partitions, nil)
	s := sit(t, cfg, topic, "")
	s.await(t, "all partitions", owns(partitions))
	offsets := map[kafkaio.Partition]kafkaio.Position{}
	for n := range int32(partitions) {
		offsets[kafkaio.Partition{Topic: topic, Num: n}] = kafkaio.Position{Offset: int64(n), Epoch: -1, Metadata: strings.Repeat("m", 4000)}
	}
	if err := s.Commit(ctx, offsets); err != nil {
		t.Fatal(err)
	}
	got, err := k.Committed(ctx, slices.Collect(maps.Keys(offsets)))
	if err != nil {
		t.Fatal(err)
	}
	for p, want := range offsets {
		if got[p].Offset != want.Offset || got[p].Metadata != want.Metadata {
			t.Errorf("%v: committed %d with %d bytes, want %d with %d", p, got[p].Offset, len(got[p].Metadata), want.Offset, len(want.Metadata))
		}
	}
	if err := s.Leave(ctx, false); err != nil {
		t.Fatal(err)
	}
}
