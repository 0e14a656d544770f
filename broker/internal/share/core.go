// SPDX-License-Identifier: Apache-2.0

package share

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/machine"
)

// A Partition names a partition of a topic.
type Partition struct {
	Topic [16]byte
	Index int32
}

func (p Partition) compare(o Partition) int {
	return cmp.Or(bytes.Compare(p.Topic[:], o.Topic[:]), cmp.Compare(p.Index, o.Index))
}

// A key identifies a share partition, which is the delivery state of one group in one topic partition. It also
// identifies the timer for that share partition's earliest lock expiry.
type key struct {
	group string
	Partition
}

// Compare orders timers that are due at the same time.
func (k key) Compare(o key) int { return cmp.Or(cmp.Compare(k.group, o.group), k.compare(o.Partition)) }

// A queue is a share partition. Its [window] holds the records in flight.
type queue struct {
	key
	window
	leaderEpoch        int32  // the partition's leader epoch in which the window's offsets are valid
	startSeq           uint64 // sequence number of the state record that set the start offset
	writingDeadLetters bool   // dead letters are being written
}

// A host gives a core access to the rest of the broker. Only writeDeadLetters may block.
type host interface {
	config(group string) *conf.Share
	// leaderEpoch returns the leader epoch of a partition, or false if the partition does not exist.
	leaderEpoch(p Partition) (epoch int32, ok bool)
	// epochEnd returns the end offset of a leader epoch in a partition.
	epochEnd(p Partition, epoch int32) int64
	// changed is called after a queue has changed. The last argument is true if waiting fetches may now get records.
	changed(group string, t tally, offers bool)
	// writeDeadLetters reports false if ctx ends before the dead letters are written.
	writeDeadLetters(ctx context.Context, k key, runs []run) bool
}

// A core is the state machine for one partition of __share_group_state. It holds the share partitions of that
// partition's groups. See [machine.Core].
type core struct {
	host   host
	groups map[string]map[Partition]*queue // no map is empty
	timers machine.Timers[key]
	now    time.Time
	seq    uint64 // records emitted so far

	fx machine.Effects // effects of the current step
}

func newCore(h host) *core { return &core{host: h, groups: make(map[string]map[Partition]*queue)} }

// An event is an input to a core: a function that runs on it.
type event func(*core)

// Replay implements [machine.Core].
func (c *core) Replay(e machine.Entry) error {
	k, err := parseKey(e.Key)
	if err != nil {
		return err
	}
	if e.Value == nil {
		c.forget(k)
		return nil
	}
	q, err := parseSnapshot(e.Value)
	if err == nil {
		q.key = k
		c.put(q)
	}
	return err
}

// Loaded implements [machine.Core]. A power failure may have truncated a topic but kept the acknowledgements of the
// lost records. Loaded drops those acknowledgements, so that they do not apply to new records at the same offsets.
func (c *core) Loaded(now time.Time) machine.Effects {
	return c.Step(now, event(func(c *core) {
		c.dropDeleted()
		for _, group := range c.groupIDs() {
			cfg := c.host.config(group)
			for _, q := range c.queues(group) {
				c.change(q, cfg, func() {
					q.restore(cfg.DeliveryLimit)
					if epoch, ok := c.host.leaderEpoch(q.Partition); ok && epoch != q.leaderEpoch {
						q.dropFrom(c.host.epochEnd(q.Partition, q.leaderEpoch))
						q.leaderEpoch = epoch
					}
				})
			}
			c.host.changed(group, tally{}, true) // wake the fetches that wait for locks which the reload has dropped
		}
	}))
}

// Step implements [machine.Core].
func (c *core) Step(now time.Time, ev machine.Event) machine.Effects {
	c.now, c.fx = now, machine.Effects{}
	for k := range c.timers.Due(now) {
		q, cfg := c.queue(k), c.host.config(k.group)
		c.change(q, cfg, func() { q.expire(cfg, func(r *run) bool { return !r.until.After(now) }) })
	}
	if ev != nil {
		ev.(event)(c)
	}
	c.fx.Seq, c.fx.Deadline = c.seq, c.timers.Next()
	return c.fx
}

func (c *core) queue(k key) *queue { return c.groups[k.group][k.Partition] }

func (c *core) groupIDs() []string { return slices.Sorted(maps.Keys(c.groups)) }

// queues returns the share partitions of a group, sorted.
func (c *core) queues(group string) []*queue {
	return slices.SortedFunc(maps.Values(c.groups[group]), func(a, b *queue) int { return a.compare(b.Partition) })
}

func (c *core) put(q *queue) {
	if c.groups[q.group] == nil {
		c.groups[q.group] = make(map[Partition]*queue)
	}
	c.groups[q.group][q.Partition] = q
	c.timers.Cancel(q.key)
}

func (c *core) forget(k key) {
	if delete(c.groups[k.group], k.Partition); len(c.groups[k.group]) == 0 {
		delete(c.groups, k.group)
	}
	c.timers.Cancel(k)
}

func (c *core) emit(r machine.Record) {
	c.seq++
	c.fx.Records = append(c.fx.Records, r)
}

// change calls fn, which changes the window of q, and brings the log, the timer and the dead letters up to date.
func (c *core) change(q *queue, cfg *conf.Share, fn func()) {
	next := q.next(cfg)
	fn()
	q.compact()
	if q.dirty {
		c.emit(machine.Record{Key: q.bytes(), Value: q.snapshot(c.now.UnixMilli())})
	}
	if at := q.deadline(); at.IsZero() {
		c.timers.Cancel(q.key)
	} else {
		c.timers.Set(q.key, at)
	}
	c.host.changed(q.group, q.tally, q.next(cfg) < next)
	q.dirty, q.tally = false, tally{}
	c.scheduleDeadLetters(q)
}

// scheduleDeadLetters starts a task that writes the pending dead letters of q, once their state is in the log.
func (c *core) scheduleDeadLetters(q *queue) {
	if q.writingDeadLetters {
		return
	}
	var due []run
	for i := range q.runs {
		if s := q.runs[i].state; s == rejected || s == exhausted {
			due = append(due, q.runs[i])
		}
	}
	if q.writingDeadLetters = len(due) > 0; q.writingDeadLetters {
		c.fx.Replies = append(c.fx.Replies, machine.Reply{After: c.seq, Body: c.deadLetterTask(q, due)})
	}
}

func (c *core) deadLetterTask(q *queue, due []run) machine.Task {
	return func(ctx context.Context) machine.Event {
		if !c.host.writeDeadLetters(ctx, q.key, due) {
			return nil
		}
		return event(func(c *core) {
			if q.writingDeadLetters = false; c.queue(q.key) != q {
				return // it was reset or deleted meanwhile
			}
			c.change(q, c.host.config(q.group), func() {
				for _, r := range due {
					q.each(r.first, r.end, q.finish)
				}
			})
		})
	}
}

// reset gives a share partition a new start offset and no in-flight records. The new state is synced to disk. If a
// power failure lost it, the start offset would be chosen again, and records could be skipped.
func (c *core) reset(k key, start int64) {
	epoch, ok := c.host.leaderEpoch(k.Partition)
	if !ok {
		return
	}
	q := &queue{key: k, window: window{start: start}, leaderEpoch: epoch, startSeq: c.seq + 1}
	c.put(q)
	c.emit(machine.Record{Key: k.bytes(), Value: q.snapshot(c.now.UnixMilli()), Durable: true})
}

// subscribe adds a group's missing share partitions of a topic. New partitions of a topic that the group already reads
// start at offset 0.
func (c *core) subscribe(group string, topic [16]byte, partitions int32) {
	var missing []key
	for i := range partitions {
		if k := (key{group, Partition{topic, i}}); c.queue(k) == nil {
			missing = append(missing, k)
		}
	}
	start := int64(0)
	if len(missing) == int(partitions) {
		start = unset
	}
	for _, k := range missing {
		c.reset(k, start)
	}
}

// drop deletes the share partitions of a group that satisfy the predicate, and returns their topics.
func (c *core) drop(group string, unwanted func(Partition) bool) map[[16]byte]bool {
	dropped := make(map[[16]byte]bool)
	for _, q := range c.queues(group) {
		if unwanted(q.Partition) {
			dropped[q.Topic] = true
			c.forget(q.key)
			c.emit(machine.Record{Key: q.bytes(), Durable: true})
		}
	}
	return dropped
}

// dropDeleted deletes the share partitions of topics that are gone.
func (c *core) dropDeleted() {
	for _, group := range c.groupIDs() {
		c.drop(group, func(p Partition) bool {
			_, ok := c.host.leaderEpoch(p)
			return !ok
		})
	}
}

// abandon releases all records of a member.
func (c *core) abandon(group, member string) {
	cfg := c.host.config(group)
	for _, q := range c.queues(group) {
		c.change(q, cfg, func() { q.expire(cfg, func(r *run) bool { return r.member == member }) })
	}
}

// trim moves the start of q up to the log start offset.
func (c *core) trim(q *queue, logStart int64) {
	if q.start != unset && q.start < logStart {
		c.change(q, c.host.config(q.group), func() { q.dropBefore(logStart) })
	}
}
