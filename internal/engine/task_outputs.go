// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
)

// taskOutputs are the outputs of a running task. Each record goes through the producer that the task's worker has at
// that moment.
type taskOutputs struct {
	app  *App
	task *assignedTask
}

var _ task.SinkOutputs = taskOutputs{}

// Output implements [task.Outputs].
func (o taskOutputs) Output(topic string) plan.Output {
	return o.OutputOf(task.Destination{Topic: topic, Partition: kafkaio.AnyPartition})
}

// Partitions implements [task.SinkOutputs].
func (o taskOutputs) Partitions(topic string) int32 {
	return o.app.topics.Load().Topics[topic].Partitions
}

// OutputOf implements [task.SinkOutputs].
func (o taskOutputs) OutputOf(to task.Destination) plan.Output {
	d := kafkaio.NewDest(to.Topic, to.Partition)
	o.task.outputs = append(o.task.outputs, d)
	d.KeySuffix = o.app.topics.Load().KeySuffix(to.Topic, to.KeySuffix)
	if to.OnReject != nil {
		d.OnReject = func(r kafkaio.Rejected) error {
			then, err := to.OnReject(task.Rejected{Partition: r.Partition, Record: r.Record, TooNew: r.TooNew(), Err: r.Err})
			if err == nil {
				o.task.worker().afterRejection(o.task, then)
			}
			return err
		}
	}
	// Records that the next task sorts by event time do not make a commit urgent by themselves: see planVisibility.
	visible := o.task.sub.Hop(to.Topic) == nil || !o.app.topics.Load().Internal[to.Topic]
	return o.app.output(func() kafkaio.Producer {
		w := o.task.worker()
		w.visible = w.visible || visible
		return w.out.producer
	}, d)
}

// afterRejection skips a record that a broker has rejected. It runs the given function on the worker, to count the
// record and perhaps write a dead letter. The input record is committed only together with that dead letter.
func (w *worker) afterRejection(t *assignedTask, then func() error) {
	w.committer.rejected.Store(true)
	w.do(func() {
		if t.discarded {
			return
		}
		var err error
		w.amend(func() { err = then() })
		if err != nil {
			w.fail(err)
			return
		}
		t.touch()
		t.noteDrops()
	})
}
