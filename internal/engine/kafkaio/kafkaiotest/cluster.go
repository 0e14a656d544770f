// SPDX-License-Identifier: Apache-2.0

// Package kafkaiotest is the in-memory twin of the link: a cluster without a broker,
// a network or files, whose faults a test chooses. It works in a
// testing/synctest bubble.
package kafkaiotest

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
)

// A Cluster holds topics and groups. Links to it are opened by Connect. Its methods
// may be called concurrently.
type Cluster struct {
	id string

	mu        sync.Mutex
	cond      *sync.Cond // something changed
	topics    map[string]*topic
	offsets   map[string]map[kafkaio.Partition]kafkaio.Position // by group
	groups    map[string]*group
	producers map[string]*txnLane // by transactional id
	away      bool
	held      bool // acknowledgements wait
	links     []*conn
	fault     func(step string, p kafkaio.Partition) error
	wg        goroutines
}

type topic struct {
	info    kafkaio.Topic
	configs map[string]string
	logs    []*log
}

type log struct {
	start int64
	recs  []plan.Raw // of offsets that are there, ascending
	end   int64
	epoch int32
	cuts  map[int32]int64 // end of each epoch that is over
	open  map[int64]bool  // offsets of records whose transactions are not over
}

// goroutines is a sync.WaitGroup to which others may add while somebody waits: links end one after the other, and those
// that are left go on.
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

// New makes a cluster without topics.
func New(id string) *Cluster {
	c := &Cluster{
		id: id, topics: map[string]*topic{}, groups: map[string]*group{},
		offsets: map[string]map[kafkaio.Partition]kafkaio.Position{}, producers: map[string]*txnLane{},
	}
	c.cond = sync.NewCond(&c.mu)
	c.wg.ended = sync.NewCond(&c.wg.mu)
	return c
}

// Create makes a topic with an id of its own, in place of one of that name.
func (c *Cluster) Create(name string, partitions int32, configs map[string]string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.create(name, partitions, configs)
}

func (c *Cluster) create(name string, partitions int32, configs map[string]string) {
	t := &topic{info: kafkaio.Topic{Partitions: partitions}, configs: configs}
	copy(t.info.ID[:], fmt.Sprintf("%d-%s", len(c.topics)+len(c.links), name))
	for range partitions {
		t.logs = append(t.logs, &log{cuts: map[int32]int64{}, open: map[int64]bool{}})
	}
	c.topics[name] = t
	c.cond.Broadcast()
}

// Delete takes a topic away, with what groups have committed of it.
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

// Grow adds partitions to a topic, up to so many.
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

// Append adds a record to a partition, AnyPartition for that of its key.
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

// Records gives what readers see of a partition's log.
func (c *Cluster) Records(p kafkaio.Partition) []plan.Raw {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := c.log(p)
	recs, _ := slices.BinarySearchFunc(l.recs, l.stable(), func(r plan.Raw, end int64) int { return cmp.Compare(r.Offset, end) })
	return slices.Clone(l.recs[:recs])
}

// Start is the first offset of a partition's log.
func (c *Cluster) Start(p kafkaio.Partition) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.log(p).start
}

// DeleteBefore takes away what lies before an offset, as retention does.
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

// Truncate cuts a log at an offset and begins a new leader epoch: what an unclean
// election does.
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

// Committed gives a group's committed offset, -1 if there is none.
func (c *Cluster) Committed(groupID string, p kafkaio.Partition) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if pos, ok := c.offsets[groupID][p]; ok {
		return pos.Offset
	}
	return -1
}

// Commit sets a group's committed offsets, as an operator does.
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

// Forget deletes a group's committed offsets, as a broker does when it had no members for long:
// those of some partitions, or all.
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

// Fault installs a function that is asked before each step of a link: "append",
// "ack", "commit", "committed", "ranges", "ends", "read", "deliver", "delete", and of transactions "begin", "fence" and "end",
// which comes when one is committed already. Its error is the step's. It is called without a lock and may Kill. Nil takes it away.
func (c *Cluster) Fault(fn func(step string, p kafkaio.Partition) error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fault = fn
}

// Hold keeps acknowledgements back until it is called with false.
func (c *Cluster) Hold(on bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.held = on
	c.cond.Broadcast()
}

// Away makes all brokers unreachable, or reachable again: what waits for them
// waits.
func (c *Cluster) Away(on bool) {
	c.mu.Lock()
	c.away = on
	links := slices.DeleteFunc(slices.Clone(c.links), func(k *conn) bool { return k.closed || k.killed })
	c.cond.Broadcast()
	c.mu.Unlock()
	for _, k := range links {
		k.tellAway(on)
	}
}

// Kill ends all links at once, as the end of their processes would: nothing that
// they have begun takes effect any more, and their members are gone. lose tells
// whether what they have appended and not seen acknowledged never arrived.
func (c *Cluster) Kill(lose bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.kill(lose, func(*conn) bool { return true })
	c.groups = map[string]*group{}
}

// KillClient is Kill for the links with a client id. Its members' partitions go to others.
func (c *Cluster) KillClient(id string, lose bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.kill(lose, func(k *conn) bool { return k.cfg.ClientID == id })
	for _, g := range c.groups {
		g.rebalance()
	}
}

func (c *Cluster) kill(lose bool, which func(k *conn) bool) {
	for _, k := range c.links {
		if !which(k) {
			continue
		}
		k.killed = true
		for _, l := range k.lanes {
			if lose {
				l.lose()
			}
		}
		for _, l := range c.producers {
			if l.k == k { // its transactions time out
				l.abort(kafkaio.ErrClosed)
			}
		}
	}
	c.links = slices.DeleteFunc(c.links, which)
	c.cond.Broadcast()
}

// Wait returns when the handlers that rebalances have called are done.
func (c *Cluster) Wait() { c.wg.Wait() }

// log gives a partition's log, nil if there is none.
func (c *Cluster) log(p kafkaio.Partition) *log {
	if t := c.topics[p.Topic]; t != nil && int(p.Num) < len(t.logs) {
		return t.logs[p.Num]
	}
	return nil
}

// wait blocks under c.mu until ready, an end of ctx, or the end of the link.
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
		case !c.away && ready():
			return nil
		}
		c.cond.Wait()
	}
}
