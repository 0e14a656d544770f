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

// A latency is how long records took from the moment at which they were to be
// sent, by a driver that does not wait for anybody, to their arrival at a
// consumer of the output that reads what is committed.
type latency struct {
	side, on       string
	rate           int // records a second
	p50, p99, p999 time.Duration
	worst          time.Duration
	usual          time.Duration // p99 of the median turn
	linger         time.Duration
	app, broker    float64 // µs of processor time per record
	repeated       int     // turns
}

const (
	intended    = "sent" // header: ns since the Unix epoch, 8 bytes
	latencyRate = 2_000
	latencyMost = 50_000 // what the driver can do beside, on the same processors
	// mostStolen is how long the host may keep the processors from running within a turn that counts.
	mostStolen = 20 * time.Millisecond
)

// latencies drives the pass-through without a linger.
func (b *bench) latencies(ctx context.Context, r *report) error { return b.flows(ctx, 0, r) }

// steadyFlows drives the pass-through with Millrace's default linger.
func (b *bench) steadyFlows(ctx context.Context, r *report) error {
	return b.flows(ctx, 5*time.Millisecond, r)
}

// flows drives the pass-through at 2,000 records a second, and at 50,000 or half of what the slowest side has reached in
// this run.
func (b *bench) flows(ctx context.Context, linger time.Duration, r *report) error {
	defer func(was time.Duration) { b.linger = was }(b.linger)
	b.linger = linger
	rates := []int{latencyRate}
	if half := cmp.Or(r.slowest("pass-through map+filter")/2, latencyMost); half > latencyRate && !b.quick {
		rates = append(rates, min(half, latencyMost))
	}
	rounds := 11
	if b.quick {
		rounds = 3
	}
	w := workload{name: "latency", topology: "pass", stores: "memory", byHand: true, inside: true}
	sides := b.takesPart(w)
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

// withFixedWorkers returns a side whose tasks never share a worker, as on a machine with a processor for each.
func withFixedWorkers(s side) side {
	argv := s.argv
	s.name += ", a worker for each task"
	s.argv = func(b *bench, s side, w workload, n *node, data string) []string {
		return append(argv(b, s, w, n, data), "-workers", strconv.Itoa(partitions))
	}
	return s
}

// latency warms each side up for as many seconds as there are rounds. Then the sides take turns, for a second each: the
// host has slow spells of many seconds, which would else fall on one side. The order is shuffled: Apache Kafka's collector
// stops it every few seconds, and could keep time with a fixed one.
func (b *bench) latency(ctx context.Context, w workload, sides []side, rate, rounds int, r *report) (err error) {
	var all []*driven
	defer func() {
		for _, d := range all {
			err = errors.Join(err, d.end(ctx))
		}
	}()
	for _, s := range sides {
		d, err := b.startDriven(ctx, w, s)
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
		b.say("latency at %d records/s: %s: p50 %v, p99 %v, p99.9 %v", rate, d.side, l.p50, l.p99, l.p999)
	}
	return nil
}

// A driven is a side's running pass-through, with the client that writes its input and reads its output.
type driven struct {
	*contender
	id     string
	input  input
	driver *kgo.Client

	times []time.Duration  // of all turns
	p99s  []time.Duration  // by turn
	cpu   [2]time.Duration // of application and broker
	spare int              // turns that may still be repeated
}

func (b *bench) startDriven(ctx context.Context, w workload, s side) (d *driven, err error) {
	// A topic that is empty: its name comes from a number of keys that no other has.
	w.input = input{keys: 10_000 + b.runs, every: 1, step: time.Millisecond}
	if n := b.nodes[s.on]; n != nil {
		if err := fill(ctx, n.addr, w); err != nil {
			return nil, err
		}
	}
	d = &driven{id: fmt.Sprintf("latency-%d", b.runs), input: w.input}
	if d.contender, err = b.enter(ctx, w, s); err != nil {
		return nil, err
	}
	if err = create(ctx, d.adm, d.id); err == nil {
		err = d.program.order("run "+d.id+" "+d.id, "running")
	}
	if err == nil {
		d.driver, err = kgo.NewClient(
			kgo.SeedBrokers(d.node.addr), kgo.DefaultProduceTopic(d.input.topic()), kgo.ProducerLinger(0),
			kgo.ProducerBatchCompression(kgo.NoCompression()),
			kgo.ConsumeTopics(d.id), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		)
	}
	if err != nil {
		return nil, errors.Join(err, d.leave())
	}
	return d, nil
}

func (d *driven) end(ctx context.Context) error {
	d.driver.Close()
	return errors.Join(d.program.order("stop", "stopped"), d.remove(ctx, d.id), d.leave())
}

// turn measures for a second. If the host has paused the machine meanwhile, it does so again.
func (d *driven) turn(ctx context.Context, rate int) error {
	before, err1 := d.used()
	stolen, err2 := stolenTime()
	times, err3 := d.drive(ctx, rate, 1)
	stolenAfter, err4 := stolenTime()
	after, err5 := d.used()
	if err := errors.Join(err1, err2, err3, err4, err5); err != nil {
		return err
	}
	if stolenAfter-stolen > mostStolen && d.spare > 0 {
		d.spare--
		return d.turn(ctx, rate)
	}
	d.times, d.p99s = append(d.times, times...), append(d.p99s, quantiles(times).p99)
	for i := range d.cpu {
		d.cpu[i] += after[i].cpu - before[i].cpu
	}
	return nil
}

// quantiles sorts times.
func quantiles(times []time.Duration) latency {
	slices.Sort(times)
	at := func(q float64) time.Duration { return times[min(len(times)-1, int(q*float64(len(times))))] }
	return latency{p50: at(0.5), p99: at(0.99), p999: at(0.999), worst: times[len(times)-1]}
}

// drive sends records on time, whatever happens to those before, and returns the
// latencies of those that pass lets through, in the order of their arrival.
func (d *driven) drive(ctx context.Context, rate, seconds int) ([]time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(seconds)*time.Second+time.Minute)
	defer cancel()
	total := rate * seconds / 10 * 10 // pass drops each tenth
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

// pace sends records at their times until there are total of them or stop is closed, and returns how many it has sent.
func pace(ctx context.Context, client *kgo.Client, in input, rate, total int, stop <-chan struct{}) (sent int) {
	r := rand.New(rand.NewPCG(2, 2))
	gap := time.Second / time.Duration(rate)
	tick := time.NewTicker(min(gap, time.Millisecond))
	defer tick.Stop()
	for begin := time.Now(); sent < total; {
		// All that are due by now: a driver that was held up does not forget them.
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
