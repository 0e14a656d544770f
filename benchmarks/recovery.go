// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A recovered is how long the results of an application were late after kill -9 of one of its two instances.
type recovered struct {
	side, on string
	standbys int
	keys     int
	rate     int           // records a second
	silent   time.Duration // the longest time without results of a partition
	took     time.Duration // from the kill until results were less than lateness behind
}

const (
	recoveryKeys    = 1e6
	recoverySession = 6 * time.Second  // the least that brokers take by default
	lateness        = time.Second      // by which results are late that do not count as caught up
	steady          = 10 * time.Second // of records before the kill, in which standbys catch up; a fifth with -quick, and a tenth of the records
	calm            = 5 * time.Second  // without late results, after which they have caught up for good
	recoveryLimit   = 5 * time.Minute
)

// recoveries kills one of two instances of a count while records come, without and with a standby.
func (b *bench) recoveries(ctx context.Context, r *report) error {
	for standbys := range 2 {
		w := workload{name: "recovery", topology: "count", stores: "rocksdb", session: recoverySession, standbys: standbys}
		for _, s := range b.takesPart(w) {
			if err := b.recovery(ctx, w, s, r); err != nil {
				return fmt.Errorf("%s, %d standbys: %w", s, standbys, err)
			}
		}
	}
	return nil
}

func (b *bench) recovery(ctx context.Context, w workload, s side, r *report) (err error) {
	ctx, cancel := context.WithTimeout(ctx, recoveryLimit)
	defer cancel()
	keys := int(recoveryKeys * b.scale)
	// Empty until both instances have their tasks, and named after a time that no other input has.
	w.input = input{keys: keys, every: 10, step: time.Millisecond, full: true, from: time.Duration(b.runs) * time.Millisecond}
	if err := load(ctx, b.nodes[s.on].addr, w.input); err != nil {
		return err
	}
	var both [2]*contender // the first is killed
	for i := range both {
		if w.http, err = freeAddr(); err != nil {
			return err
		}
		if both[i], err = b.enter(ctx, w, s); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, both[i].leave()) }()
	}
	left := both[1]
	id := fmt.Sprintf("recovery-%d", b.runs)
	if err := create(ctx, left.adm, id); err != nil {
		return err
	}
	if err := startBoth(ctx, both, id); err != nil {
		return err
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(left.node.addr), kgo.DefaultProduceTopic(w.input.topic()), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ConsumeTopics(id), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		return fmt.Errorf("open a client: %w", err)
	}
	defer client.Close()
	t := follow(ctx, client)
	state := w.input
	state.records = keys
	if err := produce(ctx, client, state); err != nil {
		return err
	}
	if err := t.await(ctx, keys); err != nil {
		return err
	}

	before, rate := steady, latencyRate
	if b.quick {
		before, rate = before/5, rate/10
	}
	stop, sent := make(chan struct{}), make(chan int, 1)
	begin := time.Now()
	go func() { sent <- pace(ctx, client, w.input, rate, math.MaxInt, stop) }()
	due := func(at time.Time) int { return keys + int(at.Sub(begin).Seconds()*float64(rate)) }
	x := recovered{side: s.name, on: s.on, standbys: w.standbys, keys: keys, rate: rate}
	x.took, x.silent, err = t.killed(ctx, both[0].program.cmd.Process.Kill, before, due)
	close(stop)
	if err = errors.Join(err, t.await(ctx, keys+<-sent)); err != nil {
		return err
	}
	r.recovered = append(r.recovered, x)
	b.say("recovery of %d keys, %d standbys: %s: in time again after %v, silent for %v", keys, w.standbys, s, x.took.Round(time.Millisecond), x.silent.Round(time.Millisecond))
	return errors.Join(left.program.order("stop", "stopped"), left.remove(ctx, id))
}

// startBoth starts an application's instances and waits until each has half of the tasks.
func startBoth(ctx context.Context, both [2]*contender, id string) error {
	errs := make(chan error, len(both))
	for _, c := range both {
		go func() { errs <- c.program.order("run "+id+" "+id, "running") }()
	}
	if err := errors.Join(<-errs, <-errs); err != nil {
		return err
	}
	ask := time.NewTicker(askEvery)
	defer ask.Stop()
	for {
		groups, err := both[0].adm.DescribeGroups(ctx, id)
		if err != nil {
			return fmt.Errorf("describe the group of %s: %w", id, err)
		}
		// A thread of Kafka Streams is a member of its own.
		members, even := groups[id].Members, groups[id].State == "Stable"
		for _, m := range members {
			assigned, ok := m.Assigned.AsConsumer()
			own := 0
			if ok {
				for _, topic := range assigned.Topics {
					own += len(topic.Partitions)
				}
			}
			even = even && own*len(members) == partitions
		}
		if even && len(members) >= len(both) {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("the tasks are not spread evenly: %w", ctx.Err())
		case <-ask.C:
		}
	}
}

// A tally follows the counts that an application writes, and fails at a record that does not count once.
type tally struct {
	mu      sync.Mutex
	counts  map[string]uint64
	total   int
	err     error
	arrived map[int32]time.Time     // the last result, by partition
	silent  map[int32]time.Duration // the longest time between two
}

func newTally() *tally {
	return &tally{counts: map[string]uint64{}, arrived: map[int32]time.Time{}, silent: map[int32]time.Duration{}}
}

// follow reads the client's topic until ctx ends or the client is closed.
func follow(ctx context.Context, client *kgo.Client) *tally {
	t := newTally()
	go func() {
		for t.add(client.PollFetches(ctx)) {
		}
	}()
	return t
}

func (t *tally) add(fetches kgo.Fetches) bool {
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

// await waits until there are so many results.
func (t *tally) await(ctx context.Context, want int) error {
	return t.poll(ctx, func(total int) bool { return total >= want })
}

// poll calls done with the number of results until it returns true.
func (t *tally) poll(ctx context.Context, done func(total int) bool) error {
	ask := time.NewTicker(askEvery)
	defer ask.Stop()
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
		case <-ask.C:
		}
	}
}

// killed kills an instance after a while, and returns how long results were late then and for how long a partition had
// none. due tells how many there should be at a time.
func (t *tally) killed(ctx context.Context, kill func() error, after time.Duration, due func(time.Time) int) (took, silent time.Duration, err error) {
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
	late := at // when results were late last; a quick recovery may have none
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
