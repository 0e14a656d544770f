// SPDX-License-Identifier: Apache-2.0

package job

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/state"
)

// A Run is the topology on a bundled broker, with all that lasts in one folder.
type Run struct {
	Broker *broker.Broker
	Client *kgo.Client
	Admin  *kadm.Client
	App    *processor.App
}

// OpenBroker opens the broker of a folder; "" keeps all in memory. It forgets nothing
// because of its age: the folder is opened years after it was written.
func OpenBroker(ctx context.Context, dir string, log *slog.Logger) (*Run, error) {
	cfg := broker.Config{OffsetsRetention: 50 * 365 * 24 * time.Hour, OffsetsPartitions: 2, Logger: log}
	if dir != "" {
		cfg.Dir = filepath.Join(dir, "broker")
	}
	b, err := broker.Open(ctx, cfg)
	if err != nil {
		return nil, err
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Bootstrap()...), kgo.Dialer(b.Dial), kgo.MetadataMinAge(20*time.Millisecond))
	if err != nil {
		return nil, errors.Join(err, b.Close())
	}
	return &Run{Broker: b, Client: client, Admin: kadm.NewClient(client)}, nil
}

// Start makes the topics that are missing and runs the topology.
func (r *Run) Start(ctx context.Context, stores state.Backend, log *slog.Logger) error {
	forever := map[string]*string{"retention.ms": kadm.StringPtr("-1")}
	_, err := r.Admin.CreateTopics(ctx, 1, -1, forever, Events.Name(), Clicks.Name(), Buys.Name(), Cities.Name(), Names.Name(), Results.Name())
	if err != nil {
		return err
	}
	r.App, err = processor.Start(ctx, Topology(), processor.Config{
		Brokers: r.Broker.Bootstrap(), Dial: r.Broker.Dial, Stores: stores, CommitInterval: 50 * time.Millisecond, Logger: log,
		InstanceID: "released", // the group knows it again, also without its folder
	})
	return err
}

// Send sends a part of the input and returns when all that follows from it is committed.
func (r *Run) Send(ctx context.Context, part int) error {
	for _, step := range Part(part) {
		if err := r.Client.ProduceSync(ctx, step...).FirstErr(); err != nil {
			return err
		}
		if err := r.settle(ctx, step[len(step)-1]); err != nil {
			return err
		}
	}
	return nil
}

// settle waits until a record is processed, and what it has brought to a topic between
// two steps.
func (r *Run) settle(ctx context.Context, last *kgo.Record) error {
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for {
		done, err := r.settled(ctx, last)
		if done || err != nil {
			return err
		}
		select {
		case <-tick.C:
		case <-r.App.Done():
			return fmt.Errorf("the application has ended: %w", r.App.Err())
		case <-ctx.Done():
			return fmt.Errorf("record %d of %s is not processed: %w; %+v", last.Offset, last.Topic, ctx.Err(), r.App.Progress())
		}
	}
}

func (r *Run) settled(ctx context.Context, last *kgo.Record) (bool, error) {
	progress := r.App.Progress()
	if last.Topic == Names.Name() {
		return len(progress.Globals) == 1 && progress.Globals[0].Position > last.Offset, nil
	}
	between := "released-by-digit-repartition"
	committed := map[string]int64{}
	for _, task := range progress.Tasks {
		for _, in := range task.Inputs {
			committed[in.Topic] = in.Committed
		}
	}
	if committed[last.Topic] <= last.Offset {
		return false, nil
	}
	ends, err := r.Admin.ListEndOffsets(ctx, between)
	if err != nil {
		return false, err
	}
	end, _ := ends.Lookup(between, 0)
	return end.Offset == 0 || committed[between] >= end.Offset, nil
}

// Lines gives what a topic holds as text, sorted: results of different steps come in
// any order.
func (r *Run) Lines(ctx context.Context) ([]string, error) {
	records, err := r.Read(ctx, Results.Name())
	lines := make([]string, 0, len(records))
	for _, rec := range records {
		key, kerr := Results.KeySerde().Decode(rec.Key)
		value, verr := Results.ValueSerde().Decode(rec.Value)
		if err := errors.Join(kerr, verr); err != nil {
			return nil, err
		}
		lines = append(lines, fmt.Sprintf("%s: %s, at %s", key, value, since(rec.Timestamp.UnixMilli())))
	}
	slices.Sort(lines)
	return lines, err
}

// Read reads partition 0 of a topic from its beginning to its end, with a client that
// knows nothing of Millrace.
func (r *Run) Read(ctx context.Context, name string) ([]*kgo.Record, error) {
	ends, err := r.Admin.ListEndOffsets(ctx, name)
	if err == nil {
		err = ends.Error()
	}
	if err != nil {
		return nil, err
	}
	end, _ := ends.Lookup(name, 0)
	client, err := kgo.NewClient(kgo.SeedBrokers(r.Broker.Bootstrap()...), kgo.Dialer(r.Broker.Dial),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{name: {0: kgo.NewOffset().AtStart()}}))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	var all []*kgo.Record
	for len(all) == 0 && end.Offset > 0 || len(all) > 0 && all[len(all)-1].Offset+1 < end.Offset {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return all, fmt.Errorf("read %s to %d: %w, after %d records", name, end.Offset, err, len(all))
		}
		all = append(all, fetches.Records()...)
	}
	return all, nil
}

// Close ends the topology and its broker.
func (r *Run) Close(ctx context.Context) error {
	var err error
	if r.App != nil {
		err = r.App.Close(ctx)
	}
	r.Client.Close()
	return errors.Join(err, r.Broker.Close())
}
