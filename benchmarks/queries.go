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

// A queried is a count that is asked over HTTP while it goes on: one look-up after the other, and then by many clients at
// once, as fast as they are answered.
type queried struct {
	side, on string
	p50, p99 time.Duration // of one client
	rate     float64       // answers a second to many
	cpu      float64       // us of the application's processor time an answer, records and all
}

const (
	queryClients = 32
	queryRecords = 10_000 // that come each second meanwhile
	queryKeys    = 10_000
)

// queries asks Millrace's JSON API, and the layer that Kafka Streams' documentation has users write.
func (b *bench) queries(ctx context.Context, r *report) error {
	seconds := 8
	if b.quick {
		seconds = 3
	}
	w := workload{name: "queries", topology: "count", stores: "memory", folded: true, input: input{records: queryKeys, keys: queryKeys, full: true, every: 1, step: time.Millisecond}}
	for _, s := range b.takesPart(w) {
		if s.on == inside {
			continue
		}
		q, err := b.query(ctx, w, s, seconds)
		if err != nil {
			return fmt.Errorf("%s: %w", s, err)
		}
		b.say("queries: %s: p50 %v, %.0f answers/s to %d clients, %.0f us each", s, q.p50, q.rate, queryClients, q.cpu)
		r.queries = append(r.queries, q)
	}
	return nil
}

func (b *bench) query(ctx context.Context, w workload, s side, seconds int) (q queried, err error) {
	if w.http, err = freeAddr(); err != nil {
		return q, err
	}
	if err := fill(ctx, b.nodes[s.on].addr, w); err != nil {
		return q, err
	}
	c, err := b.enter(ctx, w, s)
	if err != nil {
		return q, err
	}
	defer func() { err = errors.Join(err, c.leave()) }()
	id := fmt.Sprintf("queries-%d", b.runs)
	if err := create(ctx, c.adm, id); err != nil {
		return q, err
	}
	if err := c.program.order("run "+id+" "+id, "running"); err != nil {
		return q, err
	}
	asker := &asker{client: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: queryClients}}, url: "http://" + w.http + "/api/stores/counts/row?key="}
	defer asker.client.CloseIdleConnections()
	if err := asker.await(ctx); err != nil {
		return q, err
	}
	stop := feed(ctx, b.nodes[s.on].addr, w.input)
	defer func() { err = errors.Join(err, stop()) }()
	if _, err := asker.ask(ctx, queryClients, time.Duration(seconds)*time.Second); err != nil { // which warms up
		return q, err
	}
	one, err := asker.ask(ctx, 1, time.Duration(seconds)*time.Second)
	if err != nil {
		return q, err
	}
	before, err := c.used()
	if err != nil {
		return q, err
	}
	began := time.Now()
	many, err := asker.ask(ctx, queryClients, time.Duration(seconds)*time.Second)
	if err != nil {
		return q, err
	}
	took := time.Since(began)
	after, err := c.used()
	if err != nil {
		return q, err
	}
	l := quantiles(one)
	q = queried{s.name, s.on, l.p50, l.p99, float64(len(many)) / took.Seconds(), per(after[0].cpu-before[0].cpu, len(many))}
	return q, errors.Join(c.program.order("stop", "stopped"), c.remove(ctx, id))
}

func freeAddr() (string, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", fmt.Errorf("find a free port: %w", err)
	}
	return l.Addr().String(), l.Close()
}

// feed has records come until it is stopped.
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

// An asker looks keys up.
type asker struct {
	client *http.Client
	url    string
}

// await waits until all keys have a count.
func (a *asker) await(ctx context.Context) error {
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

func (a *asker) get(ctx context.Context, key int) error {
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

// ask looks up one key after the other with some clients for a while. It returns how long each took.
func (a *asker) ask(ctx context.Context, clients int, long time.Duration) ([]time.Duration, error) {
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
