// SPDX-License-Identifier: Apache-2.0

package ordinary

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/benchmarks/internal/rig"
)

// sendInterval is the time between two produce requests of a flow. It is the default linger of franz-go.
const sendInterval = 10 * time.Millisecond

// A feed produces the input of one application.
type feed struct {
	client *kgo.Client
	broker string
	id     string
}

// newFeed creates the topics of the application id.
func newFeed(ctx context.Context, broker, id string) (*feed, error) {
	client, err := producer(broker, kgo.ProducerLinger(0))
	if err != nil {
		return nil, err
	}
	adm := kadm.NewClient(client)
	err = errors.Join(
		rig.CreateTopics(ctx, adm, nil, id+"-orders", id+"-results"),
		rig.CreateTopics(ctx, adm, map[string]*string{"cleanup.policy": new("compact")}, id+"-customers"))
	if err != nil {
		client.Close()
		return nil, err
	}
	return &feed{client: client, broker: broker, id: id}, nil
}

// producer opens a client that does not compress, like Kafka's Java producer. It waits for a topic that was just
// created.
func producer(broker string, options ...kgo.Opt) (*kgo.Client, error) {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(broker), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.MaxBufferedRecords(50_000), kgo.MetadataMinAge(100*time.Millisecond), kgo.UnknownTopicRetries(100))...)
	if err != nil {
		return nil, fmt.Errorf("open a client: %w", err)
	}
	return client, nil
}

// close deletes all topics of the application.
func (f *feed) close(ctx context.Context) error {
	defer f.client.Close()
	return rig.DeleteTopicsOf(ctx, f.client, f.id)
}

func (f *feed) produce(ctx context.Context, records []*kgo.Record) error {
	if err := f.client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return fmt.Errorf("produce to %s: %w", records[0].Topic, err)
	}
	return nil
}

// table produces the customers, with the timestamp at.
func (f *feed) table(ctx context.Context, customers int, at int64) error {
	var rows []*kgo.Record
	for c := range int32(customers) {
		rows = append(rows, record(f.id+"-customers", customerKey(c), customerRow(c), at))
	}
	return f.produce(ctx, rows)
}

// tick advances event time to at.
func (f *feed) tick(ctx context.Context, at int64) error {
	return f.produce(ctx, ticks(f.id+"-orders", at))
}

// backlog produces a phase's events in one transaction, so that a running engine gets them all at once. It calls ready
// just before the commit.
func (f *feed) backlog(ctx context.Context, p phase, events []event, ready func() error) error {
	client, err := producer(f.broker, kgo.TransactionalID("feed-"+f.id), kgo.TransactionTimeout(10*time.Minute))
	if err != nil {
		return err
	}
	defer client.Close()
	if err := client.BeginTransaction(); err != nil {
		return fmt.Errorf("begin the backlog: %w", err)
	}
	topic := f.id + "-orders"
	var sent kgo.FirstErrPromise
	for _, e := range events {
		client.Produce(ctx, e.record(topic), sent.Promise())
	}
	for _, r := range ticks(topic, p.to) {
		client.Produce(ctx, r, sent.Promise())
	}
	if err := errors.Join(client.Flush(ctx), sent.Err()); err != nil {
		return fmt.Errorf("produce the backlog: %w", err)
	}
	if err := ready(); err != nil {
		return err
	}
	if err := client.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return fmt.Errorf("commit the backlog: %w", err)
	}
	return nil
}

// flow produces a phase's events so that event time advances like the wall clock, whatever the engine does. It calls
// settled when the measured part begins.
func (f *feed) flow(ctx context.Context, p phase, events []event, settled func() error) (sends []send, err error) {
	client, err := producer(f.broker, kgo.ManualFlushing()) // one request for each interval
	if err != nil {
		return nil, err
	}
	defer client.Close()
	topic, begin := f.id+"-orders", time.Now()
	for before := p.from + sendInterval.Milliseconds(); before <= p.to; before += sendInterval.Milliseconds() {
		var sent kgo.FirstErrPromise
		for ; len(events) > 0 && events[0].time < before; events = events[1:] {
			client.Produce(ctx, events[0].record(topic), sent.Promise())
		}
		due := begin.Add(time.Duration(before-p.from) * time.Millisecond)
		select {
		case <-time.After(time.Until(due)):
		case <-ctx.Done():
		}
		sends = append(sends, send{before, time.Now()})
		if err := client.Flush(ctx); err != nil {
			return nil, fmt.Errorf("produce the flow: %w", err)
		}
		if err := sent.Err(); err != nil {
			return nil, fmt.Errorf("produce the flow: %w", err)
		}
		if before == p.from+p.settle {
			if err := settled(); err != nil {
				return nil, err
			}
		}
	}
	return sends, nil
}
