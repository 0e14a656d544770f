// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/benchmarks/internal/rig"
)

const (
	probeEvery   = 10 * time.Millisecond // interval between the producer's records
	probeRecords = 100                   // records acknowledged before a fault, and again after it

	retryBackoff   = 100 * time.Millisecond
	requestTimeout = 500 * time.Millisecond
)

// fastFailoverOpts returns client options for finding a new leader quickly. With franz-go's defaults (5 s between
// metadata requests, 20 s for a response) the benchmark would measure the client.
func fastFailoverOpts() []kgo.Opt {
	return []kgo.Opt{
		kgo.RetryBackoffFn(func(int) time.Duration { return retryBackoff }), kgo.MetadataMinAge(retryBackoff),
		kgo.ProduceRequestTimeout(requestTimeout / 2), kgo.RequestTimeoutOverhead(requestTimeout / 2),
	}
}

// A fault is a failure injected into the leader of a partition.
type fault struct {
	silent     bool // SIGSTOP in place of kill -9
	controller bool // the leader is the active controller too
}

// faults returns all faults. The kills come last, because the broker need not be restarted after the final one.
func faults() []fault {
	return []fault{{silent: true}, {silent: true, controller: true}, {}, {controller: true}}
}

func (f fault) String() string {
	signal, whom := "kill -9", "a leader"
	if f.silent {
		signal = "SIGSTOP"
	}
	if f.controller {
		whom = "a leader that is the controller"
	}
	return signal + " of " + whom
}

// A failover is the longest time that a producer was without an acknowledgement around a fault.
type failover struct {
	fault fault
	on    string
	gap   time.Duration
}

// failovers applies the faults one after the other, each to a healthy cluster and with a new topic.
func (b *bench) failovers(ctx context.Context, c *cluster, r *clusterReport) error {
	for i, f := range r.plan.faults {
		topic := fmt.Sprintf("failover-%d", i)
		gap, repair, err := c.failover(ctx, f, topic)
		if err != nil {
			return fmt.Errorf("%s: %w", f, err)
		}
		b.logf("%s: %s: %.2f s without an acknowledgement", c.name, f, gap.Seconds())
		r.failovers = append(r.failovers, failover{f, c.name, gap})
		if i == len(r.plan.faults)-1 {
			break
		}
		if err = repair(); err == nil {
			err = c.awaitInSync(ctx, topic)
		}
		if err != nil {
			return fmt.Errorf("after %s: %w", f, err)
		}
	}
	return nil
}

// failover applies a fault to the leader of a new topic while a producer writes to it. repair brings the broker back.
func (c *cluster) failover(ctx context.Context, f fault, topic string) (gap time.Duration, repair func() error, err error) {
	controller, err := c.controller(ctx)
	if err != nil {
		return 0, nil, err
	}
	leader := controller
	if !f.controller {
		leader = controller%int32(len(c.members)) + 1
	}
	if err := c.create(ctx, topic, leader); err != nil {
		return 0, nil, err
	}
	client, err := c.client(append(fastFailoverOpts(), kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(0))...)
	if err != nil {
		return 0, nil, err
	}
	defer client.Close()
	p := startProbe(ctx, client)
	defer p.stop()
	if err := p.await(ctx, probeRecords); err != nil {
		return 0, nil, err
	}
	if err := c.awaitInSync(ctx, topic, leader); err != nil {
		return 0, nil, err
	}
	if now, err := c.controller(ctx); err != nil || now != controller {
		return 0, nil, errors.Join(err, fmt.Errorf("broker %d is no longer the controller before the fault", controller))
	}
	before := len(p.acknowledged())
	if repair, err = f.apply(ctx, c.members[leader-1]); err != nil {
		return 0, nil, err
	}
	if err := p.await(ctx, len(p.acknowledged())+probeRecords); err != nil {
		return 0, nil, err
	}
	p.stop()
	acks := p.acknowledged()
	return longestGap(acks[before-1:]), repair, readBack(ctx, client, topic, len(acks))
}

// apply injects the fault and returns once the member has stopped responding.
func (f fault) apply(ctx context.Context, m member) (repair func() error, err error) {
	if !f.silent {
		m.kill()
		return func() error { return m.restart(ctx) }, nil
	}
	pid, err := m.pid()
	if err != nil {
		return nil, err
	}
	return rig.Suspend(pid)
}

// A probe produces numbered records at a steady rate and notes when each is acknowledged. It keeps one record in
// flight: with five requests in flight to a suspended leader, franz-go would wait for each one's timeout in turn.
type probe struct {
	stop func()

	mu   sync.Mutex
	acks []time.Time
	err  error // of the first record that failed
}

func startProbe(ctx context.Context, client *kgo.Client) *probe {
	running, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	p := &probe{stop: func() { cancel(); wg.Wait() }}
	wg.Go(func() {
		tick := time.NewTicker(probeEvery)
		defer tick.Stop()
		response := make(chan error, 1)
		for n := uint64(0); ; n++ {
			client.Produce(ctx, &kgo.Record{Value: binary.BigEndian.AppendUint64(nil, n)}, func(_ *kgo.Record, err error) { response <- err })
			select {
			case err := <-response:
				p.record(err)
			case <-running.Done():
				return
			}
			<-tick.C
		}
	})
	return p
}

func (p *probe) record(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err == nil {
		if p.err = err; err == nil {
			p.acks = append(p.acks, time.Now())
		}
	}
}

// acknowledged returns the times of the acknowledgements so far.
func (p *probe) acknowledged() []time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.acks
}

// await waits until n records are acknowledged, or one has failed.
func (p *probe) await(ctx context.Context, n int) error {
	var failed error
	err := await(ctx, "acknowledgements", func(context.Context) error {
		p.mu.Lock()
		defer p.mu.Unlock()
		if failed = p.err; failed == nil && len(p.acks) < n {
			return fmt.Errorf("%d of %d have come", len(p.acks), n)
		}
		return nil
	})
	if failed != nil {
		return fmt.Errorf("produce: %w", failed)
	}
	return err
}

// longestGap returns the longest interval between two consecutive times.
func longestGap(times []time.Time) (gap time.Duration) {
	for i := 1; i < len(times); i++ {
		gap = max(gap, times[i].Sub(times[i-1]))
	}
	return gap
}

// readBack checks that a topic begins with the first n records of a probe, each once and in order.
func readBack(ctx context.Context, client *kgo.Client, topic string, n int) error {
	ctx, cancel := context.WithTimeout(ctx, clusterTimeout)
	defer cancel()
	client.AddConsumeTopics(topic)
	for next := 0; next < n; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("read back, %d of %d acknowledged records so far: %w", next, n, err)
		}
		for _, r := range fetches.Records() {
			if got := binary.BigEndian.Uint64(r.Value); got != uint64(next) {
				return fmt.Errorf("read back: offset %d has record %d, want %d", r.Offset, got, next)
			}
			next++
		}
	}
	return nil
}
