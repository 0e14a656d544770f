// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/binary"
	"errors"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/benchmarks/internal/rig"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/kafkanode"
)

// ownMember is the broker of smoke, which runs in this process.
type ownMember struct{ node *rig.Broker }

func (m ownMember) addr() string                { return m.node.Addr }
func (m ownMember) pid() (int, error)           { return m.node.PID, nil }
func (ownMember) kill()                         {}
func (ownMember) restart(context.Context) error { return errors.ErrUnsupported }

func clusterOfOne(b *bench) *cluster {
	return &cluster{name: rig.Bundled, members: []member{ownMember{b.nodes[rig.Bundled]}}}
}

func TestEveryBatchOfALoadIsAcknowledgedAndConsumed(t *testing.T) {
	b := smoke(t)
	r := &clusterReport{plan: clusterPlan{loads: clusterLoads(), round: 50 * time.Millisecond, warmUp: map[string]int{rig.Bundled: 1}, measured: 1}}
	c := clusterOfOne(b)
	defer c.stop()
	var err error
	if c.admin, err = c.client(); err != nil {
		t.Fatal(err)
	}
	if err := b.loadClusters(t.Context(), []*cluster{c}, r); err != nil {
		t.Fatal(err)
	}
	if len(r.loads) != len(r.plan.loads) {
		t.Fatalf("%d loads were measured, want %d", len(r.loads), len(r.plan.loads))
	}
	for _, run := range r.loads {
		x, batches := run.median(), run.load.batches/20
		if len(run.warmUp) != 1 || len(run.measured) != 1 {
			t.Errorf("%s: %d rounds of warm-up and %d measured, want one of each", run.load, len(run.warmUp), len(run.measured))
		}
		if x.records != batches*run.load.batch || len(x.acked) != batches || len(x.read) != batches || x.cpu <= 0 || x.memory < 1<<20 {
			t.Errorf("%s: round = %+v, want %d batches", run.load, x, batches)
		}
	}
}

func TestASideThatFallsBehindGetsTheSameBatches(t *testing.T) {
	c := clusterOfOne(smoke(t))
	defer c.stop()
	var err error
	if c.admin, err = c.client(); err != nil {
		t.Fatal(err)
	}
	loads := clusterLoads()[:2] // the batches of the last are as long as Kafka allows
	for i := range loads {
		loads[i].batches = 1e9 // all are due at once
	}
	d := &loadDriver{cluster: c, producers: make(map[clusterLoad]*kgo.Client)}
	defer d.close()
	if err := d.open(t.Context(), loads); err != nil {
		t.Fatal(err)
	}
	for _, l := range loads {
		// The client may send a batch before it is whole, so there may be a few more.
		const batches = 300
		if x, err := d.run(t.Context(), l, batches); err != nil || x.batches < batches {
			t.Errorf("%s: %d batches were written, want %d; error: %v", l, x.batches, batches, err)
		}
	}
}

func TestReadBackFindsLostAndRepeatedRecords(t *testing.T) {
	c := clusterOfOne(smoke(t))
	for topic, numbers := range map[string][]uint64{"whole": {0, 1, 2}, "lost": {0, 2, 3}, "repeated": {0, 1, 1, 2}} {
		t.Run(topic, func(t *testing.T) {
			var err error
			if c.admin, err = c.client(kgo.DefaultProduceTopic(topic)); err != nil {
				t.Fatal(err)
			}
			defer c.admin.Close()
			if err := c.create(t.Context(), topic, 1); err != nil {
				t.Fatal(err)
			}
			for _, n := range numbers {
				if err := c.admin.ProduceSync(t.Context(), &kgo.Record{Value: binary.BigEndian.AppendUint64(nil, n)}).FirstErr(); err != nil {
					t.Fatal(err)
				}
			}
			if err := readBack(t.Context(), c.admin, topic, 3); (err == nil) != (topic == "whole") {
				t.Errorf("readBack(%v) = %v", numbers, err)
			}
		})
	}
}

func TestTheLongestGapNeedNotBeTheFirst(t *testing.T) {
	times := []time.Time{time.Unix(0, 0), time.Unix(2, 0), time.Unix(7, 0), time.Unix(8, 0)}
	if got := longestGap(times); got != 5*time.Second {
		t.Errorf("longestGap(%v) = %v, want 5s", times, got)
	}
}

func TestClusterReportSaysWhichTargetsAreMet(t *testing.T) {
	l, kill := clusterLoads()[0], fault{controller: true}
	rounds := func(mib int64, micros ...time.Duration) (all []loadRound) {
		for _, us := range micros {
			all = append(all, loadRound{
				records: 1000, batches: 100, cpu: us * time.Millisecond, memory: mib << 20, resident: (mib + 60) << 20,
				acked: []time.Duration{us * 100 * time.Microsecond}, read: []time.Duration{us * 200 * time.Microsecond},
			})
		}
		return all
	}
	r := &report{}
	results := &clusterReport{
		plan:      clusterPlan{loads: []clusterLoad{l}, round: 4 * time.Second, measured: 3, faults: faults()},
		loads:     []loadRun{{l, rig.Bundled, rounds(1, 40), rounds(100, 35, 25, 30)}, {l, rig.Kafka, rounds(1, 200, 90), rounds(2000, 50, 55, 45)}},
		failovers: []failover{{fault{silent: true}, rig.Bundled, 3 * time.Second}, {kill, rig.Bundled, time.Second}, {kill, rig.Kafka, 10 * time.Second}},
	}
	results.write(r)
	golden(t, "cluster.md", r.markdown())
}

func TestAnUnknownPartOfTheGroupClusterIsRejected(t *testing.T) {
	b := &bench{parts: []string{"latency"}}
	if err := b.clusters(t.Context(), &report{}); err == nil || !strings.Contains(err.Error(), `"latency"`) {
		t.Errorf("clusters() = %v, want an error that names the part", err)
	}
}

func TestBothClustersOutliveEveryFault(t *testing.T) {
	testkit.OnlyLong(t) // takes two minutes
	b := smoke(t)
	b.parts, b.sides = []string{"failover"}, ""
	if _, err := kafkanode.Classpath(); err != nil {
		t.Skip(err)
	}
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-C", "../cmd/millrace", "-o", b.bin).CombinedOutput(); err != nil {
		t.Fatalf("build millrace: %v\n%s", err, out)
	}
	r := &report{}
	if err := b.clusters(t.Context(), r); err != nil {
		t.Fatal(err)
	}
	if got, want := strings.Count(r.markdown(), "s without an acknowledgement |"), len(faults()); got != want {
		t.Errorf("%d failovers were measured on both sides, want %d", got, want)
	}
}
