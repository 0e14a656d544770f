// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/engine/topics"
	"github.com/millrace/millrace/internal/plan"
)

// laneOutputs are the ways out of a task that runs on a worker: through the lane that
// its worker has when a record is sent.
type laneOutputs struct {
	app  *App
	slot *slot
}

var _ task.SinkOutputs = laneOutputs{}

// Output implements [Outputs].
func (o laneOutputs) Output(topic string) plan.Output {
	return o.OutputOf(task.Way{Topic: topic, Partition: kafkaio.AnyPartition})
}

// Partitions implements [SinkOutputs].
func (o laneOutputs) Partitions(topic string) int32 {
	return o.app.topics.Load().Topics[topic].Partitions
}

// OutputOf implements [SinkOutputs].
func (o laneOutputs) OutputOf(to task.Way) plan.Output {
	d := kafkaio.NewDest(to.Topic, to.Partition)
	o.slot.outputs = append(o.slot.outputs, d)
	d.KeySuffix = o.app.topics.Load().KeySuffix(to.Topic, to.KeySuffix)
	if to.Refused != nil {
		d.Refused = func(r kafkaio.Refused) error {
			then, err := to.Refused(task.Refused{Partition: r.Partition, Record: r.Record, TooNew: r.TooNew(), Err: r.Err})
			if err == nil {
				o.slot.worker().afterRefusal(o.slot, then)
			}
			return err
		}
	}
	return o.app.output(func() kafkaio.Producer { return o.slot.worker().lane }, d)
}

// output is the way to a destination by the lane that is in use, for records that the topic
// takes.
func (a *App) output(lane func() kafkaio.Producer, d *kafkaio.Dest) plan.Output {
	limit := a.maxRecord(d.Topic)
	return d.InBursts(limit, func(key, value []byte, timestamp int64, headers []plan.Header) error {
		if n := len(key) + len(value); n > limit/2 || len(headers) > 0 { // else it fits
			if n := kafkaio.RecordBytes(key, value, headers); n > limit {
				return fmt.Errorf("%w: up to %d bytes, and topic %q takes %d", plan.ErrTooLarge, n, d.Topic, limit)
			}
		}
		return lane().Append(d, key, value, timestamp, headers)
	})
}

// afterRefusal has the worker go on without a record that a broker has refused: counted, and
// perhaps with a dead letter, which the commit of the record that it comes from waits for.
func (w *worker) afterRefusal(s *slot, then func() error) {
	w.refusals.Store(true)
	w.do(func() {
		if s.discarded {
			return
		}
		var err error
		w.amend(func() { err = then() })
		if err != nil {
			w.failed(err)
			return
		}
		s.touch()
		s.noteDrops()
	})
}

// afterLetters has acked answered once more, if records of a commit were refused: when what was
// written in their place is acknowledged as well.
func (w *worker) afterLetters(c *commit) bool {
	if !w.refusals.Swap(false) {
		return false
	}
	w.do(func() { w.amend(func() { c.lane.Barrier(func(err error) { c.acked <- err }) }) })
	return true
}

// maxRecord is how large a record may be in a topic.
func (a *App) maxRecord(topic string) int {
	if n, ok := a.topics.Load().Limits.Bytes[topic]; ok {
		return n
	}
	if n := a.cfg.Link.MaxRecordBytes; n > 0 {
		return int(n)
	}
	return kafkaio.DefaultMaxRecordBytes
}

// retentions returns the Retention of a task's Config. Only a call that may wait asks the cluster.
func (a *App) retentions(ctx context.Context) task.RetentionOf {
	if a.cfg.WriteExpiredResults {
		return nil
	}
	return func(topic string, wait bool) (task.Retention, bool, error) {
		if r, ok := a.topics.Load().Limits.Ages[topic]; ok || !wait {
			return r, ok, nil
		}
		r, err := topics.RetentionOf(ctx, a.cluster, topic, a.log)
		return r, err == nil, err
	}
}
