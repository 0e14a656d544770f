// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A latency summarizes end-to-end latencies: from a record's scheduled send time to its arrival at a read-committed
// consumer of the output. The load is open-loop: the sender never waits for results.
type latency struct {
	side, on       string
	rate           int // records per second
	p50, p99, p999 time.Duration
	worst          time.Duration
	usual          time.Duration // p99 of the median turn
	linger         time.Duration
	app, broker    float64 // CPU time per record, in µs
	repeated       int     // number of turns that were repeated
}

const (
	intended       = "sent" // header with the scheduled send time: ns since the Unix epoch, 8 bytes
	latencyRate    = 2_000
	maxLatencyRate = 50_000 // the most that the sender can sustain while it shares the CPUs
	// maxStolen is the most CPU steal time that a turn may have without being repeated.
	maxStolen = 20 * time.Millisecond
)

// latencies measures the pass-through topology without a linger.
func (b *bench) latencies(ctx context.Context, r *report) error { return b.flows(ctx, 0, r) }

// steadyFlows measures the pass-through topology with Millrace's default linger.
func (b *bench) steadyFlows(ctx context.Context, r *report) error {
	return b.flows(ctx, 5*time.Millisecond, r)
}

// flows measures the pass-through topology at two rates: 2,000 records per second, and the lower of 50,000 and half the
// throughput of this run's slowest side.
func (b *bench) flows(ctx context.Context, linger time.Duration, r *report) error {
	defer func(was time.Duration) { b.linger = was }(b.linger)
	b.linger = linger
	rates := []int{latencyRate}
	if half := cmp.Or(r.slowest("pass-through map+filter")/2, maxLatencyRate); half > latencyRate && !b.quick {
		rates = append(rates, min(half, maxLatencyRate))
	}
	rounds := 11
	if b.quick {
		rounds = 3
	}
	w := workload{name: "latency", topology: "pass", stores: "memory", byHand: true, inside: true}
	sides := b.sidesFor(w)
	if linger > 0 && b.other == "" && len(sides) > 0 && strings.HasPrefix(sides[0].name, "Millrace") {
		sides = slices.Insert(sides, 1, withFixedWorkers(sides[0]))
	}
	for _, rate := range rates {
		if err := b.latency(ctx, w, sides, rate, rounds, r); err != nil {
			return err
		}
	}
	return nil
}

// withFixedWorkers returns a side with one worker per task, as on a machine with a CPU for each task.
func withFixedWorkers(s side) side {
	argv := s.argv
	s.name += ", a worker for each task"
	s.argv = func(b *bench, s side, w workload, n *node, data string) []string {
		return append(argv(b, s, w, n, data), "-workers", strconv.Itoa(partitions))
	}
	return s
}

// latency warms each side up for rounds seconds. Then the sides take turns of one second, so that the host's slow
// periods, which last many seconds, do not fall on one side. The order is shuffled because Apache Kafka's garbage
// collector pauses every few seconds and could fall into step with a fixed order.
func (b *bench) latency(ctx context.Context, w workload, sides []side, rate, rounds int, r *report) (err error) {
	var all []*latencyRun
	defer func() {
		for _, d := range all {
			err = errors.Join(err, d.end(ctx))
		}
	}()
	for _, s := range sides {
		d, err := b.startLatencyRun(ctx, w, s)
		if err != nil {
			return err
		}
		all, d.spare = append(all, d), rounds/2
		if _, err := d.drive(ctx, rate, rounds); err != nil {
			return err
		}
	}
	for range rounds {
		for _, i := range rand.Perm(len(all)) {
			if err := all[i].turn(ctx, rate); err != nil {
				return err
			}
		}
	}
	for _, d := range all {
		l := quantiles(d.times)
		l.side, l.on, l.rate, l.usual = d.side.name, d.side.on, rate, quantiles(d.p99s).p50
		l.linger, l.app, l.broker = b.linger, per(d.cpu[0], rate*rounds), per(d.cpu[1], rate*rounds)
		l.repeated = rounds/2 - d.spare
		r.latencies = append(r.latencies, l)
		b.logf("latency at %d records/s: %s: p50 %v, p99 %v, p99.9 %v", rate, d.side, l.p50, l.p99, l.p999)
	}
	return nil
}

// A latencyRun is a side's running pass-through topology, with the client that writes its input and reads its output.
type latencyRun struct {
	*contender
	id     string
	input  input
	driver *kgo.Client

	times []time.Duration  // latencies of all turns
	p99s  []time.Duration  // by turn
	cpu   [2]time.Duration // CPU time of application and broker
	spare int              // turns that may still be repeated
}

func (b *bench) startLatencyRun(ctx context.Context, w workload, s side) (d *latencyRun, err error) {
	// Use a new, empty topic. Its name includes the number of keys, which is unique to this run.
	w.input = input{keys: 10_000 + b.runs, every: 1, step: time.Millisecond}
	if n := b.nodes[s.on]; n != nil {
		if err := fill(ctx, n.addr, w); err != nil {
			return nil, err
		}
	}
	d = &latencyRun{id: fmt.Sprintf("latency-%d", b.runs), input: w.input}
	if d.contender, err = b.startContender(ctx, w, s); err != nil {
		return nil, err
	}
	if err = create(ctx, d.adm, d.id); err == nil {
		err = d.program.request("run "+d.id+" "+d.id, "running")
	}
	if err == nil {
		d.driver, err = kgo.NewClient(
			kgo.SeedBrokers(d.node.addr), kgo.DefaultProduceTopic(d.input.topic()), kgo.ProducerLinger(0),
			kgo.ProducerBatchCompression(kgo.NoCompression()),
			kgo.ConsumeTopics(d.id), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		)
	}
	if err != nil {
		return nil, errors.Join(err, d.close())
	}
	return d, nil
}

func (d *latencyRun) end(ctx context.Context) error {
	d.driver.Close()
	return errors.Join(d.program.request("stop", "stopped"), d.remove(ctx, d.id), d.close())
}

// turn measures for one second. It repeats the measurement if the host paused the machine meanwhile.
func (d *latencyRun) turn(ctx context.Context, rate int) error {
	before, err1 := d.used()
	stolen, err2 := stolenTime()
	times, err3 := d.drive(ctx, rate, 1)
	stolenAfter, err4 := stolenTime()
	after, err5 := d.used()
	if err := errors.Join(err1, err2, err3, err4, err5); err != nil {
		return err
	}
	if stolenAfter-stolen > maxStolen && d.spare > 0 {
		d.spare--
		return d.turn(ctx, rate)
	}
	d.times, d.p99s = append(d.times, times...), append(d.p99s, quantiles(times).p99)
	for i := range d.cpu {
		d.cpu[i] += after[i].cpu - before[i].cpu
	}
	return nil
}

// quantiles returns the percentiles of times, which it sorts in place.
func quantiles(times []time.Duration) latency {
	slices.Sort(times)
	at := func(q float64) time.Duration { return times[min(len(times)-1, int(q*float64(len(times))))] }
	return latency{p50: at(0.5), p99: at(0.99), p999: at(0.999), worst: times[len(times)-1]}
}

// drive sends records on schedule, without waiting for earlier ones. It returns the latencies of the records that pass
// the topology's filter, in order of arrival.
func (d *latencyRun) drive(ctx context.Context, rate, seconds int) ([]time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(seconds)*time.Second+time.Minute)
	defer cancel()
	total := rate * seconds / 10 * 10 // the topology drops every tenth record
	done := make(chan error, 1)
	go func() { done <- send(ctx, d.driver, d.input, rate, total) }()
	times, err := receive(ctx, d.driver, total-total/10)
	return times, errors.Join(err, <-done)
}

func send(ctx context.Context, client *kgo.Client, in input, rate, total int) error {
	if sent := pace(ctx, client, in, rate, total, ctx.Done()); sent < total {
		return fmt.Errorf("send: %w", ctx.Err())
	}
	if err := client.Flush(ctx); err != nil {
		return fmt.Errorf("send: %w", err)
	}
	return nil
}

// pace sends records on schedule until it has sent total of them or stop is closed. It returns the number sent.
func pace(ctx context.Context, client *kgo.Client, in input, rate, total int, stop <-chan struct{}) (sent int) {
	r := rand.New(rand.NewPCG(2, 2))
	gap := time.Second / time.Duration(rate)
	tick := time.NewTicker(min(gap, time.Millisecond))
	defer tick.Stop()
	for begin := time.Now(); sent < total; {
		// Send every record that is due, so that a delayed sender catches up.
		for due := int(time.Since(begin) / gap); sent < min(due, total); sent++ {
			at := begin.Add(time.Duration(sent) * gap)
			key, value, _ := in.record(sent, r)
			client.Produce(ctx, &kgo.Record{
				Key: key, Value: value, Timestamp: at,
				Headers: []kgo.RecordHeader{{Key: intended, Value: binary.BigEndian.AppendUint64(nil, uint64(at.UnixNano()))}},
			}, nil)
		}
		select {
		case <-stop:
			return sent
		case <-tick.C:
		}
	}
	return sent
}

func receive(ctx context.Context, client *kgo.Client, want int) ([]time.Duration, error) {
	times := make([]time.Duration, 0, want)
	for len(times) < want {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return nil, fmt.Errorf("receive, %d of %d so far: %w", len(times), want, err)
		}
		now := time.Now()
		fetches.EachRecord(func(r *kgo.Record) {
			for _, h := range r.Headers {
				if h.Key == intended && len(h.Value) == 8 {
					times = append(times, now.Sub(time.Unix(0, int64(binary.BigEndian.Uint64(h.Value)))))
				}
			}
		})
	}
	return times, nil
}
