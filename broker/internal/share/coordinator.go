// SPDX-License-Identifier: Apache-2.0

package share

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/group"
	"github.com/millrace/millrace/broker/internal/machine"
	"github.com/millrace/millrace/broker/internal/topics"
)

// Config configures a coordinator.
type Config struct {
	Topics *topics.Registry
	Groups *group.Coordinator
	// OpenLog returns __share_group_state, creating it if it is missing.
	OpenLog        func(ctx context.Context) (_ machine.Log, partitions int32, err error)
	MaxAppendBytes int
	DeadLetters    func() bool     // reports whether dead-letter topics are switched on
	Closing        <-chan struct{} // closed before the broker ends its connections
	Logger         *slog.Logger
}

// A Coordinator serves the share groups of a broker. Its methods may be called from many goroutines. Their errors wrap
// a *kerr.Error, unless they come from a log or a context.
type Coordinator struct {
	cfg       Config
	opening   ctxLock
	machines  atomic.Pointer[machine.Machines] // nil before Open
	joinLocks [16]ctxLock                      // striped by group; held while a member joins or while the group must stay empty
	tally     [outcomes]atomic.Int64
	watchers  sync.WaitGroup // one goroutine per session

	mu       sync.Mutex
	byGroup  map[string]*groupSessions // by group
	sessions int
}

// A ctxLock is a mutex whose acquisition can be canceled, so it may be held during I/O.
type ctxLock chan struct{}

func newCtxLock() ctxLock { return make(ctxLock, 1) }

// lock reports false if ctx ends first.
func (t ctxLock) lock(ctx context.Context) bool {
	select {
	case t <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

func (t ctxLock) unlock() { <-t }

// New returns a coordinator that has no goroutine and no topic until a group needs them.
func New(cfg Config) *Coordinator {
	c := &Coordinator{cfg: cfg, opening: newCtxLock(), byGroup: make(map[string]*groupSessions)}
	for i := range c.joinLocks {
		c.joinLocks[i] = newCtxLock()
	}
	return c
}

// Open starts loading the share partitions, each of which is the delivery state of one group in one topic partition.
// Repeated calls do nothing. If the state topic exists, Open must be called before any other method.
func (c *Coordinator) Open(ctx context.Context) error {
	if !c.opening.lock(ctx) {
		return ctx.Err()
	}
	defer c.opening.unlock()
	if c.machines.Load() != nil {
		return nil
	}
	log, n, err := c.cfg.OpenLog(ctx)
	if err != nil {
		return fmt.Errorf("open the state of share groups: %w", err)
	}
	ms := machine.New(n, func(p int32) machine.Config {
		return machine.Config{
			Log: log, Partition: p, MaxAppendBytes: c.cfg.MaxAppendBytes, Logger: c.cfg.Logger,
			New: func() machine.Core { return newCore(c) },
		}
	})
	ms.Start(context.WithoutCancel(ctx))
	c.machines.Store(ms)
	return nil
}

// Close stops the coordinator and waits for its goroutines. Config.Closing must already be closed, and no request may
// be in flight.
func (c *Coordinator) Close() {
	if ms := c.machines.Load(); ms != nil {
		ms.Close()
	}
	c.watchers.Wait()
}

// While the state machine (core) of a group is loading, a request retries up to loadTries times, with a pause of
// loadPause.
const (
	loadPause = 10 * time.Millisecond
	loadTries = 300
)

// errUnavailable carries an error code that share consumers retry.
var errUnavailable = fmt.Errorf("the state of the share group is not available: %w", kerr.KafkaStorageError)

// ask runs fn on the state machine (core) that holds a group. fn returns a result and the sequence number of a record.
// ask returns the result once that record is committed to the log. If an append fails, the core is reloaded and fn is
// called again. fn may still run after ask has returned.
func ask[R any](ctx context.Context, c *Coordinator, group string, fn func(*core) (_ R, after uint64)) (R, error) {
	ms := c.machines.Load()
	if ms == nil {
		r, _ := fn(newCore(c))
		return r, nil
	}
	return askMachine(ctx, ms, ms.PartitionFor(group), fn)
}

func askMachine[R any](ctx context.Context, ms *machine.Machines, p int32, fn func(*core) (R, uint64)) (none R, _ error) {
	for range loadTries {
		a := ms.Ask(ctx, p, func(t machine.Token) machine.Event {
			return event(func(c *core) {
				r, after := fn(c)
				c.fx.Replies = append(c.fx.Replies, machine.Reply{Token: t, Body: r, After: after})
			})
		}).Wait(ctx)
		if a.Code == 0 {
			return a.Body.(R), nil
		}
		if a.Code != machine.CodeLoading || !machine.Pause(ctx, loadPause) {
			break
		}
	}
	return none, errUnavailable
}

// do is like ask, for a change without a result.
func (c *Coordinator) do(ctx context.Context, group string, fn event) error {
	_, err := ask(ctx, c, group, fn.committed)
	return err
}

func (e event) committed(c *core) (struct{}, uint64) {
	e(c)
	return struct{}{}, c.seq
}

// TopicDeleted drops the share partitions of deleted topics.
func (c *Coordinator) TopicDeleted(ctx context.Context) {
	if ms := c.machines.Load(); ms != nil {
		for p := range ms.Len() {
			_, _ = askMachine(context.WithoutCancel(ctx), ms, p, event((*core).dropDeleted).committed) // on failure, the next load drops them
		}
	}
}

// find returns a partition, or the error for a client that asks for it.
func (c *Coordinator) find(p Partition) (*topics.Partition, error) {
	t := c.cfg.Topics.WithID(p.Topic)
	if t == nil {
		return nil, kerr.UnknownTopicID
	}
	if part := t.Partition(p.Index); part != nil {
		return part, nil
	}
	return nil, kerr.UnknownTopicOrPartition
}

func (c *Coordinator) config(group string) *conf.Share {
	cfg := c.cfg.Topics.Configs.ShareConfig(group)
	if !c.cfg.DeadLetters() {
		cfg.DeadLetterTopic = ""
	}
	return cfg
}

func (c *Coordinator) leaderEpoch(p Partition) (int32, bool) {
	part, err := c.find(p)
	if err != nil {
		return 0, false
	}
	return part.Epoch, true
}

func (c *Coordinator) epochEnd(p Partition, epoch int32) int64 {
	part, err := c.find(p)
	if err != nil {
		return 0
	}
	logEnd := part.Log.LogEndOffset() // read first: a record of a newer epoch may be appended in between
	if _, end := part.Log.EndOffsetForEpoch(epoch); end >= 0 {
		return end
	}
	return logEnd
}

func (c *Coordinator) changed(group string, t tally, offers bool) {
	for i, n := range t {
		if n > 0 {
			c.tally[i].Add(n)
		}
	}
	if offers {
		c.wake(group)
	}
}
