// SPDX-License-Identifier: Apache-2.0

package connect

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// Drain waits until all sources have read all their input. It then waits until all sinks have flushed the records that
// are in their topics at that moment. If a task fails, Drain returns the task's error at once. The worker still retries
// the task.
func (w *Worker) Drain(ctx context.Context) error {
	if err := w.awaitSources(ctx, nil); err != nil {
		return err
	}
	return w.flushSinks(ctx)
}

// awaitSources waits until all sources are exhausted, except for the named ones.
func (w *Worker) awaitSources(ctx context.Context, except []string) error {
	reads := func(t TaskStatus) bool { return !t.Finished || t.State != Running }
	return w.await(ctx, func(all []Status) (bool, error) {
		return !slices.ContainsFunc(all, func(s Status) bool {
			return s.Kind == KindSource && s.State == Running && !slices.Contains(except, s.Name) && slices.ContainsFunc(s.Tasks, reads)
		}), nil
	})
}

// flushSinks waits until all sinks have flushed the records that are in their topics now.
func (w *Worker) flushSinks(ctx context.Context) error {
	w.draining.Add(1)
	defer w.draining.Add(-1)
	for _, d := range w.catalog.all() {
		if d.plugin.Kind() == KindSink && d.target == Running {
			if err := w.drainSink(ctx, d); err != nil {
				return err
			}
		}
	}
	return nil
}

// await polls the statuses of all connectors until the function reached returns true or a task fails.
func (w *Worker) await(ctx context.Context, reached func([]Status) (bool, error)) error {
	for {
		all, err := w.Statuses(ctx)
		if err != nil {
			return errors.Join(w.Err(), err)
		}
		for _, s := range all {
			if i := slices.IndexFunc(s.Tasks, func(t TaskStatus) bool { return t.State == Failed }); i >= 0 {
				return fmt.Errorf("connector %s: %s", s.Name, s.Tasks[i].Trace)
			}
		}
		if ok, err := reached(all); ok || err != nil {
			return err
		}
		if err := backoff.Sleep(ctx, 50*time.Millisecond); err != nil {
			return err
		}
	}
}

func (w *Worker) drainSink(ctx context.Context, d *definition) error {
	c, err := d.build()
	if err != nil {
		return err
	}
	parts, err := w.partitionsOf(ctx, c)
	if err != nil {
		return err
	}
	for _, name := range c.Topics {
		if !slices.Contains(parts, kafkaio.Partition{Topic: name}) {
			return fmt.Errorf("connector %s: topic %s does not exist", c.Name, name)
		}
	}
	// Wait for the markers of a source's last transaction, which the broker writes after responding to the commit.
	ends, err := w.settled(ctx, parts)
	if err != nil {
		return err
	}
	ranges, err := w.cluster.Ranges(ctx, parts)
	if err != nil {
		return err
	}
	return w.await(ctx, func(all []Status) (bool, error) {
		if slices.ContainsFunc(all, func(s Status) bool {
			return s.Name == c.Name && slices.ContainsFunc(s.Tasks, func(t TaskStatus) bool { return t.State != Running || !t.Resumed && len(parts) > 0 })
		}) {
			return false, nil
		}
		committed, err := w.sinkOffsets(ctx, c.Name)
		return !slices.ContainsFunc(parts, func(p kafkaio.Partition) bool {
			next, begun := committed[Partition{p.Topic, p.Num}]
			return max(next, ranges[p].Start) < ends[p].Offset && (begun || c.sink.Reset == "earliest")
		}), err
	})
}

// awaitMarkers waits until the open transactions of topics have ended. The broker writes a transaction's markers after
// it responds to the commit.
func (w *Worker) awaitMarkers(ctx context.Context, names []string) error {
	topics, err := w.cluster.Topics(ctx, names...)
	if err != nil {
		return err
	}
	var parts []kafkaio.Partition
	for name, t := range topics {
		for n := range t.Partitions {
			parts = append(parts, kafkaio.Partition{Topic: name, Num: n})
		}
	}
	_, err = w.settled(ctx, parts)
	return err
}

// settled returns the end offsets that the partitions have when it is called, after waiting for their open transactions
// to end. It retries if a topic is unknown, because a broker may not know a new topic yet.
func (w *Worker) settled(ctx context.Context, parts []kafkaio.Partition) (map[kafkaio.Partition]kafkaio.Position, error) {
	for try := 1; ; try++ {
		ends, err := w.cluster.Settled(ctx, parts, nil)
		if !kafkaio.UnknownTopic(err) || try == 100 || backoff.Sleep(ctx, 50*time.Millisecond) != nil {
			return ends, err
		}
	}
}

// partitionsOf returns the partitions that a sink reads.
func (w *Worker) partitionsOf(ctx context.Context, c *Connector) (parts []kafkaio.Partition, _ error) {
	topics, err := w.cluster.AllTopics(ctx)
	for name, t := range topics {
		if c.sink.reads(name) && (c.sink.Regex == "" || !t.Private && !slices.Contains(w.ownTopics(), name)) {
			for n := range t.Partitions {
				parts = append(parts, kafkaio.Partition{Topic: name, Num: n})
			}
		}
	}
	return parts, err
}
