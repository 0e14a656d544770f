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

// Config is what a coordinator needs to know.
type Config struct {
	Topics *topics.Registry
	Groups *group.Coordinator
	// OpenLog returns __share_group_state, which it makes if it is missing.
	OpenLog        func(ctx context.Context) (_ machine.Log, partitions int32, err error)
	MaxAppendBytes int
	DeadLetters    func() bool     // reports whether dead-letter topics are switched on
	Closing        <-chan struct{} // closed before the broker ends its connections
	Logger         *slog.Logger
}

// A Coordinator serves the share groups of a broker. Its methods may be called from many goroutines. Their errors wrap
// a *kerr.Error, unless they come from a log or a context.
type Coordinator struct {
	cfg      Config
	opening  turn
	machines atomic.Pointer[machine.Machines] // nil before Open
	doors    [16]turn                         // by the hash of a group: held while a member joins, or the group must stay empty
	tally    [outcomes]atomic.Int64
	watchers sync.WaitGroup // of sessions

	mu       sync.Mutex
	crews    map[string]*crew // by group
	sessions int
}

// A turn is a lock that may be held during I/O.
type turn chan struct{}

func newTurn() turn { return make(turn, 1) }

// take reports false if ctx ends first.
func (t turn) take(ctx context.Context) bool {
	select {
	case t <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

func (t turn) end() { <-t }

// New returns a coordinator without share partitions. It has no goroutine and no topic until a group needs them.
func New(cfg Config) *Coordinator {
	c := &Coordinator{cfg: cfg, opening: newTurn(), crews: make(map[string]*crew)}
	for i := range c.doors {
		c.doors[i] = newTurn()
	}
	return c
}

// Open begins to load the share partitions, unless that was done before. If the state topic exists, it must be
// called before all other methods.
func (c *Coordinator) Open(ctx context.Context) error {
	if !c.opening.take(ctx) {
		return ctx.Err()
	}
	defer c.opening.end()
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

// Close stops the coordinator and waits for its goroutines. Closing is closed by then, and no request is under way.
func (c *Coordinator) Close() {
	if ms := c.machines.Load(); ms != nil {
		ms.Close()
	}
	c.watchers.Wait()
}

// A request waits for a core that loads: for loadTries pauses at most.
const (
	loadPause = 10 * time.Millisecond
	loadTries = 300
)

// errUnavailable has a code after which share consumers try again.
var errUnavailable = fmt.Errorf("the state of the share group is not available: %w", kerr.KafkaStorageError)

// ask calls fn in the core of a group, and returns its result once the record of the number after is committed. If an
// append fails, fn is called again in a new core. fn may run after ask has returned.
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

// do is ask for a change without a result.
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
			_, _ = askMachine(context.WithoutCancel(ctx), ms, p, event((*core).dropDeleted).committed) // else the next load does it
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
	cfg := c.cfg.Topics.ShareConfig(group)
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
	logEnd := part.Log.LogEndOffset() // read first: the record of a newer epoch may come in between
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
