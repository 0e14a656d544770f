// SPDX-License-Identifier: Apache-2.0

package ordinary

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/benchmarks/internal/rig"
)

// A broker is a running broker.
type broker struct {
	*rig.Broker
	// feedAlone is the broker's CPU time per record in µs, by a flow's rate, if the flow is produced and nobody reads it.
	feedAlone map[int]float64
	job       string // the job for which feedAlone was measured
}

// startBroker starts the named broker with its default settings, and warms it up.
func (g *group) startBroker(ctx context.Context, name string) (*broker, error) {
	started, err := rig.StartBroker(ctx, name, g.Dir, g.Bin, g.Against)
	if err != nil {
		return nil, err
	}
	if name == rig.Kafka {
		if err := warmUp(ctx, started.Addr, time.Duration(min(1, g.Scale)*float64(20*time.Second))); err != nil {
			return nil, errors.Join(err, started.Stop())
		}
	}
	return &broker{Broker: started}, nil
}

// measureFeeds sets b.feedAlone, unless that was done for this job. Each job gets a new measurement, because Apache
// Kafka becomes cheaper for minutes.
func (g *group) measureFeeds(ctx context.Context, b *broker, name string, j job) (err error) {
	if !j.flows || len(g.selection.flows) == 0 || b.job == j.name {
		return nil
	}
	f, err := newFeed(ctx, b.Addr, "alone."+j.name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.close(ctx)) }()
	b.job, b.feedAlone = j.name, map[int]float64{}
	for _, fl := range g.selection.flows {
		if b.feedAlone[fl.rate], err = b.measureFeed(ctx, f, fl.rate, g.start); err != nil {
			return err
		}
		g.Logf("%s, %s, %s: the producer alone costs %s µs per record", j.name, name, fl.load, rig.Figure(b.feedAlone[fl.rate]))
	}
	return nil
}

// warmUp commits small transactions as fast as it can, so that the JVM compiles the code that all sides use. Otherwise
// the first side would pay for a cold broker.
func warmUp(ctx context.Context, addr string, length time.Duration) (err error) {
	f, err := newFeed(ctx, addr, "warmup")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.close(ctx)) }()
	topic := f.id + "-results"
	session, err := kgo.NewGroupTransactSession(kgo.SeedBrokers(f.broker), kgo.TransactionalID(f.id), kgo.ConsumerGroup(f.id),
		kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ProducerLinger(0))
	if err != nil {
		return fmt.Errorf("open a client: %w", err)
	}
	defer session.Close()
	for end, id := time.Now().Add(length), int32(0); time.Now().Before(end); {
		var records []*kgo.Record
		for ; len(records) < 100; id++ {
			records = append(records, event{time: time.Now().UnixMilli(), id: id}.record(topic))
		}
		if err := errors.Join(f.produce(ctx, records[:50]), session.PollFetches(ctx).Err(), session.Begin()); err != nil {
			return fmt.Errorf("warm up: %w", err)
		}
		produced := session.ProduceSync(ctx, records[50:]...).FirstErr()
		if _, err := session.End(ctx, kgo.TryCommit); err != nil || produced != nil {
			return fmt.Errorf("warm up: %w", errors.Join(produced, err))
		}
	}
	return nil
}

// measureFeed returns the broker's CPU time per record in µs for a flow that nobody reads.
func (b *broker) measureFeed(ctx context.Context, f *feed, rate int, start time.Time) (float64, error) {
	const seconds = 4
	p := phase{from: start.UnixMilli(), settle: 500}
	p.to = p.from + p.settle + seconds*1000
	p.records = int(p.to-p.from) * rate / 1000
	var before rig.Usage
	if _, err := f.flow(ctx, p, generate([]phase{p}, 10_000), func() (err error) {
		before, err = rig.Used(b.PID)
		return err
	}); err != nil {
		return 0, err
	}
	after, err := rig.Used(b.PID)
	return rig.PerRecord(after.CPU-before.CPU, seconds*rate), err
}
