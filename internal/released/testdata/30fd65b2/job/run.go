// SPDX-License-Identifier: Apache-2.0

package job

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/state"
	earlier "github.com/millrace/millrace/test/upgrade/testdata/94ee7f8/job"
)

// A Run is the topology on a bundled broker.
type Run struct {
	*earlier.Run
	ServiceDown bool
	// Dial connects the application to the broker. Default: the broker's own.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

// Start creates the topics that are missing and runs the topology.
func (r *Run) Start(ctx context.Context, stores state.Backend, log *slog.Logger) error {
	forever := map[string]*string{"retention.ms": kadm.StringPtr("-1")}
	if _, err := r.Admin.CreateTopics(ctx, 1, -1, forever, Events.Name(), Clicks.Name(), Buys.Name(), Results.Name()); err != nil {
		return err
	}
	_, err := r.Admin.CreateTopics(ctx, 1, -1, map[string]*string{"cleanup.policy": kadm.StringPtr("compact")}, Tables...)
	if err != nil {
		return err
	}
	if r.Dial == nil {
		r.Dial = r.Broker.Dial
	}
	r.App, err = processor.Start(ctx, Topology(r.ServiceDown), processor.Config{
		Brokers: r.Broker.Bootstrap(), Dial: r.Dial, Stores: stores, Logger: log, Guarantee: processor.ExactlyOnce,
		Workers:    1,          // all tasks share a transaction
		InstanceID: "released", // the group knows it again, also without its directory
	})
	return err
}

// Send waits until earlier input is processed, and then sends a part as [Run.SendBatches] does.
func (r *Run) Send(ctx context.Context, part int) error {
	if err := r.Await(ctx, "earlier input is processed", r.settled); err != nil {
		return err
	}
	return r.SendBatches(ctx, Part(part))
}

// SendBatches sends each batch when all that follows from the one before it is committed.
func (r *Run) SendBatches(ctx context.Context, batches [][]*kgo.Record) error {
	for _, batch := range batches {
		if err := r.Client.ProduceSync(ctx, batch...).FirstErr(); err != nil {
			return err
		}
		if err := r.Await(ctx, batch[0].Topic+" is processed", r.settled); err != nil {
			return err
		}
	}
	return nil
}

// Await polls a condition while the application runs.
func (r *Run) Await(ctx context.Context, what string, holds func(context.Context) (bool, error)) error {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		done, err := holds(ctx)
		if done {
			return nil
		}
		if err != nil && !kerr.IsRetriable(err) && ctx.Err() == nil {
			return fmt.Errorf("wait until %s: %w", what, err)
		}
		select {
		case <-tick.C:
		case <-r.App.Done():
			return fmt.Errorf("the application has ended: %w", r.App.Err())
		case <-ctx.Done():
			return fmt.Errorf("wait until %s: %w; %+v", what, ctx.Err(), r.App.Progress())
		}
	}
}

func (r *Run) settled(ctx context.Context) (bool, error) {
	progress := r.App.Progress()
	if progress.State != processor.Running {
		return false, nil
	}
	unread, open, err := r.Pending(ctx)
	if err != nil || len(unread)+len(open) > 0 {
		return false, err
	}
	ends, err := r.Admin.ListEndOffsets(ctx, Names.Name())
	end, _ := ends.Lookup(Names.Name(), 0)
	return err == nil && (end.Offset == 0 || len(progress.Globals) == 1 && progress.Globals[0].Position >= end.Offset), err
}

// Pending names the tasks' inputs that have records behind the committed offsets, and the
// topics that have an open transaction.
func (r *Run) Pending(ctx context.Context) (unread, open []string, err error) {
	// Offsets are read first: the output of the records before them is in the logs by then.
	committed, err := r.Admin.FetchOffsets(ctx, App)
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, nil, err
	}
	stable, err := r.Admin.ListCommittedOffsets(ctx)
	if err != nil {
		return nil, nil, err
	}
	ends, err := r.Admin.ListEndOffsets(ctx)
	if err := errors.Join(err, stable.Error(), ends.Error()); err != nil {
		return nil, nil, err
	}
	ends.Each(func(end kadm.ListedOffset) {
		if s, _ := stable.Lookup(end.Topic, end.Partition); s.Offset < end.Offset {
			open = append(open, end.Topic)
		}
		switch {
		case strings.HasSuffix(end.Topic, "-repartition"):
			end.Offset-- // a transaction's marker
		case strings.HasPrefix(end.Topic, App+"-"), end.Topic == Results.Name(), end.Topic == Names.Name():
			return
		}
		if c, _ := committed.Lookup(end.Topic, end.Partition); max(c.At, 0) < end.Offset {
			unread = append(unread, end.Topic)
		}
	})
	return unread, open, nil
}

// Lines closes the application once no record waits for a retry, and gives the committed
// results as text, sorted: those of different operators come in any order.
func (r *Run) Lines(ctx context.Context) ([]string, error) {
	err := r.Await(ctx, "all retries are done", func(context.Context) (bool, error) {
		var waiting int64
		for _, task := range r.App.Progress().Tasks {
			for _, retries := range task.Retries {
				waiting += retries.Waiting
			}
		}
		return waiting == 0, nil
	})
	if err := errors.Join(err, r.App.Close(ctx)); err != nil {
		return nil, err
	}
	ends, err := r.Admin.ListEndOffsets(ctx, Results.Name())
	if err != nil {
		return nil, err
	}
	end, _ := ends.Lookup(Results.Name(), 0)
	client, err := kgo.NewClient(kgo.SeedBrokers(r.Broker.Bootstrap()...), kgo.Dialer(r.Broker.Dial), kgo.ConsumeTopics(Results.Name()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	if err != nil {
		return nil, err
	}
	defer client.Close()
	var lines []string
	for next := int64(0); next < end.Offset; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return nil, fmt.Errorf("read the results from %d to %d: %w", next, end.Offset, err)
		}
		for _, rec := range fetches.Records() {
			if next = rec.Offset + 1; !rec.Attrs.IsControl() {
				lines = append(lines, fmt.Sprintf("%s: %s, at %s", rec.Key, rec.Value, since(rec.Timestamp.UnixMilli())))
			}
		}
	}
	slices.Sort(lines)
	return lines, nil
}
