// SPDX-License-Identifier: Apache-2.0

package task

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/plan"
)

// JobsAhead is the most jobs that an operator has in its [Pool], per goroutine.
const JobsAhead = 4

// A Pool supplies the goroutines for a task's concurrent operators (see [concurrentOp]), because a task starts none
// itself. It runs at most Calls.Limit jobs of one operator at a time.
type Pool interface {
	// Start arranges for [Job.Run] to be called. It does not block.
	Start(*Job)
	// Poll returns a job that has run, or nil. It returns no job whose context has ended.
	Poll() *Job
	// Wait blocks until Poll has a job to return. It fails if the task is being stopped.
	Wait() error
}

// A Job is a list of calls of one operator that one goroutine makes in sequence. Calls for the same key are adjacent.
type Job struct {
	Took time.Duration // how long Run took; set by the pool

	op      *concurrentOp
	calls   []*entry
	retries int64
}

// Node returns the job's operator.
func (j *Job) Node() *plan.Node { return j.op.node }

// Run makes the calls, retrying as the operator's error policy allows. pause must wait for the given number of ms. Run
// stops at a failure that ends the task, and when ctx ends.
func (j *Job) Run(ctx context.Context, pause func(ms int64) error) {
	p := j.op.policy
	for _, e := range j.calls {
		for try := 1; ; try++ {
			if ctx.Err() != nil {
				return
			}
			var panicked bool
			panicked, e.err = j.try(ctx, e.call)
			if e.err == nil || panicked || try > p.Retries {
				break
			}
			if p.BackoffMs > 0 && pause != nil && pause(backoffMs(p, try)) != nil {
				return
			}
			j.retries++
		}
		if e.err != nil && p.Action == plan.Fail {
			return
		}
	}
}

func (j *Job) try(ctx context.Context, c plan.Call) (panicked bool, err error) {
	defer func() {
		if v := recover(); v != nil {
			panicked, err = true, j.op.queues.policy.panics.describe(v)
		}
	}()
	timeout := j.Node().Calls.Timeout
	if timeout == 0 {
		return false, c.Run(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err = c.Run(ctx); err != nil && ctx.Err() != nil {
		err = fmt.Errorf("the call timed out after %s: %w", timeout, err)
	}
	return false, err
}

// inline is the pool of a task that was given none. It runs a job on the task's goroutine.
type inline struct {
	pause func(ms int64) error
	done  *Job
}

func (p *inline) Start(j *Job) {
	j.Run(context.Background(), p.pause)
	p.done = j
}

func (p *inline) Poll() (j *Job) {
	j, p.done = p.done, nil
	return j
}

func (p *inline) Wait() error { return nil }
