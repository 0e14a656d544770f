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
	"github.com/millrace/millrace/internal/testkit/kafkanode"
)

// A recoveryResult shows how long an application's results were late after kill -9 of one of its two instances.
type recoveryResult struct {
	keys   int
	rate   int           // records per second
	silent time.Duration // the longest time without results from a partition
	took   time.Duration // from the kill until results were less than lateness behind
}

const (
	recoveryKeys    = 1e6
	recoveryRate    = 2000             // records per second
	recoverySession = 6 * time.Second  // the minimum that brokers accept by default
	lateness        = time.Second      // results that are further behind count as late
	steady          = 10 * time.Second // load before the kill, while standbys catch up; -quick uses a fifth of the time and a tenth of the rate
	calm            = 5 * time.Second  // time without late results after which the recovery counts as complete
	recoveryLimit   = 5 * time.Minute
)

// recoveries kills one of two instances of a count under load, first without and then with a standby.
func (b *bench) recoveries(ctx context.Context, r *report) error {
	sides, err := b.prepare(ctx, r, "millrace", "bundled", "streams")
	if err != nil {
		return err
	}
	r.note("Two instances count a steady flow, exactly-once, with a session timeout of %v. Each record was counted once.", recoverySession)
	r.note("Each row is one kill. The group notices it 4 to 8 s later, depending on the time of the last heartbeat. A standby of Millrace notices it by refused connections.")
	heading(&r.tables, "Recovery from kill -9 of one instance",
		"| Side | Keys | Records/s | Standbys | Longest time without results from a partition, s | Time until results are less than 1 s late, s |", "|---|--:|--:|--:|--:|--:|")
	for standbys := range 2 {
		for _, s := range sides {
			x, err := b.recovery(ctx, workload{topology: "count", exactlyOnce: true, session: recoverySession, standbys: standbys}, s)
			if err != nil {
				return fmt.Errorf("%s, %d standbys: %w", s, standbys, err)
			}
			fmt.Fprintf(&r.tables, "| %s | %d | %d | %d | %.1f | %.1f |\n", s, x.keys, x.rate, standbys, x.silent.Seconds(), x.took.Seconds())
		}
	}
	return nil
}

func (b *bench) recovery(ctx context.Context, w workload, s rig.Side) (x recoveryResult, err error) {
	ctx, cancel := context.WithTimeout(ctx, recoveryLimit)
	defer cancel()
	keys := int(recoveryKeys * b.scale)
	w.input = input{name: fmt.Sprint("to-count-", b.runs)} // empty until both instances have their tasks
	if err := w.load(ctx, b.nodes[s.Broker].Addr); err != nil {
		return x, err
	}
	var both [2]*contender // the first is killed
	addrs, err := kafkanode.FreeAddrs(len(both))
	if err != nil {
		return x, err
	}
	for i := range both {
		w.http = addrs[i]
		if both[i], err = b.startContender(ctx, w, s); err != nil {
			return x, err
		}
		defer func() { err = errors.Join(err, both[i].close()) }()
	}
	left := both[1]
	id := fmt.Sprintf("recovery-%d", b.runs)
	if err := rig.CreateTopics(ctx, left.adm, nil, id); err != nil {
		return x, err
	}
	if err := startBoth(ctx, both, id); err != nil {
		return x, err
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(left.node.Addr), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ConsumeTopics(id), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		return x, fmt.Errorf("open a client: %w", err)
	}
	defer client.Close()
	t := follow(ctx, client)
	w.input.records = keys
	if err := w.input.produce(ctx, client); err != nil {
		return x, err
	}
	if err := t.await(ctx, keys); err != nil {
		return x, err
	}

	before, rate := steady, recoveryRate
	if b.quick {
		before, rate = before/5, rate/10
	}
	stop, sent := make(chan struct{}), make(chan int, 1)
	begin := time.Now()
	go func() { sent <- w.input.pace(ctx, client, rate, stop) }()
	due := func(at time.Time) int { return keys + int(at.Sub(begin).Seconds()*float64(rate)) }
	x = recoveryResult{keys: keys, rate: rate}
	x.took, x.silent, err = t.measureKill(ctx, both[0].program.Kill, before, due)
	close(stop)
	if err = errors.Join(err, t.await(ctx, keys+<-sent)); err != nil {
		return x, err
	}
	b.logf("recovery of %d keys, %d standbys: %s: on time again after %v, silent for %v", keys, w.standbys, s, x.took.Round(time.Millisecond), x.silent.Round(time.Millisecond))
	return x, errors.Join(left.program.Request("stop", "stopped"), left.remove(ctx, id))
}

// startBoth starts an application's instances and waits until each has half of the tasks.
func startBoth(ctx context.Context, both [2]*contender, id string) error {
	errs := make(chan error, len(both))
	for _, c := range both {
		go func() { errs <- c.program.Request("run "+id, "running") }()
	}
	if err := errors.Join(<-errs, <-errs); err != nil {
		return err
	}
	poll := time.NewTicker(pollInterval)
	defer poll.Stop()
	for {
		groups, err := both[0].adm.DescribeGroups(ctx, id)
		if err != nil {
			return fmt.Errorf("describe the group of %s: %w", id, err)
		}
		// In Kafka Streams each thread is a separate group member.
		members, even := groups[id].Members, groups[id].State == "Stable"
		for _, m := range members {
			assigned, ok := m.Assigned.AsConsumer()
			own := 0
			if ok {
				for _, topic := range assigned.Topics {
					own += len(topic.Partitions)
				}
			}
			even = even && own*len(members) == rig.Partitions
		}
		if even && len(members) >= len(both) {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("the tasks are not spread evenly: %w", ctx.Err())
		case <-poll.C:
		}
	}
}

// A countChecker tracks the counts that an application writes, and fails unless each record is counted exactly once.
type countChecker struct {
	mu      sync.Mutex
	counts  map[string]uint64
	total   int
	err     error
	arrived map[int32]time.Time     // time of the last result, by partition
	silent  map[int32]time.Duration // longest gap between two results, by partition
}

func newCountChecker() *countChecker {
	return &countChecker{counts: map[string]uint64{}, arrived: map[int32]time.Time{}, silent: map[int32]time.Duration{}}
}

// follow reads the client's topic until ctx ends or the client is closed.
func follow(ctx context.Context, client *kgo.Client) *countChecker {
	t := newCountChecker()
	go func() {
		for t.add(client.PollFetches(ctx)) {
		}
	}()
	return t
}

func (t *countChecker) add(fetches kgo.Fetches) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.err = fetches.Err()
	now := time.Now()
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		if len(p.Records) == 0 {
			return
		}
		t.silent[p.Partition] = max(t.silent[p.Partition], now.Sub(t.arrived[p.Partition]))
		t.arrived[p.Partition] = now
		for _, r := range p.Records {
			key := string(r.Key)
			t.counts[key]++
			t.total++
			if got := binary.BigEndian.Uint64(r.Value); got != t.counts[key] && t.err == nil {
				t.err = fmt.Errorf("record %d of key %s counts as number %d", t.counts[key], key, got)
			}
		}
	})
	return t.err == nil
}

// await waits until want results have arrived.
func (t *countChecker) await(ctx context.Context, want int) error {
	return t.poll(ctx, func(total int) bool { return total >= want })
}

// poll calls done with the number of results until it returns true.
func (t *countChecker) poll(ctx context.Context, done func(total int) bool) error {
	poll := time.NewTicker(pollInterval)
	defer poll.Stop()
	for {
		t.mu.Lock()
		total, err := t.total, t.err
		t.mu.Unlock()
		if err != nil {
			return fmt.Errorf("read the results: %w", err)
		}
		if done(total) {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%d results: %w", total, ctx.Err())
		case <-poll.C:
		}
	}
}

// measureKill waits for the duration after, then kills an instance. It returns how long the results were late, and the
// longest time that a partition had no results. due returns the number of results expected at a given time.
func (t *countChecker) measureKill(ctx context.Context, kill func() error, after time.Duration, due func(time.Time) int) (took, silent time.Duration, err error) {
	begin := time.Now()
	if err := t.poll(ctx, func(int) bool { return time.Since(begin) > after }); err != nil {
		return 0, 0, err
	}
	t.mu.Lock()
	clear(t.silent)
	t.mu.Unlock()
	at := time.Now()
	if err := kill(); err != nil {
		return 0, 0, fmt.Errorf("kill an instance: %w", err)
	}
	late := at // the last time that results were late; after a quick recovery they may never be
	err = t.poll(ctx, func(total int) bool {
		now := time.Now()
		if total < due(now.Add(-lateness)) {
			late = now
		}
		return now.Sub(late) > calm
	})
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, d := range t.silent {
		silent = max(silent, d)
	}
	return late.Sub(at), silent, err
}
