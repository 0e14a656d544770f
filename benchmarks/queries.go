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

	"github.com/twmb/franz-go/pkg/kgo"
)

// A queryResult measures HTTP lookups in a running count: first by one client, then by many concurrent clients. Each
// client sends its next request as soon as it has a response.
type queryResult struct {
	side, on string
	p50, p99 time.Duration // of one client
	rate     float64       // responses per second with many clients
	cpu      float64       // the application's CPU time per response in us, including record processing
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
	w := workload{name: "queries", topology: "count", stores: "memory", folded: true, input: input{records: queryKeys, keys: queryKeys, full: true, every: 1, step: time.Millisecond}}
	for _, s := range b.sidesFor(w) {
		if s.on == inside {
			continue
		}
		q, err := b.query(ctx, w, s, seconds)
		if err != nil {
			return fmt.Errorf("%s: %w", s, err)
		}
		b.logf("queries: %s: p50 %v, %.0f answers/s to %d clients, %.0f us each", s, q.p50, q.rate, queryClients, q.cpu)
		r.queries = append(r.queries, q)
	}
	return nil
}

func (b *bench) query(ctx context.Context, w workload, s side, seconds int) (q queryResult, err error) {
	if w.http, err = freeAddr(); err != nil {
		return q, err
	}
	if err := fill(ctx, b.nodes[s.on].addr, w); err != nil {
		return q, err
	}
	c, err := b.startContender(ctx, w, s)
	if err != nil {
		return q, err
	}
	defer func() { err = errors.Join(err, c.close()) }()
	id := fmt.Sprintf("queries-%d", b.runs)
	if err := create(ctx, c.adm, id); err != nil {
		return q, err
	}
	if err := c.program.request("run "+id+" "+id, "running"); err != nil {
		return q, err
	}
	lookups := &lookupClient{client: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: queryClients}}, url: "http://" + w.http + "/api/stores/counts/row?key="}
	defer lookups.client.CloseIdleConnections()
	if err := lookups.await(ctx); err != nil {
		return q, err
	}
	stop := feed(ctx, b.nodes[s.on].addr, w.input)
	defer func() { err = errors.Join(err, stop()) }()
	if _, err := lookups.run(ctx, queryClients, time.Duration(seconds)*time.Second); err != nil { // warm-up
		return q, err
	}
	one, err := lookups.run(ctx, 1, time.Duration(seconds)*time.Second)
	if err != nil {
		return q, err
	}
	before, err := c.used()
	if err != nil {
		return q, err
	}
	began := time.Now()
	many, err := lookups.run(ctx, queryClients, time.Duration(seconds)*time.Second)
	if err != nil {
		return q, err
	}
	took := time.Since(began)
	after, err := c.used()
	if err != nil {
		return q, err
	}
	l := quantiles(one)
	q = queryResult{s.name, s.on, l.p50, l.p99, float64(len(many)) / took.Seconds(), per(after[0].cpu-before[0].cpu, len(many))}
	return q, errors.Join(c.program.request("stop", "stopped"), c.remove(ctx, id))
}

func freeAddr() (string, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", fmt.Errorf("find a free port: %w", err)
	}
	return l.Addr().String(), l.Close()
}

// feed produces records until stop is called.
func feed(ctx context.Context, addr string, in input) (stop func() error) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan error, 1)
	go func() { // stop waits for it
		client, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.DefaultProduceTopic(in.topic()), kgo.ProducerBatchCompression(kgo.NoCompression()))
		if err == nil {
			err = send(ctx, client, in, queryRecords, 1<<40)
			client.Close()
		}
		done <- err
	}()
	return func() error {
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			return err
		}
		return nil
	}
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
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("%sk%08d", a.url, key), nil)
	if err != nil {
		return fmt.Errorf("ask: %w", err)
	}
	resp, err := a.client.Do(req)
	if err != nil {
		return fmt.Errorf("ask: %w", err)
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
	var asking sync.WaitGroup
	for i := range clients {
		asking.Go(func() {
			r := rand.New(rand.NewPCG(uint64(i), 1))
			for began := time.Now(); began.Before(until) && errs[i] == nil; {
				errs[i] = a.get(ctx, r.IntN(queryKeys))
				now := time.Now()
				times[i], began = append(times[i], now.Sub(began)), now
			}
		})
	}
	asking.Wait()
	return slices.Concat(times...), errors.Join(errs...)
}
