// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/internal/sys/parallel"
)

// In a cluster the registry follows the metadata: it gives each partition the role that the controller has chosen.

// follow is the [meta.Watcher] of a registry in a cluster.
func (r *Registry) follow(m *meta.Image, records []meta.Record) {
	r.roles.Lock()
	defer r.roles.Unlock()
	if r.closed {
		return
	}
	touched, all := touchedTopics(records)
	if all {
		r.Configs.reload(m)
		for _, t := range r.All() {
			touched[t.ID] = true
		}
		for t := range m.Topics.All() {
			touched[t.ID] = true
		}
	}
	var updates []*topicUpdate
	for id := range touched {
		tm, exists := m.TopicWithID(id)
		switch t := r.WithID(id); {
		case exists && t == nil:
			updates = append(updates, &topicUpdate{topic: r.newTopicOf(tm), size: tm.Partitions})
		case exists:
			if all || !maps.Equal(tm.Configs, t.Config().Set) {
				r.logFailure(r.Configs.configure(t, r.Configs.Defaults(), tm.Configs))
			}
			updates = append(updates, &topicUpdate{topic: t, size: tm.Partitions})
		case t != nil:
			r.remove(t)
		}
	}
	r.updatePartitions(m, updates)
	r.applied.Store(m.Offset)
	r.revision.Add(1)
	r.News.Signal()
}

// touchedTopics returns the topics that records change, and whether they may change all.
func touchedTopics(records []meta.Record) (touched map[ID]bool, all bool) {
	touched = make(map[ID]bool)
	for _, record := range records {
		switch record := record.(type) {
		case meta.Topic:
			touched[record.ID] = true
		case meta.RemoveTopic:
			touched[record.ID] = true
		case meta.Partition:
			touched[record.Topic] = true
		case meta.Configs:
			all = all || record.Scope == meta.ScopeBroker || record.Scope == meta.ScopeCluster
		}
	}
	return touched, all || records == nil
}

// A topicUpdate holds the next partitions of a topic.
type topicUpdate struct {
	topic *Topic
	size  int32
	parts []*Partition
}

// updatePartitions brings the partitions of topics to their states in m. Logs are opened concurrently.
func (r *Registry) updatePartitions(m *meta.Image, updates []*topicUpdate) {
	var jobs []func()
	for _, c := range updates {
		c.parts = make([]*Partition, c.size)
		copy(c.parts, c.topic.Partitions())
		for i, p := range c.parts {
			state, _ := m.Partition(meta.PartitionID{Topic: c.topic.ID, Index: int32(i)})
			switch replica := slices.Contains(state.Replicas, r.cfg.Node); {
			case p == nil || p.Epoch != state.LeaderEpoch || replica != (p.Log != nil || p.broken != nil):
				jobs = append(jobs, func() { c.parts[i] = r.assumeRole(c.topic, p, state, replica) })
			case p.State().Epoch != state.Epoch:
				r.logISR(p, &state)
				p.SetState(state)
			}
		}
	}
	parallel.Each(len(jobs), openers(len(jobs)), func(i int) { jobs[i]() })
	for _, c := range updates {
		if !slices.Equal(c.parts, c.topic.Partitions()) {
			r.publish(c.topic, c.parts)
		}
	}
}

func (r *Registry) logISR(p *Partition, next *meta.Partition) {
	if old := p.State().ISR; p.Leads() && !slices.Equal(old, next.ISR) {
		level := slog.LevelDebug
		if next.UnderMinISR() && len(next.ISR) < len(old) {
			level = slog.LevelWarn
		}
		r.log.Log(context.Background(), level, "in-sync replicas changed", "topic", p.Topic.Name, "partition", p.Index,
			"from", old, "to", next.ISR, "min_insync_replicas", next.MinISR)
	}
}

// assumeRole returns the partition that replaces old, which may be nil. It opens, reuses or removes the log.
func (r *Registry) assumeRole(t *Topic, old *Partition, state meta.Partition, replica bool) *Partition {
	var log *seglog.Log
	var hw int64
	var err error
	if old != nil {
		old.drop(ErrNotLeader)
		log, hw = old.Log, old.HighWatermark()
	}
	switch {
	case replica && old != nil && (old.fsyncFailed() || old.unreadable()):
		err = errors.Unwrap(old.broken)
	case replica && log == nil:
		log, err = r.openReplica(t, state.Index)
	case !replica && log != nil:
		r.log.Info("removing a replica that has moved to another broker", "topic", t.Name, "partition", state.Index)
		r.logFailure(log.Discard())
		log = nil
	}
	if state.Leader == r.cfg.Node || old != nil && old.Leads() {
		r.log.Debug("leader changed", "topic", t.Name, "partition", state.Index, "leader", state.Leader, "leader_epoch", state.LeaderEpoch)
	}
	p := r.successor(context.Background(), t, state, log, hw, err)
	if !p.Leads() {
		p.inherited = p.Damage()
	}
	return p
}

func (r *Registry) openReplica(t *Topic, index int32) (*seglog.Log, error) {
	dir := r.partitionDir(t.ID, int(index))
	_, missing := r.cfg.FS.Stat(dir)
	log, err := r.openLog(t, dir, func() { r.notice(t.ID, index) })
	if err != nil || missing == nil {
		return log, err
	}
	if err := syncDirs(r.cfg.FS, r.topicsDir()); err != nil {
		return nil, errors.Join(err, log.Close())
	}
	return log, nil
}

// successor creates the partition for a new state. log and err are the results of opening its log. After any error the
// partition has no log, and [Registry.Report] tries to open it again, unless an fsync has failed.
func (r *Registry) successor(ctx context.Context, t *Topic, state meta.Partition, log *seglog.Log, hw int64, err error) *Partition {
	if err == nil {
		p, failed := r.newPartition(ctx, t, state, log, hw)
		if failed == nil {
			return p
		}
		err = errors.Join(failed, log.Close())
	}
	p, _ := r.newPartition(ctx, t, state, nil, 0) // never fails without a log
	p.broken = fmt.Errorf("open partition %s-%d: %w", t.Name, state.Index, err)
	if !p.unreadable() { // otherwise the repair logs the error
		r.logFailure(p.broken)
	}
	return p
}

func (r *Registry) logFailure(err error) {
	if err != nil {
		r.log.Error("a replica can't follow the metadata", "err", err)
	}
}

func (r *Registry) broker(id int32) (meta.Broker, bool) { return r.meta.Image().Broker(id) }

// removeMoved removes the directories of replicas that moved away while the broker was down, and the leftovers of
// interrupted removals.
func (r *Registry) removeMoved(m *meta.Image, id ID) error {
	entries, err := r.cfg.FS.ReadDir(r.topicDir(id))
	if err != nil {
		return err
	}
	for _, e := range entries {
		dir := filepath.Join(r.topicDir(id), e.Name())
		index, notNumber := strconv.ParseInt(strings.TrimSuffix(e.Name(), asideSuffix), 10, 32)
		if notNumber != nil {
			err = errors.Join(err, r.cfg.FS.RemoveAll(dir))
		} else if p, _ := m.Partition(meta.PartitionID{Topic: id, Index: int32(index)}); !slices.Contains(p.Replicas, r.cfg.Node) {
			err = errors.Join(err, seglog.DiscardDir(r.cfg.FS, dir))
		} else if strings.HasSuffix(dir, asideSuffix) {
			r.notice(id, int32(index))
		}
	}
	return err
}
