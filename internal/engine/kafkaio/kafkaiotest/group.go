// SPDX-License-Identifier: Apache-2.0

package kafkaiotest

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
)

// A group assigns tasks like a real group, with the engine's assignor. A task that moves is revoked from its old owner
// in one rebalance and assigned to the new one in the next, while the other tasks keep running.
type group struct {
	c          *Cluster
	id         string
	members    []*member
	joined     int // the number of members that have ever joined
	generation int32
	view       assign.View
	round      bool // a rebalance is running
	again      bool // another rebalance must follow
}

// member is a process in its group. Its fields are guarded by the cluster's lock.
type member struct {
	k          *conn
	id         string
	cfg        kafkaio.MemberConfig
	g          *group
	owned      map[kafkaio.Partition]*fetching
	left       bool
	delivering bool // the last Poll's batches may not be delivered yet
}

type fetching struct {
	next   int64 // -1: not known yet
	epoch  int32 // leader epoch of the record before next
	paused bool
}

func (k *conn) Join(cfg kafkaio.MemberConfig) (kafkaio.Member, error) {
	c := k.c
	if cfg.Begin == nil {
		cfg.Begin = k.begin
	}
	if cfg.Gone == nil {
		cfg.Gone = k.start
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	g := c.groups[k.cfg.Group]
	if g == nil {
		g = &group{c: c, id: k.cfg.Group}
		c.groups[k.cfg.Group] = g
	}
	for _, m := range g.members {
		if cfg.Instance != "" && m.cfg.Instance == cfg.Instance && !m.left {
			return nil, fmt.Errorf("join: %w", kafkaio.ErrFenced)
		}
	}
	m := &member{k: k, cfg: cfg, g: g, owned: map[kafkaio.Partition]*fetching{}, id: fmt.Sprintf("member-%03d", g.joined)}
	g.joined++
	g.members = append(g.members, m)
	g.rebalance()
	return m, nil
}

// rebalance starts a rebalance, or schedules another after the running one. The lock must be held.
func (g *group) rebalance() {
	if g.round {
		g.again = true
		return
	}
	g.round = true
	g.c.wg.Go(g.run)
}

func (g *group) run() {
	g.c.mu.Lock()
	defer g.c.mu.Unlock()
	for {
		g.again = false
		wanted := g.assignTasks()
		for _, m := range slices.Clone(g.members) {
			var gone []kafkaio.Partition
			for p := range m.owned {
				if wanted[p] != m {
					gone = append(gone, p)
				}
			}
			if len(gone) > 0 {
				m.call(m.cfg.Revoked, gone)
				m.drop(gone)
			}
		}
		for _, m := range slices.Clone(g.members) {
			var added []kafkaio.Partition
			for p, owner := range wanted {
				if owner == m && m.owned[p] == nil {
					added = append(added, p)
				}
			}
			slices.SortFunc(added, kafkaio.Partition.Compare)
			for _, p := range added {
				m.owned[p] = &fetching{next: -1, paused: true}
			}
			m.call(m.cfg.Assigned, added)
			m.begin(added)
		}
		if !g.again {
			g.round = false
			return
		}
	}
}

// call runs a handler without the lock, once the last Poll's batches are delivered.
func (m *member) call(handler func([]kafkaio.Partition), parts []kafkaio.Partition) {
	if m.left || m.k.closed || m.k.killed {
		return
	}
	for m.delivering && !m.k.closed && !m.k.killed && !m.left {
		m.g.c.cond.Wait()
	}
	m.g.c.mu.Unlock()
	defer m.g.c.mu.Lock()
	handler(parts)
}

func (m *member) drop(parts []kafkaio.Partition) {
	for _, p := range parts {
		delete(m.owned, p)
	}
}

// assignTasks runs the assignor, and passes the leader's assignment data to the members. The lock must be held; it is
// released during callbacks.
func (g *group) assignTasks() map[kafkaio.Partition]*member {
	wanted := map[kafkaio.Partition]*member{}
	gone := func(m *member) bool { return m.left || m.k.closed || m.k.killed }
	g.members = slices.DeleteFunc(g.members, gone)
	members := slices.Clone(g.members)
	g.c.mu.Unlock()
	said := make([]assign.Data, len(members))
	for i, m := range members {
		if m.cfg.Balancing.Data != nil {
			said[i] = m.cfg.Balancing.Data()
		}
	}
	g.c.mu.Lock()
	in := assign.Input{Partitions: map[string]int32{}, Last: g.view}
	for i, m := range members {
		in.Members = append(in.Members, m.joins(said[i], g.generation))
		in.Config = m.cfg.Balancing.Config
		for _, t := range m.cfg.Topics {
			if found := g.c.topics[t]; found != nil {
				in.Partitions[t] = found.info.Partitions
			}
		}
	}
	plan := assign.Balance(in)
	g.generation++
	g.view = plan.View
	g.again = g.again || plan.FollowUp
	if len(plan.Gone) > 0 && members[0].cfg.Balancing.Gone != nil {
		g.c.mu.Unlock()
		members[0].cfg.Balancing.Gone(plan.Gone)
		g.c.mu.Lock()
	}
	data := plan.Encode()
	for i, s := range plan.Shares {
		m := members[slices.IndexFunc(members, func(m *member) bool { return m.id == s.ID })]
		for _, p := range s.Partitions {
			wanted[p] = m
		}
		told, err := assign.DecodeAssignment(data[i])
		if err == nil && m.cfg.Balancing.OnAssignment != nil {
			g.c.mu.Unlock()
			m.cfg.Balancing.OnAssignment(told)
			g.c.mu.Lock()
		}
	}
	return wanted
}

// joins returns the member as the leader sees it. The lock must be held.
func (m *member) joins(d assign.Data, generation int32) assign.Member {
	d.Subs = m.cfg.Balancing.Subs
	if len(d.Subs) == 0 {
		for _, t := range m.cfg.Topics {
			d.Subs = append(d.Subs, assign.Sub{Name: t, Topics: []string{t}})
		}
	}
	j := assign.Member{ID: m.id, Instance: m.cfg.Instance, Generation: generation, Topics: m.cfg.Topics, Data: d}
	for p := range m.owned {
		j.Owned = append(j.Owned, p)
	}
	return j
}

// begin asks the member for the start positions of new partitions. The lock must be held; it is released during the
// callback.
func (m *member) begin(parts []kafkaio.Partition) {
	if len(parts) == 0 || m.left || m.k.closed || m.k.killed {
		return
	}
	m.g.c.mu.Unlock()
	at := m.cfg.Begin(context.Background(), parts)
	m.g.c.mu.Lock()
	for p, pos := range at {
		if f := m.owned[p]; f != nil {
			f.next = pos.Offset
		}
	}
	m.g.c.cond.Broadcast()
}

func (m *member) Poll(ctx context.Context) ([]kafkaio.Batch, error) {
	batches, err := m.poll(ctx)
	if delay := time.Duration(m.g.c.fetchDelay.Load()); err == nil && delay > 0 {
		select {
		case <-time.After(delay):
		case <-ctx.Done():
		}
	}
	return batches, err
}

// DelayFetches makes every fetch response arrive d after the broker has read its records.
func (c *Cluster) DelayFetches(d time.Duration) { c.fetchDelay.Store(int64(d)) }

func (m *member) poll(ctx context.Context) ([]kafkaio.Batch, error) {
	c := m.g.c
	c.mu.Lock()
	defer c.mu.Unlock()
	var batches []kafkaio.Batch
	var gone []kafkaio.Partition
	err := c.wait(ctx, m.k, func() bool {
		if m.left {
			return true
		}
		batches, gone = m.fetch()
		return len(batches)+len(gone) > 0
	})
	for _, p := range gone {
		if err == nil {
			err = m.replace(ctx, p)
		}
	}
	if err == nil && m.left {
		err = kafkaio.ErrClosed
	}
	m.delivering = err == nil
	return batches, err
}

func (m *member) Delivered() {
	m.g.c.mu.Lock()
	defer m.g.c.mu.Unlock()
	m.delivering = false
	m.g.c.cond.Broadcast()
}

// Recycle clears the records, so that a test notices an engine that still uses them.
func (m *member) Recycle(records []plan.Raw) { clear(records) }

func (m *member) Seek(to map[kafkaio.Partition]int64) {
	m.g.c.mu.Lock()
	defer m.g.c.mu.Unlock()
	for p, offset := range to {
		if f := m.owned[p]; f != nil {
			f.next = offset
		}
	}
	m.g.c.cond.Broadcast()
}

// replace asks the member for a new position for an offset that is out of range. The lock must be held; it is released
// during the callback.
func (m *member) replace(ctx context.Context, p kafkaio.Partition) error {
	f := m.owned[p]
	m.g.c.mu.Unlock()
	to, err := m.cfg.Gone(ctx, p, kafkaio.Position{Offset: f.next, Epoch: f.epoch})
	m.g.c.mu.Lock()
	f.next = to.Offset
	return err
}

// fetch returns the new records, and the partitions whose next offset is out of range.
func (m *member) fetch() (batches []kafkaio.Batch, gone []kafkaio.Partition) {
	var parts []kafkaio.Partition
	for p := range m.owned {
		parts = append(parts, p)
	}
	slices.SortFunc(parts, kafkaio.Partition.Compare)
	for _, p := range parts {
		f, l := m.owned[p], m.g.c.log(p)
		if f.paused || l == nil || f.next < 0 {
			continue
		}
		if f.next < l.start || f.next > l.end {
			gone = append(gone, p)
			continue
		}
		recs, next := l.read(f.next, l.stable())
		f.next = next
		if len(recs) > 0 {
			f.epoch = recs[len(recs)-1].Epoch
			batches = append(batches, kafkaio.Batch{Partition: p, Records: recs, Next: next, End: l.stable(), Bytes: size(recs)})
		}
	}
	return batches, gone
}

func size(recs []plan.Raw) int64 {
	var n int64
	for i := range recs {
		n += int64(len(recs[i].Key) + len(recs[i].Value))
	}
	return n
}

func (m *member) Pause(parts ...kafkaio.Partition)  { m.pause(parts, true) }
func (m *member) Resume(parts ...kafkaio.Partition) { m.pause(parts, false) }

func (m *member) pause(parts []kafkaio.Partition, on bool) {
	m.g.c.mu.Lock()
	defer m.g.c.mu.Unlock()
	for _, p := range parts {
		if f := m.owned[p]; f != nil {
			f.paused = on
		}
	}
	m.g.c.cond.Broadcast()
}

// Paused lists the partitions that a group's members have paused, for tests of backpressure.
func (c *Cluster) Paused(groupID string) []kafkaio.Partition {
	c.mu.Lock()
	defer c.mu.Unlock()
	var parts []kafkaio.Partition
	if g := c.groups[groupID]; g != nil {
		for _, m := range g.members {
			for p, f := range m.owned {
				if f.paused {
					parts = append(parts, p)
				}
			}
		}
	}
	slices.SortFunc(parts, kafkaio.Partition.Compare)
	return parts
}

// Fetched returns the next offset that a group's owner of p will fetch, or 0 if p has no owner.
func (c *Cluster) Fetched(groupID string, p kafkaio.Partition) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if g := c.groups[groupID]; g != nil {
		for _, m := range g.members {
			if f := m.owned[p]; f != nil {
				return f.next
			}
		}
	}
	return 0
}

func (m *member) Commit(ctx context.Context, offsets map[kafkaio.Partition]kafkaio.Position) error {
	return m.k.do(ctx, "commit", kafkaio.Partition{}, func() {
		c := m.g.c
		if c.offsets[m.g.id] == nil {
			c.offsets[m.g.id] = map[kafkaio.Partition]kafkaio.Position{}
		}
		for p, pos := range offsets {
			if m.owned[p] != nil && c.log(p) != nil {
				c.offsets[m.g.id][p] = pos
			}
		}
	})
}

func (m *member) ID() string { return m.id }

func (m *member) Evict(ctx context.Context, id string) error {
	return m.k.do(ctx, "evict", kafkaio.Partition{}, func() {
		for _, other := range m.g.members {
			other.left = other.left || other.id == id
		}
		m.g.rebalance()
	})
}

func (m *member) Leave(ctx context.Context, stay bool) error {
	c := m.g.c
	c.mu.Lock()
	defer c.mu.Unlock()
	m.delivering = false
	c.cond.Broadcast()
	if m.left || m.k.killed {
		return nil
	}
	if err := c.wait(ctx, m.k, func() bool { return true }); err != nil {
		return fmt.Errorf("leave the group: %w", err)
	}
	var all []kafkaio.Partition
	for p := range m.owned {
		all = append(all, p)
	}
	if len(all) > 0 {
		m.call(m.cfg.Revoked, all)
		m.drop(all)
	}
	m.left = true
	if !stay {
		m.g.rebalance()
	}
	return nil
}

// Evict takes all partitions from a group's members, as a session timeout does, and makes the members rejoin.
func (c *Cluster) Evict(groupID string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	g := c.groups[groupID]
	if g == nil {
		return
	}
	for _, m := range g.members {
		var all []kafkaio.Partition
		for p := range m.owned {
			all = append(all, p)
		}
		m.drop(all)
		m.call(m.cfg.Lost, all)
	}
	g.rebalance()
}

// Subscribe implements kafkaio.Member.
func (m *member) Subscribe(_ context.Context, s kafkaio.Subscription) {
	m.g.c.mu.Lock()
	defer m.g.c.mu.Unlock()
	m.cfg.Topics, m.cfg.Balancing.Subs = s.Topics, s.Subs
	m.g.rebalance()
}

// Holds implements kafkaio.Member.
func (m *member) Holds() bool {
	m.g.c.mu.Lock()
	defer m.g.c.mu.Unlock()
	return !m.left && !m.k.killed
}

// Rebalance implements kafkaio.Member.
func (m *member) Rebalance() {
	m.g.c.mu.Lock()
	defer m.g.c.mu.Unlock()
	m.g.rebalance()
}
