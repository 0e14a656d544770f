// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
)

// A callPool is the [task.Pool] of a task. It runs the calls of concurrent operators, such as MapValuesAsync, in groups
// called jobs. Its goroutines start on demand and end with the task's abortCtx.
type callPool struct {
	task   *assignedTask
	groups map[*plan.Node]*callGroup
	done   chan *task.Job // has capacity for all jobs
	next   *task.Job      // a finished job that Wait has received and Poll has not returned yet
	wg     sync.WaitGroup
}

// A callGroup is the goroutines of one operator.
type callGroup struct {
	todo             chan *task.Job // has capacity for all jobs of the operator
	jobs, goroutines int
}

// newCallPool returns nil for a task without concurrent operators.
func newCallPool(t *assignedTask) *callPool {
	groups, jobs := map[*plan.Node]*callGroup{}, 0
	for _, n := range t.sub.Concurrent() {
		groups[n] = &callGroup{todo: make(chan *task.Job, task.JobsAhead*n.Calls.Limit)}
		jobs += cap(groups[n].todo)
	}
	if jobs == 0 {
		return nil
	}
	return &callPool{task: t, groups: groups, done: make(chan *task.Job, jobs)}
}

// Start implements task.Pool.
func (p *callPool) Start(j *task.Job) {
	c := p.groups[j.Node()]
	if c.jobs++; c.goroutines < min(c.jobs, j.Node().Calls.Limit) {
		c.goroutines++
		p.wg.Add(1)
		p.task.app.wg.Go(func() { p.work(c.todo) })
	}
	c.todo <- j
}

func (p *callPool) work(todo <-chan *task.Job) {
	defer p.wg.Done()
	t := p.task
	for {
		select {
		case j := <-todo:
			began := time.Now()
			j.Run(t.abortCtx, t.sleep)
			if t.abortCtx.Err() != nil { // a cancelled call has not failed, so no error policy may see it
				return
			}
			j.Took = time.Since(began)
			p.done <- j
			signal(t.worker().wake)
		case <-t.abortCtx.Done():
			return
		}
	}
}

// Poll implements task.Pool.
func (p *callPool) Poll() *task.Job {
	j := p.next
	if p.next = nil; j == nil {
		select {
		case j = <-p.done:
		default:
			return nil
		}
	}
	p.groups[j.Node()].jobs--
	return j
}

// Wait implements task.Pool.
func (p *callPool) Wait() error {
	select {
	case p.next = <-p.done:
		return nil
	case <-p.task.abortCtx.Done():
		return p.task.abortCtx.Err()
	}
}

// join waits until the calls of an aborted task have returned. A nil pool has none.
func (p *callPool) join() {
	if p == nil {
		return
	}
	slow := time.AfterFunc(longWait, func() {
		p.task.app.log.Warn("a task cannot end: a call has not returned although its context has ended", "task", p.task.id)
	})
	defer slow.Stop()
	p.wg.Wait()
}
