// SPDX-License-Identifier: Apache-2.0

package steps

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/processor"
)

// A rig is one task, for what the test driver does not reach.
type rig struct {
	*task.Task
	t       *testing.T
	cfg     task.Config
	written []string // values, to any topic
}

func newRig(t *testing.T, top *processor.Topology) *rig {
	r := &rig{t: t}
	p, err := plan.GraphOf(top).Build()
	r.must(err)
	db, err := statestore.Memory().Open("task")
	r.must(err)
	r.cfg = task.Config{Sub: p.Subs[0], Out: r}
	for _, def := range r.cfg.Sub.Stores {
		base, err := db.Base(def.Name)
		r.must(err)
		r.cfg.Stores = append(r.cfg.Stores, def.Open(base, statestore.Options{}))
	}
	return r
}

func (r *rig) must(err error) {
	if err != nil {
		r.t.Helper()
		r.t.Fatal(err)
	}
}

// start starts the task with its stores as they are, and without committed offsets.
func (r *rig) start() {
	var err error
	r.Task, err = task.New(r.cfg)
	r.must(err)
}

func (r *rig) Output(string) plan.Output {
	return func(_, value []byte, _ int64, _ []plan.Header) error {
		r.written = append(r.written, string(value))
		return nil
	}
}

// raws makes records as pipe does, with offsets from 0.
func raws(values string) (batch []plan.Raw) {
	for i, v := range strings.Fields(values) {
		batch = append(batch, plan.Raw{Key: []byte(v[:1]), Value: []byte(v), Offset: int64(i)})
	}
	return batch
}

// process returns the values that were written.
func (r *rig) process(values string) string {
	r.written = nil
	r.must(r.Process("in", raws(values)))
	return strings.Join(r.written, " ")
}
