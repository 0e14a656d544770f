// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// produce writes records with keys to a topic of t.size partitions. The client holds up to 10,000 records, so more
// partitions mean shorter batches.
func (t *trial) produce(ctx context.Context) error {
	in := input{records: t.records(1_000_000), keys: 100_000, every: 10, step: time.Millisecond, spread: t.size}
	client, err := t.openTopic(ctx, in, false)
	if err != nil {
		return err
	}
	defer client.Close()
	t.units = in.records
	return t.repeat(func(rep int) error {
		if err := t.prefault(in.bytes()); err != nil {
			return err
		}
		if err := t.timed(ctx, func() error { return produce(ctx, client, in) }); err != nil || rep > 0 {
			return err
		}
		return t.check(ctx, func() digest { return unchanged(in) }, in.topic())
	})
}

// fetch reads a topic a hundred times, each time with a new consumer, and with t.size consumers at once.
func (t *trial) fetch(ctx context.Context) error {
	const reads = 100
	in := input{records: t.records(80_000), keys: 10_000, every: 10, step: time.Millisecond}
	if err := t.startBroker(ctx, false); err != nil {
		return err
	}
	if err := load(ctx, t.broker.listen, in); err != nil {
		return err
	}
	ends, err := t.ends(ctx, in.topic())
	if err != nil {
		return err
	}
	want := unchanged(in)
	t.units = reads * in.records
	readAll := func() error {
		errs := make([]error, t.size)
		var wg sync.WaitGroup
		for i := range errs {
			wg.Go(func() {
				for n := 0; n < reads/t.size && errs[i] == nil; n++ {
					errs[i] = t.compare(ctx, ends, func() digest { return want })
				}
			})
		}
		wg.Wait()
		return errors.Join(errs...)
	}
	return t.repeat(func(int) error { return t.timed(ctx, readAll) })
}

// restart writes a record to each of t.size topics, kills the broker, and measures its start until it serves.
func (t *trial) restart(ctx context.Context) error {
	topics, err := t.manyTopics(ctx)
	if err != nil {
		return err
	}
	t.units = t.size
	var want digest
	return t.repeat(func(rep int) error {
		var records []*kgo.Record
		for _, topic := range topics {
			r := &kgo.Record{Topic: topic, Key: []byte(topic), Value: make([]byte, valueBytes), Timestamp: time.UnixMilli(base + int64(rep))}
			records = append(records, r)
			want.add(r.Key, r.Value, r.Timestamp.UnixMilli())
		}
		if err := t.withClient(func(c *kgo.Client) error { return c.ProduceSync(ctx, records...).FirstErr() }); err != nil {
			return fmt.Errorf("write to the topics: %w", err)
		}
		t.broker.kill()
		begin := time.Now()
		if err := t.broker.restart(ctx); err != nil {
			return err
		}
		if err := t.addSample(begin, usage{}); err != nil {
			return err
		}
		return t.check(ctx, func() digest { return want }, topics...)
	})
}

// manyTopics starts a broker with t.size topics of one partition, and returns their names.
func (t *trial) manyTopics(ctx context.Context) ([]string, error) {
	if err := t.startBroker(ctx, false); err != nil {
		return nil, err
	}
	topics := make([]string, t.size)
	for i := range topics {
		topics[i] = fmt.Sprint("topic-", i)
	}
	return topics, t.withClient(func(c *kgo.Client) error {
		for some := range slices.Chunk(topics, 500) { // one request for all would time out
			if err := createWith(ctx, kadm.NewClient(c), 1, some...); err != nil {
				return err
			}
		}
		return nil
	})
}

// compact measures the compaction of a partition of t.size MB, in which half of the records are the last of their key.
func (t *trial) compact(ctx context.Context) error {
	records := t.size * 1_000_000 / (valueBytes + recordOverhead)
	in := input{records: records, keys: records / 2, every: 100, step: time.Millisecond, full: true, spread: 1}
	t.units = records
	return t.repeat(func(rep int) error {
		if err := t.startWithClosedSegments(ctx, in); err != nil {
			return err
		}
		if err := t.prefault(in.bytes() / 2); err != nil {
			return err
		}
		err := t.timed(ctx, func() error {
			if err := t.configure(ctx, in.topic(), "cleanup.policy", "compact"); err != nil {
				return err
			}
			return await(ctx, "the compaction", t.compacted)
		})
		if err != nil || rep > 0 {
			return err
		}
		return t.check(ctx, func() digest { return latest(in) }, in.topic())
	})
}

// rollRecord returns the record that startWithClosedSegments writes after the input to roll the active segment.
func rollRecord() *kgo.Record {
	return &kgo.Record{Key: []byte("seal"), Value: []byte("seal"), Timestamp: time.UnixMilli(base)}
}

// startWithClosedSegments starts a broker whose log holds the input in closed, synced segments, so that one compaction
// covers all of it.
func (t *trial) startWithClosedSegments(ctx context.Context, in input) error {
	client, err := t.openTopic(ctx, in, true, "--set", "log.cleaner.backoff.ms=50")
	if err != nil {
		return err
	}
	defer client.Close()
	if err := produce(ctx, client, in); err != nil {
		return err
	}
	if err := t.configure(ctx, in.topic(), "segment.ms", "1"); err != nil {
		return err
	}
	if err := client.ProduceSync(ctx, rollRecord()).FirstErr(); err != nil {
		return fmt.Errorf("seal the log: %w", err)
	}
	if err := t.broker.process.stop(); err != nil { // syncs the log
		return err
	}
	return t.broker.restart(ctx)
}

// compacted returns an error until the broker's metrics count one compaction.
func (t *trial) compacted(ctx context.Context) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+t.broker.metrics+"/metrics", nil)
	if err != nil {
		return err
	}
	req.Header.Set("Accept-Encoding", "identity") // compressing would count as the broker's time
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err == nil && !strings.Contains(string(text), "\nmillrace_broker_compactions_total 1\n") {
		return errors.New("the metrics do not count one")
	}
	return err
}

// createTopic starts a broker with the empty topics of an input.
func (t *trial) createTopic(ctx context.Context, in input, metrics bool, flags ...string) error {
	if err := t.startBroker(ctx, metrics, flags...); err != nil {
		return err
	}
	return t.withClient(func(c *kgo.Client) error { return createWith(ctx, kadm.NewClient(c), in.partitions(), in.names()...) })
}

// openTopic calls createTopic and returns a producer for the topic.
func (t *trial) openTopic(ctx context.Context, in input, metrics bool, flags ...string) (*kgo.Client, error) {
	if err := t.createTopic(ctx, in, metrics, flags...); err != nil {
		return nil, err
	}
	return producer(t.broker.listen, in.topic())
}

func (t *trial) configure(ctx context.Context, topic, name, value string) error {
	return t.withClient(func(c *kgo.Client) error {
		altered, err := kadm.NewClient(c).AlterTopicConfigs(ctx, []kadm.AlterConfig{{Op: kadm.SetConfig, Name: name, Value: &value}}, topic)
		if err == nil {
			err = altered[0].Err
		}
		if err != nil {
			return fmt.Errorf("set %s: %w", name, err)
		}
		return nil
	})
}

func (t *trial) withClient(use func(*kgo.Client) error) error {
	client, err := producer(t.broker.listen, "")
	if err != nil {
		return err
	}
	defer client.Close()
	return use(client)
}

// timed adds a sample of the broker's resource use during work. With -profiles, it profiles the first warm repetition
// for as long as the cold one took.
func (t *trial) timed(ctx context.Context, work func() error) (err error) {
	if t.bench.profs != "" && len(t.samples) == 1 {
		length, profiled := t.samples[0].took+time.Second, make(chan error)
		go func() { profiled <- t.broker.profile(ctx, length, filepath.Join(t.bench.profs, t.name+"-broker.cpu")) }()
		defer func() { err = errors.Join(err, <-profiled) }()
	}
	before, err := used(t.broker.process.cmd.Process.Pid)
	if err != nil {
		return err
	}
	begin := time.Now()
	if err := work(); err != nil {
		return err
	}
	return t.addSample(begin, before)
}

// addSample adds a sample of the broker's resource use since begin.
func (t *trial) addSample(begin time.Time, before usage) error {
	after, err := used(t.broker.process.cmd.Process.Pid)
	if len(t.samples) == 0 {
		t.peak = after.peak
	}
	t.samples = append(t.samples, sample{broker: after.cpu - before.cpu, took: time.Since(begin)})
	return err
}
