// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
)

// A pool is the [task.Pool] of a slot. Its goroutines start on demand and end with the slot's abortCtx.
type pool struct {
	slot  *slot
	crews map[*plan.Node]*crew
	done  chan *task.Job // has room for all jobs
	next  *task.Job      // taken from done by Wait
	wg    sync.WaitGroup
}

// A crew is the goroutines of one step.
type crew struct {
	todo             chan *task.Job // has room for all jobs of the step
	jobs, goroutines int
}

// newPool returns nil for a task without concurrent steps.
func newPool(s *slot) *pool {
	crews, jobs := map[*plan.Node]*crew{}, 0
	for _, n := range s.sub.Concurrent() {
		crews[n] = &crew{todo: make(chan *task.Job, task.JobsAhead*n.Calls.Limit)}
		jobs += cap(crews[n].todo)
	}
	if jobs == 0 {
		return nil
	}
	return &pool{slot: s, crews: crews, done: make(chan *task.Job, jobs)}
}

// Start implements task.Pool.
func (p *pool) Start(j *task.Job) {
	c := p.crews[j.Node()]
	if c.jobs++; c.goroutines < min(c.jobs, j.Node().Calls.Limit) {
		c.goroutines++
		p.wg.Add(1)
		p.slot.home.app.wg.Go(func() { p.work(c.todo) })
	}
	c.todo <- j
}

func (p *pool) work(todo <-chan *task.Job) {
	defer p.wg.Done()
	s := p.slot
	for {
		select {
		case j := <-todo:
			began := time.Now()
			j.Run(s.abortCtx, s.pause)
			if s.abortCtx.Err() != nil { // a cancelled call has not failed: no policy must see it
				return
			}
			j.Took = time.Since(began)
			p.done <- j
			signal(s.worker().wake)
		case <-s.abortCtx.Done():
			return
		}
	}
}

// Poll implements task.Pool.
func (p *pool) Poll() *task.Job {
	j := p.next
	if p.next = nil; j == nil {
		select {
		case j = <-p.done:
		default:
			return nil
		}
	}
	p.crews[j.Node()].jobs--
	return j
}

// Wait implements task.Pool.
func (p *pool) Wait() error {
	select {
	case p.next = <-p.done:
		return nil
	case <-p.slot.abortCtx.Done():
		return p.slot.abortCtx.Err()
	}
}

// join waits until the calls of a slot that was aborted have returned.
func (p *pool) join() {
	if p == nil {
		return
	}
	slow := time.AfterFunc(longWait, func() {
		p.slot.home.app.log.Warn("a task cannot end: a call has not returned although its context has ended", "task", p.slot.id)
	})
	defer slow.Stop()
	p.wg.Wait()
}
