// SPDX-License-Identifier: Apache-2.0

package txn

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/millrace/millrace/broker/internal/machine"
)

// A Coordinator is the transaction coordinator of all partitions of __transaction_state. It is safe for concurrent use.
// A request method blocks until its response may be sent, and never returns nil.
type Coordinator struct {
	cfg      Config
	machines *machine.Machines

	ready  chan struct{} // closed once crash recovery has finished
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// New returns a Coordinator that does nothing before Start.
func New(cfg Config) *Coordinator {
	c := &Coordinator{cfg: cfg.withDefaults(), ready: make(chan struct{}), cancel: func() {}}
	c.machines = machine.New(c.cfg.Partitions, func(p int32) machine.Config {
		return machine.Config{
			Log: c.cfg.Log, Partition: p, MaxAppendBytes: c.cfg.MaxRecordBytes, Logger: c.cfg.Logger,
			New: func() machine.Core {
				cfg := c.cfg
				if cfg.EpochOf != nil {
					cfg.Epoch = cfg.EpochOf(p)
				}
				return &runner{core: newCore(cfg), c: c}
			},
		}
	})
	return c
}

// Start begins to load all partitions and returns at once. Requests wait until loading is done and the transactions
// interrupted by a crash are ended. The coordinator stops when ctx ends or at Close. Start is called once, and not at
// the same time as Close.
func (c *Coordinator) Start(ctx context.Context) {
	ctx, c.cancel = context.WithCancel(ctx)
	c.machines.Start(ctx)
	if c.cfg.EpochOf != nil {
		close(c.ready)
		return
	}
	c.wg.Go(func() { c.recoverTransactions(ctx) })
}

// Close stops the coordinator and waits for all its goroutines. Calling it twice is safe.
func (c *Coordinator) Close() {
	c.cancel()
	c.machines.Close()
	c.wg.Wait()
}

// PartitionFor is the partition of __transaction_state that holds a transactional id.
func (c *Coordinator) PartitionFor(id string) int32 { return c.machines.PartitionFor(id) }

// ask sends an event to the state machine (core) that holds a transactional id, once the coordinator is ready, and
// waits for the reply.
func (c *Coordinator) ask(ctx context.Context, id string, make func(token) event) machine.Answer {
	select {
	case <-c.ready:
	default:
		select {
		case <-c.ready:
		case <-ctx.Done():
			return machine.Answer{Code: machine.CodeLoading}
		}
	}
	return c.askPartition(ctx, c.PartitionFor(id), make)
}

func (c *Coordinator) askPartition(ctx context.Context, partition int32, make func(token) event) machine.Answer {
	return c.machines.Ask(ctx, partition, func(t token) machine.Event { return make(t) }).Wait(ctx)
}

// loadPause is the polling interval while a partition loads.
const loadPause = 5 * time.Millisecond

// recoverTransactions waits until all partitions are loaded, then aborts the open transactions that belong to no
// transactional id. Their state records were lost in a crash, so nothing else would end them.
func (c *Coordinator) recoverTransactions(ctx context.Context) {
	known := make(map[int]bool)
	var found []Open
	for p := range c.machines.Len() {
		for {
			a := c.askPartition(ctx, p, func(t token) event { return awaitRecoveryEvent{t} })
			if a.Code == 0 {
				break
			}
			if !machine.Pause(ctx, loadPause) {
				return
			}
		}
	}
	found = c.cfg.Logs.Open()
	for p := range c.machines.Len() {
		a := c.askPartition(ctx, p, func(t token) event { return ownsEvent{t, found} })
		owned, ok := a.Body.([]int)
		if !ok {
			return // the coordinator is stopping, or an append failed and was logged
		}
		for _, i := range owned {
			known[i] = true
		}
	}
	for i, o := range found {
		if known[i] {
			continue
		}
		c.cfg.Logger.Warn("aborting an open transaction that belongs to no transactional id", "topic", o.Topic, "partition", o.Index,
			"producer_id", o.ProducerID, "epoch", o.ProducerEpoch, "first_offset", o.First)
		c.markUntilDone(ctx, Marker{ProducerID: o.ProducerID, ProducerEpoch: o.ProducerEpoch, CoordinatorEpoch: c.cfg.Epoch},
			[]Place{{o.Partition, o.First + 1}})
	}
	if ctx.Err() == nil {
		close(c.ready)
	}
}

// markUntilDone writes markers that recovery needs, retrying until it succeeds or ctx ends.
func (c *Coordinator) markUntilDone(ctx context.Context, m Marker, places []Place) {
	for {
		err := c.cfg.Logs.Mark(ctx, m, places)
		if err == nil || ctx.Err() != nil {
			return
		}
		c.cfg.Logger.Error("transaction can't be ended; retrying", "producer_id", m.ProducerID, "err", err)
		if !machine.Pause(ctx, markPause) {
			return
		}
	}
}

// do carries out the I/O that a core has requested, and returns the event that reports the result.
func (c *Coordinator) do(ctx context.Context, j job) event {
	switch {
	case j.of == nil:
		c.markUntilDone(ctx, j.marker, j.places)
		return restoredEvent{j.id}
	case j.flush != nil:
		ends, err := c.cfg.Logs.Flush(ctx, j.flush)
		c.report(ctx, "the records of a transaction can't be flushed: it is not committed", j.id, err)
		return flushedEvent{j.id, j.of, ends, err}
	default:
		err := c.cfg.Logs.Mark(ctx, j.marker, j.places)
		c.report(ctx, "markers of a transaction can't be written; retrying", j.id, err)
		return markedEvent{j.id, j.of, err}
	}
}

func (c *Coordinator) report(ctx context.Context, what, id string, err error) {
	if err != nil && ctx.Err() == nil && !errors.Is(err, context.Canceled) {
		c.cfg.Logger.Error(what, "transactional_id", id, "err", err)
	}
}

// A runner adapts a core to [machine.Core].
type runner struct {
	*core
	c *Coordinator
}

// Replay implements [machine.Core].
func (r *runner) Replay(e machine.Entry) error { return r.core.replay(e.Key, e.Value) }

// Loaded implements [machine.Core].
func (r *runner) Loaded(now time.Time) machine.Effects { return r.machineEffects(r.core.loaded(now)) }

// Step implements [machine.Core].
func (r *runner) Step(now time.Time, ev machine.Event) machine.Effects {
	if ev == nil {
		return r.machineEffects(r.core.step(now, nil))
	}
	return r.machineEffects(r.core.step(now, ev.(event)))
}

// machineEffects converts fx to [machine.Effects].
func (r *runner) machineEffects(fx effects) machine.Effects {
	for _, j := range fx.jobs {
		fx.replies = append(fx.replies, machine.Reply{After: j.after, Body: machine.Task(func(ctx context.Context) machine.Event {
			return r.c.do(ctx, j)
		})})
	}
	return machine.Effects{Records: fx.records, Replies: fx.replies, Notes: fx.notes, Seq: r.seq, Deadline: fx.deadline}
}
