// SPDX-License-Identifier: Apache-2.0

//go:build unix

package broker_test

import (
	"errors"
	"net"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/sys/vfs"
	"github.com/millrace/millrace/internal/testkit"
)

// BenchmarkIdlePartitions compares the CPU time of three brokers without and with 5,000 idle partitions: for a produce
// with acks=all, for an offset commit, and at rest. One iteration is one pair, on the same brokers. Requests come at a
// fixed rate, so that both sides bear the same share of periodic work.
func BenchmarkIdlePartitions(b *testing.B) {
	const partitions, rate, span = 5000, 400, 5 * time.Second
	nodes := loopbackCluster(b)
	admin := dial(b, nodes[0])
	mustCreate(admin, "t", 1)
	awaitInSync(admin)
	do[kmsg.Response](admin, &kmsg.ElectLeadersRequest{Version: 2, TimeoutMillis: 60_000}) // else leaders move later
	leader := do[*kmsg.MetadataResponse](admin, &kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: new("t")}}})
	coordinator := do[*kmsg.FindCoordinatorResponse](admin, &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: "g"})
	producer, committer := dialTCP(b, nodes[leader.Topics[0].Partitions[0].Leader-1]), dialTCP(b, nodes[coordinator.NodeID-1])
	commitAt(committer, "g", "t", 0)
	commit := &kmsg.OffsetCommitRequest{Version: 8, Group: "g", Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 1}}},
	}}
	paced := func(request func()) float64 {
		tick, start := time.NewTicker(time.Second/rate), processorNanos()
		defer tick.Stop()
		n := 0.0
		for end := time.Now().Add(span); (<-tick.C).Before(end); n++ {
			request()
		}
		return (processorNanos() - start) / n / 1000
	}
	var produced, committed, rested [2]float64
	measure := func(side int) {
		awaitInSync(admin)
		time.Sleep(2 * time.Second) // for the followers' new sessions
		runtime.GC()
		produced[side] += paced(func() { mustProduce(producer, "t", "v") })
		committed[side] += paced(func() {
			if code := do[*kmsg.OffsetCommitResponse](committer, commit).Topics[0].Partitions[0].ErrorCode; code != 0 {
				b.Fatalf("commit: code %d", code)
			}
		})
		start := processorNanos()
		time.Sleep(span)
		rested[side] += 100 * (processorNanos() - start) / float64(span)
	}
	for b.Loop() {
		measure(0)
		mustCreate(admin, "idle", partitions)
		measure(1)
		do[kmsg.Response](admin, &kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{"idle"}})
	}
	for unit, sums := range map[string][2]float64{"cpu-us/produce": produced, "cpu-us/commit": committed, "cpu-%-at-rest": rested} {
		b.ReportMetric(sums[0]/float64(b.N), unit)
		b.ReportMetric(sums[1]/float64(b.N), unit+"-beside-idle")
	}
}

// loopbackCluster starts three brokers that talk by TCP and keep their data in memory.
func loopbackCluster(b *testing.B) []*broker.Broker {
	peers := []string{testkit.FreeAddr(b), testkit.FreeAddr(b), testkit.FreeAddr(b)}
	nodes, errs := make([]*broker.Broker, len(peers)), make([]error, len(peers))
	var wg sync.WaitGroup
	for i, addr := range peers {
		cfg := broker.Config{
			Dir: "/data", Listen: "127.0.0.1:0", Logger: quiet,
			Cluster: broker.Cluster{Peers: peers, Addr: addr, Secret: clusterSecret},
		}.On(vfs.NewMem())
		wg.Go(func() {
			if nodes[i], errs[i] = broker.Open(b.Context(), cfg); errs[i] == nil {
				b.Cleanup(func() { nodes[i].Close() })
			}
		})
	}
	if wg.Wait(); errors.Join(errs...) != nil {
		b.Fatal(errors.Join(errs...))
	}
	return nodes
}

func dialTCP(b *testing.B, node *broker.Broker) *client {
	nc, err := net.Dial("tcp", node.Addr())
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { nc.Close() })
	return &client{t: b, nc: nc}
}

// awaitInSync waits until all partitions have three replicas in sync.
func awaitInSync(c *client) {
	lacks := func(t kmsg.MetadataResponseTopic) bool {
		return slices.ContainsFunc(t.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return len(p.ISR) < 3 })
	}
	for slices.ContainsFunc(do[*kmsg.MetadataResponse](c, &kmsg.MetadataRequest{Version: 12}).Topics, lacks) {
		time.Sleep(100 * time.Millisecond)
	}
}
