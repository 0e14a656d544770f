// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/benchmarks/internal/rig"
)

// A queryResult measures HTTP lookups in a running count: first by one client, then by many concurrent clients. Each
// client sends its next request as soon as it has a response.
type queryResult struct {
	p50, p99 time.Duration // of one client
	rate     float64       // responses per second with many clients
	cpu      float64       // the application's CPU time per response in µs, including record processing
}

const (
	queryClients = 32
	queryRecords = 10_000 // input records per second during the lookups
	queryKeys    = 10_000
)

// queries measures Millrace's JSON API, and the HTTP layer that the Kafka Streams documentation tells users to write.
func (b *bench) queries(ctx context.Context, r *report) error {
	seconds := 8
	if b.quick {
		seconds = 3
	}
	sides, err := b.prepare(ctx, r, "millrace", "bundled", "streams")
	if err != nil {
		return err
	}
	r.note("The application counts %d records/s in memory, at-least-once. Each query gets one key as JSON. The clients run on the same CPUs.", queryRecords)
	heading(&r.tables, "Queries over HTTP",
		fmt.Sprintf("| Side | One client: p50 ms | p99 ms | %d clients: responses/s | The application's CPU time per response, µs |", queryClients), "|---|--:|--:|--:|--:|")
	for _, s := range sides {
		w := workload{topology: "count", inMemory: true, cached: true, input: input{name: fmt.Sprint("to-count-", b.runs), records: queryKeys}}
		q, err := b.query(ctx, w, s, seconds)
		if err != nil {
			return fmt.Errorf("%s: %w", s, err)
		}
		b.logf("%s: p50 %v, %.0f responses/s", s, q.p50, q.rate)
		fmt.Fprintf(&r.tables, "| %s | %s | %s | %.0f | %.0f |\n", s, ms(q.p50), ms(q.p99), q.rate, q.cpu)
	}
	return nil
}

func (b *bench) query(ctx context.Context, w workload, s rig.Side, seconds int) (q queryResult, err error) {
	if w.http, err = freeAddr(); err != nil {
		return q, err
	}
	if err := w.load(ctx, b.nodes[s.Broker].Addr); err != nil {
		return q, err
	}
	c, err := b.startContender(ctx, w, s)
	if err != nil {
		return q, err
	}
	defer func() { err = errors.Join(err, c.close()) }()
	id := fmt.Sprintf("queries-%d", b.runs)
	if err := rig.CreateTopics(ctx, c.adm, nil, id); err != nil {
		return q, err
	}
	if err := c.program.Request("run "+id, "running"); err != nil {
		return q, err
	}
	lookups := &lookupClient{client: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: queryClients}}, url: "http://" + w.http + "/api/stores/counts/row?key="}
	defer lookups.client.CloseIdleConnections()
	if err := lookups.await(ctx); err != nil {
		return q, err
	}
	var feed sync.WaitGroup
	stop := make(chan struct{})
	feed.Go(func() { w.input.pace(ctx, c.client, queryRecords, stop) })
	defer feed.Wait()
	defer close(stop)
	if _, err := lookups.run(ctx, queryClients, time.Duration(seconds)*time.Second); err != nil { // warm-up
		return q, err
	}
	one, err := lookups.run(ctx, 1, time.Duration(seconds)*time.Second)
	if err != nil {
		return q, err
	}
	before, err := rig.Used(c.program.PID())
	if err != nil {
		return q, err
	}
	began := time.Now()
	many, err := lookups.run(ctx, queryClients, time.Duration(seconds)*time.Second)
	if err != nil {
		return q, err
	}
	took := time.Since(began)
	after, err := rig.Used(c.program.PID())
	if err != nil {
		return q, err
	}
	q.p50, q.p99 = quantiles(one)
	q.rate, q.cpu = float64(len(many))/took.Seconds(), rig.PerRecord(after.CPU-before.CPU, len(many))
	return q, c.program.Request("stop", "stopped")
}

func freeAddr() (string, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", fmt.Errorf("find a free port: %w", err)
	}
	return l.Addr().String(), l.Close()
}

// A lookupClient looks up keys over HTTP.
type lookupClient struct {
	client *http.Client
	url    string
}

// await waits until all keys have a count.
func (a *lookupClient) await(ctx context.Context) error {
	deadline := time.Now().Add(time.Minute)
	for key := 0; key < queryKeys; {
		err := a.get(ctx, key)
		if err == nil {
			key++
		} else if time.Now().After(deadline) {
			return err
		}
	}
	return nil
}

func (a *lookupClient) get(ctx context.Context, key int) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, a.url+string(countKey(key)), nil)
	if err != nil {
		return fmt.Errorf("query: %w", err)
	}
	resp, err := a.client.Do(req)
	if err != nil {
		return fmt.Errorf("query: %w", err)
	}
	text, err := io.ReadAll(resp.Body)
	if err = errors.Join(err, resp.Body.Close()); err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("key %d: %s: %s", key, resp.Status, text)
	}
	return err
}

// run looks up random keys from the given number of concurrent clients for the duration long. It returns the latency of
// each lookup.
func (a *lookupClient) run(ctx context.Context, clients int, long time.Duration) ([]time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, long+time.Minute)
	defer cancel()
	until := time.Now().Add(long)
	times, errs := make([][]time.Duration, clients), make([]error, clients)
	var running sync.WaitGroup
	for i := range clients {
		running.Go(func() {
			r := rand.New(rand.NewPCG(uint64(i), 1))
			for began := time.Now(); began.Before(until) && errs[i] == nil; {
				errs[i] = a.get(ctx, r.IntN(queryKeys))
				now := time.Now()
				times[i], began = append(times[i], now.Sub(began)), now
			}
		})
	}
	running.Wait()
	return slices.Concat(times...), errors.Join(errs...)
}
