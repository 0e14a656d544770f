// SPDX-License-Identifier: Apache-2.0

package machine

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/broker/internal/metrics"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// The protocol error codes that a [Machine] returns when it cannot serve a request.
const (
	CodeLoading        int16 = 14 // COORDINATOR_LOAD_IN_PROGRESS
	CodeNotAvailable   int16 = 15 // COORDINATOR_NOT_AVAILABLE
	CodeNotCoordinator int16 = 16 // NOT_COORDINATOR
)

// A Call is an in-flight request to a machine. The caller may stop waiting at any time.
type Call struct {
	machine *Machine
	event   func(Token) Event
	work    *metrics.Work
	answer  chan Answer // buffered for the single answer
}

// An Answer holds the body of a reply, or a nonzero error code if there is no reply.
type Answer struct {
	Body any
	Code int16
}

// Pause sleeps for d, and records the sleep as waiting time in the metrics of ctx's request. It reports false if ctx
// ends first.
func Pause(ctx context.Context, d time.Duration) bool {
	defer metrics.WorkOf(ctx).Waited(time.Now())
	return backoff.Sleep(ctx, d) == nil
}

// Machines holds one machine per partition of a topic. It is safe for concurrent use.
type Machines struct {
	all     []*Machine
	started atomic.Bool
	cancel  context.CancelFunc
	wg      sync.WaitGroup
}

// New returns the machines of n partitions, which do nothing before Start. The function config returns the config of
// each machine.
func New(n int32, config func(partition int32) Config) *Machines {
	ms := &Machines{cancel: func() {}}
	for i := range n {
		ms.all = append(ms.all, newMachine(config(i)))
	}
	return ms
}

// Start begins to load all machines and returns at once. They stop when ctx ends or at Close. Start is called once, and
// not at the same time as Close.
func (ms *Machines) Start(ctx context.Context) {
	ctx, ms.cancel = context.WithCancel(ctx)
	for _, m := range ms.all {
		ms.wg.Go(func() { m.run(ctx) })
	}
	ms.started.Store(true)
}

// Close stops the machines and waits for all their goroutines. In-flight requests fail with [CodeNotAvailable]. Calling
// it twice is safe.
func (ms *Machines) Close() {
	ms.cancel()
	ms.wg.Wait()
}

// Len returns the number of partitions.
func (ms *Machines) Len() int32 { return int32(len(ms.all)) }

// PartitionFor returns the partition that holds the state for id.
func (ms *Machines) PartitionFor(id string) int32 { return PartitionFor(id, ms.Len()) }

// Ask sends a request to the machine of a partition. The last argument builds the request's input for the state machine
// (the [Core]). The machine calls it with the token that identifies the request.
func (ms *Machines) Ask(ctx context.Context, partition int32, event func(Token) Event) *Call {
	m := ms.all[partition]
	q := &Call{machine: m, event: event, work: metrics.WorkOf(ctx), answer: make(chan Answer, 1)} // the loop never waits for a caller
	defer q.work.Waited(q.work.Now())
	if !ms.started.Load() {
		q.answer <- Answer{Code: CodeNotAvailable}
		return q
	}
	select {
	case m.inbox <- q:
	case <-ctx.Done():
		q.answer <- Answer{Code: CodeNotAvailable}
	case <-m.done:
		q.answer <- Answer{Code: CodeNotAvailable}
	}
	return q
}

// Wait waits for the answer. If ctx ends or the machine stops first, the code is [CodeNotAvailable], but the request
// may still have taken effect.
func (q *Call) Wait(ctx context.Context) Answer {
	defer q.work.Waited(q.work.Now())
	select {
	case a := <-q.answer:
		return a
	default:
	}
	select {
	case a := <-q.answer:
		return a
	case <-ctx.Done():
	case <-q.machine.done:
		// The machine may have answered just before it stopped.
		select {
		case a := <-q.answer:
			return a
		default:
		}
	}
	return Answer{Code: CodeNotAvailable}
}

// One sends a request and waits for its reply of type R. If the machine returns an error code, One returns
// failed(code).
func One[R any](ctx context.Context, ms *Machines, partition int32, event func(Token) Event, failed func(code int16) R) R {
	a := ms.Ask(ctx, partition, event).Wait(ctx)
	if a.Code != 0 {
		return failed(a.Code)
	}
	return a.Body.(R)
}
