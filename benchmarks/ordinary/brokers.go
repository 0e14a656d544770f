// SPDX-License-Identifier: Apache-2.0

package ordinary

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/benchmarks/internal/rig"
)

// A broker is a running broker.
type broker struct {
	*rig.Broker
	// control is a second broker of the same kind. It gets each flow at the same time, and nobody reads from it. Its CPU
	// time is the producer's share, measured while the machine has the same speed. It is nil if no flow is measured.
	control *rig.Broker
}

// startBroker starts the named broker, and its control if that is needed.
func (g *group) startBroker(ctx context.Context, name string) (b *broker, err error) {
	b = &broker{}
	if b.Broker, err = g.startWarm(ctx, name, g.Dir); err != nil || len(g.selection.flows) == 0 {
		return b, err
	}
	dir, err := os.MkdirTemp(g.Dir, "control")
	if err == nil {
		b.control, err = g.startWarm(ctx, name, dir)
	}
	if err != nil {
		return nil, errors.Join(err, b.Stop())
	}
	return b, nil
}

// stop stops the broker and its control.
func (b *broker) stop() error {
	if b.control == nil {
		return b.Stop()
	}
	return errors.Join(b.Stop(), b.control.Stop())
}

// startWarm starts the named broker with its default settings, and warms it up.
func (g *group) startWarm(ctx context.Context, name, dir string) (*rig.Broker, error) {
	b, err := rig.StartBroker(ctx, name, dir, g.Bin, g.Against)
	if err != nil || name != rig.Kafka {
		return b, err
	}
	if err := warmUp(ctx, b.Addr, time.Duration(min(1, g.Scale)*float64(20*time.Second))); err != nil {
		return nil, errors.Join(err, b.Stop())
	}
	return b, nil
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

// producerShare sends a flow to the control, and returns the CPU time that the control takes for the measured part.
func (b *broker) producerShare(ctx context.Context, id string, p phase, events []event) (_ time.Duration, err error) {
	f, err := newFeed(ctx, b.control.Addr, fmt.Sprintf("%s.%d", id, p.from))
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.close(ctx)) }()
	var before rig.Usage
	if _, err := f.flow(ctx, p, events, func() (err error) {
		before, err = rig.Used(b.control.PID)
		return err
	}); err != nil {
		return 0, err
	}
	after, err := rig.Used(b.control.PID)
	return after.CPU - before.CPU, err
}
