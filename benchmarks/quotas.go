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
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	quotaRate     = 4 << 20  // bytes per second
	greedyName    = "greedy" // of the client and of its topic
	greedyRecord  = 1024
	bystanderRate = 1000 // records per second
)

// A quotaRun measures a greedy client that uses its whole quota, and the latency of a second client on the same broker.
type quotaRun struct {
	broker, greedy string
	seconds        int
	share          float64 // of the quota
	p50, p99       float64 // ms from the other client's producer to its consumer
}

func (b *bench) quotas(ctx context.Context, r *report) error {
	for _, name := range []string{ours, theirs} {
		if n := b.nodes[name]; n != nil {
			if err := b.quotasOn(ctx, n, r); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	return nil
}

func (b *bench) quotasOn(ctx context.Context, n *node, r *report) error {
	seconds := max(1, int(60*b.scale))
	if err := prepareQuotas(ctx, n.addr, (seconds+30)*quotaRate); err != nil {
		return err
	}
	if err := b.bystander(ctx, n, &quotaRun{seconds: 1 + seconds/4}); err != nil { // warm-up
		return err
	}
	for _, greedy := range []string{"none", "producer", "consumer"} {
		q := quotaRun{broker: n.name, greedy: greedy, seconds: seconds}
		var wg sync.WaitGroup
		var errs [2]error
		wg.Go(func() { errs[0] = q.takeAll(ctx, n.addr) })
		errs[1] = b.bystander(ctx, n, &q)
		wg.Wait()
		if err := errors.Join(errs[:]...); err != nil {
			return err
		}
		b.logf("quotas: %s, greedy client: %s, %.1f %% of its quota; the other's p99 %.2f ms", n.name, greedy, 100*q.share, q.p99)
		r.quotas = append(r.quotas, q)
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
	if err := errors.Join(set[0].Err, create(ctx, adm, greedyName), create(ctx, adm, "bystander")); err != nil {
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
func (b *bench) bystander(ctx context.Context, n *node, q *quotaRun) error {
	text, err := exec.CommandContext(ctx, filepath.Join(b.bin, "millrace"), "perf", "latency", "bystander", "--quiet", "--json", "--brokers", n.addr,
		"--rate", strconv.Itoa(bystanderRate), "--records", strconv.Itoa(bystanderRate*q.seconds)).Output()
	var said struct {
		EndToEnd struct{ P50, P99 float64 } `json:"end_to_end_ms"`
	}
	if err == nil {
		err = json.Unmarshal(text, &said)
	}
	if err != nil {
		return fmt.Errorf("millrace perf latency: %w", err)
	}
	q.p50, q.p99 = said.EndToEnd.P50, said.EndToEnd.P99
	return nil
}

func (r *report) quotaTable(b *strings.Builder) {
	if len(r.quotas) == 0 {
		return
	}
	heading(b, fmt.Sprintf("A greedy client in its first %d s under a quota of %d MiB/s, beside another with %d records/s", r.quotas[0].seconds, quotaRate>>20, bystanderRate),
		"| on | greedy client | % of its quota | the other, end to end: p50 ms | p99 ms |", "|---|---|--:|--:|--:|")
	for _, q := range r.quotas {
		fmt.Fprintf(b, "| %s | %s | %.1f | %.2f | %.2f |\n", q.broker, q.greedy, 100*q.share, q.p50, q.p99)
	}
	b.WriteString("\n")
}
