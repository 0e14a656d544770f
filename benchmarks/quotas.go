// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/benchmarks/internal/rig"
)

const (
	quotaRate     = 4 << 20  // bytes per second
	greedyName    = "greedy" // of the client and of its topic
	greedyRecord  = 1024
	bystanderRate = 1000 // records per second
)

// A quotaRun measures a greedy client that uses its whole quota, and the latency of a second client on the same broker.
type quotaRun struct {
	greedy   string
	seconds  int
	share    float64 // of the quota
	p50, p99 float64 // ms from the other client's producer to its consumer
}

func (b *bench) quotas(ctx context.Context, r *report) error {
	seconds := max(1, int(60*b.scale))
	r.note("A greedy client uses its quota of %d MiB/s for %d s. Another client, without a quota, produces and consumes %d records/s.", quotaRate>>20, seconds, bystanderRate)
	heading(&r.tables, "Quotas", "| Broker | Greedy client | % of its quota | The other client's latency: p50 ms | p99 ms |", "|---|---|--:|--:|--:|")
	for _, name := range b.selectedBrokers() {
		err := b.startNode(ctx, r, name)
		if err == nil {
			err = b.quotasOn(ctx, name, seconds, r)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

func (b *bench) quotasOn(ctx context.Context, name string, seconds int, r *report) error {
	n := b.nodes[name]
	if err := prepareQuotas(ctx, n.Addr, (seconds+30)*quotaRate); err != nil {
		return err
	}
	if err := b.bystander(ctx, n, &quotaRun{seconds: 1 + seconds/4}); err != nil { // warm-up
		return err
	}
	for _, greedy := range []string{"none", "producer", "consumer"} {
		q := quotaRun{greedy: greedy, seconds: seconds}
		var wg sync.WaitGroup
		var errs [2]error
		wg.Go(func() { errs[0] = q.takeAll(ctx, n.Addr) })
		errs[1] = b.bystander(ctx, n, &q)
		wg.Wait()
		if err := errors.Join(errs[:]...); err != nil {
			return err
		}
		b.logf("quotas: %s, greedy client: %s, %.1f %% of its quota; the other's p99 %.2f ms", name, greedy, 100*q.share, q.p99)
		fmt.Fprintf(&r.tables, "| %s | %s | %.1f | %.2f | %.2f |\n", name, greedy, 100*q.share, q.p50, q.p99)
	}
	return nil
}

// prepareQuotas creates the topics and the quotas, and produces backlog bytes.
func prepareQuotas(ctx context.Context, addr string, backlog int) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return fmt.Errorf("open a client: %w", err)
	}
	defer client.Close()
	adm := kadm.NewClient(client)
	set, err := adm.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: new(greedyName)}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: quotaRate}, {Key: "consumer_byte_rate", Value: quotaRate}},
	}})
	if err != nil {
		return fmt.Errorf("set quotas: %w", err)
	}
	if err := errors.Join(set[0].Err, rig.CreateTopics(ctx, adm, nil, greedyName), rig.CreateTopics(ctx, adm, nil, "bystander")); err != nil {
		return err
	}
	value, sent := make([]byte, greedyRecord), kgo.AbortingFirstErrPromise(client)
	for range backlog / greedyRecord {
		client.Produce(ctx, &kgo.Record{Topic: greedyName, Value: value}, sent.Promise())
	}
	return sent.Err()
}

// byteCounter counts the bytes of the batches that a client has produced or fetched.
type byteCounter struct{ atomic.Int64 }

// OnProduceBatchWritten implements kgo.HookProduceBatchWritten.
func (n *byteCounter) OnProduceBatchWritten(_ kgo.BrokerMetadata, _ string, _ int32, m kgo.ProduceBatchMetrics) {
	n.Add(int64(m.CompressedBytes))
}

// OnFetchBatchRead implements kgo.HookFetchBatchRead.
func (n *byteCounter) OnFetchBatchRead(_ kgo.BrokerMetadata, _ string, _ int32, m kgo.FetchBatchMetrics) {
	n.Add(int64(m.CompressedBytes))
}

// takeAll runs the greedy client, with default settings except for compression.
func (q *quotaRun) takeAll(ctx context.Context, addr string) error {
	var bytes byteCounter
	client, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ClientID(greedyName), kgo.WithHooks(&bytes), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return fmt.Errorf("open a client: %w", err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, time.Duration(q.seconds)*time.Second)
	defer cancel()
	switch q.greedy {
	case "producer":
		for value := make([]byte, greedyRecord); ctx.Err() == nil; {
			client.Produce(ctx, &kgo.Record{Topic: greedyName, Value: value}, nil)
		}
	case "consumer":
		for client.AddConsumeTopics(greedyName); ctx.Err() == nil; {
			client.PollFetches(ctx)
		}
	}
	q.share = float64(bytes.Load()) / float64(q.seconds*quotaRate)
	return nil
}

// bystander measures the latency of a client without a quota, in a process of its own.
func (b *bench) bystander(ctx context.Context, n *rig.Broker, q *quotaRun) error {
	text, err := exec.CommandContext(ctx, filepath.Join(b.bin, "millrace"), "perf", "latency", "bystander", "--quiet", "--json", "--brokers", n.Addr,
		"--rate", strconv.Itoa(bystanderRate), "--records", strconv.Itoa(bystanderRate*q.seconds)).Output()
	var printed struct {
		EndToEnd struct{ P50, P99 float64 } `json:"end_to_end_ms"`
	}
	if err == nil {
		err = json.Unmarshal(text, &printed)
	}
	if err != nil {
		return fmt.Errorf("millrace perf latency: %w", err)
	}
	q.p50, q.p99 = printed.EndToEnd.P50, printed.EndToEnd.P99
	return nil
}
