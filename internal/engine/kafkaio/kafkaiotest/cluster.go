// SPDX-License-Identifier: Apache-2.0

// Package kafkaiotest is an in-memory implementation of [kafkaio.Cluster] for tests. It needs no broker, network or
// files, and a test chooses its faults. It works in a testing/synctest bubble.
package kafkaiotest

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
)

// A Cluster holds topics and groups. Connect opens connections to it. Its methods may be called concurrently.
type Cluster struct {
	fetchDelay atomic.Int64 // see DelayFetches

	id string

	mu          sync.Mutex
	cond        *sync.Cond // signalled at every change
	topics      map[string]*topic
	offsets     map[string]map[kafkaio.Partition]kafkaio.Position // by group
	groups      map[string]*group
	producers   map[string]*txnProducer // by transactional id
	unreachable bool
	held        bool // acknowledgements are held back
	conns       []*conn
	fault       func(step string, p kafkaio.Partition) error
	wg          goroutines
}

type topic struct {
	info    kafkaio.Topic
	configs map[string]string
	logs    []*log
}

type log struct {
	start int64
	recs  []plan.Raw // sorted by offset; there may be gaps
	end   int64
	epoch int32
	cuts  map[int32]int64 // end offset of each past leader epoch
	open  map[int64]bool  // offsets of records in open transactions
}

// goroutines is like sync.WaitGroup, but allows a call of Go during Wait. That is needed because connections close one
// at a time, and the remaining ones keep starting goroutines.
type goroutines struct {
	mu    sync.Mutex
	ended *sync.Cond
	n     int
}

// Go calls fn in a goroutine.
func (g *goroutines) Go(fn func()) {
	g.mu.Lock()
	g.n++
	g.mu.Unlock()
	go func() {
		defer func() {
			g.mu.Lock()
			defer g.mu.Unlock()
			g.n--
			g.ended.Broadcast()
		}()
		fn()
	}()
}

// Wait returns when no goroutine is left.
func (g *goroutines) Wait() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for g.n > 0 {
		g.ended.Wait()
	}
}

// New returns a cluster without topics.
func New(id string) *Cluster {
	c := &Cluster{
		id: id, topics: map[string]*topic{}, groups: map[string]*group{},
		offsets: map[string]map[kafkaio.Partition]kafkaio.Position{}, producers: map[string]*txnProducer{},
	}
	c.cond = sync.NewCond(&c.mu)
	c.wg.ended = sync.NewCond(&c.wg.mu)
	return c
}

// Create creates a topic with a new id, replacing any topic of that name.
func (c *Cluster) Create(name string, partitions int32, configs map[string]string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.create(name, partitions, configs)
}

func (c *Cluster) create(name string, partitions int32, configs map[string]string) {
	t := &topic{info: kafkaio.Topic{Partitions: partitions}, configs: configs}
	copy(t.info.ID[:], fmt.Sprintf("%d-%s", len(c.topics)+len(c.conns), name))
	for range partitions {
		t.logs = append(t.logs, &log{cuts: map[int32]int64{}, open: map[int64]bool{}})
	}
	c.topics[name] = t
	c.cond.Broadcast()
}

// Delete deletes a topic and all committed offsets for it.
func (c *Cluster) Delete(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.topics, name)
	for _, offsets := range c.offsets {
		for p := range offsets {
			if p.Topic == name {
				delete(offsets, p)
			}
		}
	}
	c.cond.Broadcast()
}

// Grow adds partitions to a topic until it has the given number.
func (c *Cluster) Grow(name string, partitions int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.topics[name]
	for int32(len(t.logs)) < partitions {
		t.logs = append(t.logs, &log{cuts: map[int32]int64{}, open: map[int64]bool{}})
	}
	t.info.Partitions = partitions
	c.cond.Broadcast()
}

// Append adds a record to a partition. With AnyPartition, the key chooses the partition.
func (c *Cluster) Append(topic string, partition int32, r plan.Raw) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.append(topic, partition, r)
}

func (c *Cluster) append(name string, partition int32, r plan.Raw) (kafkaio.Partition, int64) {
	t := c.topics[name]
	if partition == kafkaio.AnyPartition {
		partition = kafkaio.PartitionFor(r.Key, t.info.Partitions)
	}
	l := t.logs[partition]
	r.Offset, r.Epoch = l.end, l.epoch
	l.end++
	l.recs = append(l.recs, r)
	c.cond.Broadcast()
	return kafkaio.Partition{Topic: name, Num: partition}, r.Offset
}

// Skip leaves a gap of n offsets at the end of a log, as markers and compaction do.
func (c *Cluster) Skip(p kafkaio.Partition, n int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.log(p).end += n
}

// Records returns the committed records of a partition.
func (c *Cluster) Records(p kafkaio.Partition) []plan.Raw {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := c.log(p)
	recs, _ := slices.BinarySearchFunc(l.recs, l.stable(), func(r plan.Raw, end int64) int { return cmp.Compare(r.Offset, end) })
	return slices.Clone(l.recs[:recs])
}

// Start returns the log start offset of a partition.
func (c *Cluster) Start(p kafkaio.Partition) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.log(p).start
}

// DeleteBefore deletes the records before an offset, as retention does.
func (c *Cluster) DeleteBefore(p kafkaio.Partition, offset int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.log(p).deleteBefore(offset)
}

func (l *log) deleteBefore(offset int64) {
	l.start = max(l.start, offset)
	for len(l.recs) > 0 && l.recs[0].Offset < l.start {
		l.recs = l.recs[1:]
	}
}

// Truncate truncates a log at an offset and begins a new leader epoch, as an unclean leader election does.
func (c *Cluster) Truncate(p kafkaio.Partition, end int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := c.log(p)
	for len(l.recs) > 0 && l.recs[len(l.recs)-1].Offset >= end {
		l.recs = l.recs[:len(l.recs)-1]
	}
	l.end = min(l.end, end)
	l.cuts[l.epoch] = l.end
	l.epoch++
}

// Committed returns a group's committed offset, or -1 if there is none.
func (c *Cluster) Committed(groupID string, p kafkaio.Partition) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if pos, ok := c.offsets[groupID][p]; ok {
		return pos.Offset
	}
	return -1
}

// Commit sets a group's committed offsets, as an administrator would.
func (c *Cluster) Commit(groupID string, offsets map[kafkaio.Partition]int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.offsets[groupID] == nil {
		c.offsets[groupID] = map[kafkaio.Partition]kafkaio.Position{}
	}
	for p, offset := range offsets {
		c.offsets[groupID][p] = kafkaio.Position{Offset: offset, Epoch: -1}
	}
}

// Forget deletes a group's committed offsets for the given partitions, or for all if none is given. A broker does that
// when a group has been empty for long.
func (c *Cluster) Forget(groupID string, parts ...kafkaio.Partition) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(parts) == 0 {
		delete(c.offsets, groupID)
	}
	for _, p := range parts {
		delete(c.offsets[groupID], p)
	}
}

// Topic describes a topic.
func (c *Cluster) Topic(name string) (kafkaio.Topic, map[string]string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if t := c.topics[name]; t != nil {
		return t.info, t.configs
	}
	return kafkaio.Topic{}, nil
}

// Fault installs fn, which is called before each operation of a connection. If fn returns an error, the operation
// fails. fn is called without a lock and may call Kill. A nil fn removes the fault.
//
// step names the operation. The steps include "append", "ack", "commit", "committed", "ranges", "ends", "read" and
// "delete". Transactions add "begin", "fence" and "end". The step "end" comes after the transaction is committed, so an
// error there simulates a lost response.
func (c *Cluster) Fault(fn func(step string, p kafkaio.Partition) error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fault = fn
}

// Hold makes the cluster withhold the acknowledgements of records, until Hold(false) releases them.
func (c *Cluster) Hold(on bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.held = on
	c.cond.Broadcast()
}

// Away makes all brokers unreachable, or reachable again. Operations block while they are unreachable.
func (c *Cluster) Away(on bool) {
	c.mu.Lock()
	c.unreachable = on
	links := slices.DeleteFunc(slices.Clone(c.conns), func(k *conn) bool { return k.closed || k.killed })
	c.cond.Broadcast()
	c.mu.Unlock()
	for _, k := range links {
		k.reportUnreachable(on)
	}
}

// Kill ends all connections at once, as if their processes had died. Their pending operations have no effect, and their
// members leave. If lose is set, their unacknowledged records are lost.
func (c *Cluster) Kill(lose bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.kill(lose, func(*conn) bool { return true })
	c.groups = map[string]*group{}
}

// KillClient is Kill for the connections with a client id. Their partitions are reassigned to other members.
func (c *Cluster) KillClient(id string, lose bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.kill(lose, func(k *conn) bool { return k.cfg.ClientID == id })
	for _, g := range c.groups {
		g.rebalance()
	}
}

func (c *Cluster) kill(lose bool, which func(k *conn) bool) {
	for _, k := range c.conns {
		if !which(k) {
			continue
		}
		k.killed = true
		for _, l := range k.producers {
			if lose {
				l.lose()
			}
		}
		for _, l := range c.producers {
			if l.k == k { // abort its transactions, as their timeout would
				l.abort(kafkaio.ErrClosed)
			}
		}
	}
	c.conns = slices.DeleteFunc(c.conns, which)
	c.cond.Broadcast()
}

// Wait waits until all rebalance handlers have returned.
func (c *Cluster) Wait() { c.wg.Wait() }

// log returns a partition's log, or nil if there is none.
func (c *Cluster) log(p kafkaio.Partition) *log {
	if t := c.topics[p.Topic]; t != nil && int(p.Num) < len(t.logs) {
		return t.logs[p.Num]
	}
	return nil
}

// wait blocks until the function ready returns true, ctx ends, or the connection ends. c.mu must be held.
func (c *Cluster) wait(ctx context.Context, k *conn, ready func() bool) error {
	stop := context.AfterFunc(ctx, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.cond.Broadcast()
	})
	defer stop()
	for {
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case k.closed || k.killed:
			return kafkaio.ErrClosed
		case !c.unreachable && ready():
			return nil
		}
		c.cond.Wait()
	}
}
