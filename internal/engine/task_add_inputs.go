// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"fmt"
	"maps"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
)

// addInputs adds inputs to a running task: partitions of a topic that is new or has grown. The task keeps running
// meanwhile.
func (ts *taskStarter) addInputs(t *assignedTask, ins map[kafkaio.Partition]*inputState) {
	origins, err := ts.locate(t.ctx, t, ins)
	if err != nil {
		if t.ctx.Err() == nil && ts.app.hard.Err() == nil {
			t.do(func(w *worker) { w.fail(fmt.Errorf("task %s: %w", t.id, err)) })
		}
		return
	}
	t.do(func(w *worker) { w.addInputs(t, ins, origins) })
}

// addInputs completes taskStarter.addInputs on the worker's goroutine. A task that is ending ignores the new inputs,
// and gets them when it starts again.
func (w *worker) addInputs(t *assignedTask, ins map[kafkaio.Partition]*inputState, origins map[string]task.Origin) {
	if t.leaving || t.discarded || !t.started {
		return
	}
	for p := range ins {
		start := map[string]task.Origin{}
		if at, ok := origins[p.Topic]; ok {
			start[p.Topic] = at
		}
		if err := t.task.AddInput(p.Topic, start); err != nil {
			w.fail(err)
			return
		}
	}
	all := maps.Clone(t.inputs())
	maps.Copy(all, ins)
	a := w.app
	a.mu.Lock()
	defer a.mu.Unlock()
	t.ins.Store(&all)
	for p := range ins {
		if a.tasks.owners[p] == t {
			a.member.Resume(p)
		}
	}
	t.schedule()
}
