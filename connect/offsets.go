// SPDX-License-Identifier: Apache-2.0

package connect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/app/options"
	"github.com/millrace/millrace/internal/kafka/connectstatus"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// Offsets holds the progress of a connector.
type Offsets struct {
	Source map[Part][]byte     // positions as JSON; when altering offsets, nil deletes the position
	Sink   map[Partition]int64 // offsets of the next records; when altering offsets, -1 deletes the offset
}

// ErrNotStopped means that a connector's offsets cannot be changed because it is not [Stopped].
var ErrNotStopped = errors.New("a connector must be stopped before its offsets are changed")

// Offsets returns a connector's committed offsets.
func (w *Worker) Offsets(ctx context.Context, name string) (o Offsets, err error) {
	d, err := w.find(ctx, name)
	if err != nil {
		return o, err
	}
	if d.plugin.Kind() == KindSink {
		o.Sink, err = w.sinkOffsets(ctx, name)
	} else {
		o.Source, _, err = w.positions(ctx, name)
	}
	return o, err
}

func (w *Worker) sinkOffsets(ctx context.Context, name string) (map[Partition]int64, error) {
	fetched, err := kadm.NewClient(w.client).FetchOffsets(ctx, connectstatus.SinkGroup(name))
	if err = cmp.Or(err, fetched.Error()); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, fmt.Errorf("fetch the offsets of %s: %w", connectstatus.SinkGroup(name), err)
	}
	offsets := map[Partition]int64{}
	fetched.Each(func(o kadm.OffsetResponse) {
		if o.At >= 0 {
			offsets[Partition{o.Topic, o.Partition}] = o.At
		}
	})
	return offsets, nil
}

// ResetOffsets deletes the offsets of a stopped connector, so that it starts over.
func (w *Worker) ResetOffsets(ctx context.Context, name string) error {
	return w.alterOffsets(ctx, name, Offsets{}, true)
}

// AlterOffsets changes some offsets of a stopped connector, including the offsets that a [Resumer] stores in its
// target.
func (w *Worker) AlterOffsets(ctx context.Context, name string, o Offsets) error {
	return w.alterOffsets(ctx, name, o, false)
}

func (w *Worker) alterOffsets(ctx context.Context, name string, o Offsets, reset bool) error {
	d, err := w.find(ctx, name)
	switch {
	case err != nil:
	case d.target != Stopped:
		err = ErrNotStopped
	case d.plugin.Kind() == KindSink:
		err = w.alterSink(ctx, d, o.Sink, reset)
	default:
		err = w.alterSource(ctx, name, o.Source, reset)
	}
	if err == nil {
		w.log.Info("connector changed", "connector", name, "change", "offsets")
	}
	return err
}

// alterSource changes a source's positions. It writes them under the transactional id of task 0, after fencing any
// tasks that are still stopping.
func (w *Worker) alterSource(ctx context.Context, name string, changes map[Part][]byte, reset bool) error {
	p := w.positionWriter(name, 0)
	defer p.producer.Close()
	if err := p.begin(ctx); err != nil {
		return err
	}
	_, divided, err := w.positions(ctx, name)
	if err == nil {
		err = w.fence(ctx, name, 1, divided.ids())
	}
	if err == nil && reset {
		changes, _, err = w.positions(ctx, name)
		for part := range changes {
			changes[part] = nil
		}
	}
	if err != nil {
		return err
	}
	return p.commit(ctx, changes)
}

func (w *Worker) alterSink(ctx context.Context, d *definition, changes map[Partition]int64, reset bool) error {
	c, err := d.build()
	if err != nil {
		return err
	}
	admin, group := kadm.NewClient(w.client), connectstatus.SinkGroup(d.name)
	if err := awaitEmpty(ctx, admin, group); err != nil {
		return err
	}
	if reset {
		if changes, err = w.allPartitions(ctx, c); err != nil {
			return err
		}
	}
	if err := guarded(func() error { return w.moveInTarget(ctx, c, changes) }); err != nil {
		return options.Hide(fmt.Errorf("change the offsets in the sink's target: %w", err), c.secrets)
	}
	// The new offsets refer to the current topics, so forget the fingerprints that would report a recreated topic.
	if err := w.forgetWitnesses(ctx, d.name, slices.Collect(maps.Keys(changes))); err != nil {
		return err
	}
	var set kadm.Offsets
	var forget kadm.TopicsSet
	for p, next := range changes {
		if next < 0 {
			forget.Add(p.Topic, p.Number)
		} else {
			set.AddOffset(p.Topic, p.Number, next, -1)
		}
	}
	if len(set) > 0 {
		if err := admin.CommitAllOffsets(ctx, group, set); err != nil {
			return fmt.Errorf("commit the offsets of %s: %w", group, err)
		}
	}
	deleted, err := admin.DeleteOffsets(ctx, group, forget)
	if err = cmp.Or(err, deleted.Error()); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return fmt.Errorf("delete the offsets of group %s, which needs the Delete permission on it: %w", group, err)
	}
	return nil
}

// awaitEmpty waits until the tasks of a stopped sink have left their group.
func awaitEmpty(ctx context.Context, admin *kadm.Client, group string) error {
	for {
		described, err := admin.DescribeGroups(ctx, group)
		if err != nil || len(described[group].Members) == 0 {
			return err
		}
		if err := backoff.Sleep(ctx, 100*time.Millisecond); err != nil {
			return fmt.Errorf("wait until group %s has no members: %w", group, err)
		}
	}
}

// allPartitions returns the offset changes that reset a sink: -1 for each partition that the sink reads or has an
// offset for.
func (w *Worker) allPartitions(ctx context.Context, c *Connector) (map[Partition]int64, error) {
	all, err := w.sinkOffsets(ctx, c.Name)
	if err != nil {
		return nil, err
	}
	read, err := w.partitionsOf(ctx, c)
	for _, p := range read {
		all[Partition{p.Topic, p.Num}] = 0
	}
	for p := range all {
		all[p] = -1
	}
	return all, err
}

func (w *Worker) moveInTarget(ctx context.Context, c *Connector, offsets map[Partition]int64) error {
	task := &Task{
		Connector: c.Name, Count: c.Tasks, Log: w.log.With(slog.String("connector", c.Name)), TopicID: w.topicID,
		Reject: func(_ Record, cause error) error { return cause },
	}
	writer, err := c.Sink.Open(ctx, task)
	if err != nil {
		return err
	}
	if target, ok := writer.(Resumer); ok {
		err = target.Move(ctx, offsets)
	}
	return errors.Join(err, writer.Close())
}
