// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/refusal"
	"github.com/millrace/millrace/broker/internal/seglog"
)

var errCordoned = refusal.New(kerr.InvalidReplicationFactor, "All brokers are currently fenced, or have all their log directories cordoned.")

// cordoned reports whether this is a single broker that accepts no new partitions. In a cluster, other brokers may.
func (r *Registry) cordoned() bool { return !r.cfg.Cluster && r.Configs.Defaults().Cordoned() }

// remainingPartitions returns how many more partitions the broker may have.
func (r *Registry) remainingPartitions() int {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.cfg.MaxPartitions - r.count
}

// A changeLock is held, including during I/O, by the goroutine that changes topics or configs. It is a channel of
// capacity 1, so that waiting for it can be cancelled.
type changeLock chan struct{}

// lock blocks until no other goroutine is changing topics or configs, or ctx ends.
func (l changeLock) lock(ctx context.Context) error {
	select {
	case l <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (l changeLock) unlock() { <-l }

// The internal topics that are created on first use. Clients must not create them, or they could forge their contents.
const (
	TransactionState = "__transaction_state"
	ShareState       = "__share_group_state"
)

// A NewTopic describes a topic to create.
type NewTopic struct {
	Name       string
	Partitions int32
	Configs    map[string]string
	Internal   bool

	// In a cluster, one of:
	Factor     int       // replicas of each partition; below 1: the default
	Assignment [][]int32 // the replicas of each partition
}

// CheckNew returns the error that Create would return for n.
func (r *Registry) CheckNew(n NewTopic) error {
	if err := CheckName(n.Name); err != nil {
		return err
	}
	if r.Named(n.Name) != nil {
		return refusal.New(ErrExists, "Topic '%s' already exists.", n.Name)
	}
	if !n.Internal && (n.Name == TransactionState || n.Name == ShareState) {
		return refusal.New(ErrInvalid, "Topic '%s' is internal: the broker creates it when it needs it.", n.Name)
	}
	if other := r.colliding(n.Name); other != "" && !n.Internal {
		return refusal.New(ErrInvalid, "Topic '%s' collides with existing topic: %s", n.Name, other)
	}
	if n.Partitions < 1 {
		return refusal.New(ErrPartitions, "Number of partitions was set to an invalid non-positive value.")
	}
	if !n.Internal && r.cordoned() {
		return fmt.Errorf("Unable to replicate the partition 1 time(s): %w", errCordoned)
	}
	if room := r.remainingPartitions(); int(n.Partitions) > room {
		return fmt.Errorf("%w: %d, this broker allows only %d more", ErrPartitions, n.Partitions, room)
	}
	return nil
}

// colliding returns the name of a topic that differs from name only in dots and underscores, or "". Metrics
// that replace dots by underscores could not tell the two apart.
func (r *Registry) colliding(name string) string {
	if !strings.ContainsAny(name, "._") {
		return ""
	}
	r.mu.RLock()
	defer r.mu.RUnlock()
	for other := range r.byName {
		if collide(name, other) {
			return other
		}
	}
	return ""
}

func collide(a, b string) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range len(a) {
		if a[i] != b[i] && (a[i] != '.' && a[i] != '_' || b[i] != '.' && b[i] != '_') {
			return false
		}
	}
	return true
}

// Create creates a topic. Clients can produce to it when Create returns.
func (r *Registry) Create(ctx context.Context, n NewTopic) (*Topic, error) {
	if r.cfg.Cluster {
		return r.proposeTopic(ctx, n)
	}
	if err := r.changes.lock(ctx); err != nil {
		return nil, err
	}
	defer r.changes.unlock()
	if err := r.CheckNew(n); err != nil {
		return nil, err
	}
	tm := r.recordOf(n)
	t := r.newTopicOf(tm)
	parts, err := r.makeTopic(ctx, t, tm)
	if meta.Failed(err) {
		return nil, fmt.Errorf("create topic %q: %w", n.Name, errors.Join(err, r.discard(t, parts)))
	}
	r.publish(t, parts)
	r.log.Info("topic created", "topic", t.Name, "topic_id", t.ID.String(), "partitions", n.Partitions)
	return t, err
}

// recordOf returns the record of a new topic, with a new id.
func (r *Registry) recordOf(n NewTopic) meta.Topic {
	tm := meta.Topic{Name: n.Name, Partitions: n.Partitions, Born: r.meta.Image().Incarnation, Internal: n.Internal, Configs: n.Configs}
	rand.Read(tm.ID[:])
	return tm
}

// makeTopic creates the topic's directories, then its record.
func (r *Registry) makeTopic(ctx context.Context, t *Topic, tm meta.Topic) ([]*Partition, error) {
	parts, err := r.extend(ctx, t, &tm)
	if err != nil {
		return nil, err
	}
	return parts, r.record(ctx, tm)
}

// AddPartitions adds partitions to a topic until it has n. In a cluster, assignment may list the new ones' replicas.
func (r *Registry) AddPartitions(ctx context.Context, name string, n int32, assignment [][]int32) error {
	if r.cfg.Cluster {
		return r.proposePartitions(ctx, name, n, assignment)
	}
	if err := r.changes.lock(ctx); err != nil {
		return err
	}
	defer r.changes.unlock()
	t := r.Named(name)
	if t == nil {
		return fmt.Errorf("%w: %q", ErrUnknown, name)
	}
	if err := r.CheckGrowth(t, n); err != nil {
		return err
	}
	tm, _ := r.meta.Image().Topics.Get(name)
	tm.Partitions = n
	parts, err := r.extend(ctx, t, &tm)
	if err != nil {
		return fmt.Errorf("add partitions to %q: %w", name, err)
	}
	err = r.record(ctx, tm)
	if meta.Failed(err) {
		return errors.Join(err, removeLogs(parts[len(t.Partitions()):]))
	}
	r.publish(t, parts)
	r.log.Info("partitions added", "topic", name, "partitions", n)
	return err
}

// CheckGrowth returns an error if t cannot grow to n partitions.
func (r *Registry) CheckGrowth(t *Topic, n int32) error {
	before := len(t.Partitions())
	switch {
	case int(n) == before:
		return refusal.New(ErrPartitions, "Topic already has %d partition(s).", n)
	case int(n) < before:
		return refusal.New(ErrPartitions, "The topic %s currently has %d partition(s); %d would not be an increase.", t.Name, before, n)
	case r.cordoned():
		return errCordoned
	}
	if room := r.remainingPartitions(); int(n)-before > room {
		return fmt.Errorf("%w: %d, this broker allows only %d more", ErrPartitions, n, room)
	}
	return nil
}

// Delete deletes a topic. Once its record is applied it stays deleted, even if its directory cannot be removed.
func (r *Registry) Delete(ctx context.Context, id ID) error {
	if r.cfg.Cluster {
		return r.proposeDeletion(ctx, id)
	}
	if err := r.changes.lock(ctx); err != nil {
		return err
	}
	defer r.changes.unlock()
	t := r.WithID(id)
	if t == nil {
		return ErrUnknown
	}
	err := r.record(ctx, meta.RemoveTopic{ID: id})
	if meta.Failed(err) {
		return err
	}
	r.remove(t)
	r.meta.KeepRoom()
	return err
}

// remove removes a topic that was deleted from the metadata.
func (r *Registry) remove(t *Topic) {
	r.mu.Lock()
	delete(r.byName, t.Name)
	delete(r.byID, t.ID)
	r.count -= len(t.Partitions())
	r.version.Add(1)
	r.mu.Unlock()
	r.cfg.Metrics.Forget(t.Metrics)
	r.log.Info("topic deleted", "topic", t.Name, "topic_id", t.ID.String())
	if err := r.discard(t, t.Partitions()); err != nil {
		// The topic is still deleted; the next start removes the remaining files.
		r.log.Warn("the directory of a deleted topic could not be removed", "topic", t.Name, "topic_id", t.ID.String(), "err", err)
	}
}

// discard closes the partitions of a topic and removes its directory.
func (r *Registry) discard(t *Topic, parts []*Partition) error {
	return errors.Join(removeLogs(parts), r.cfg.FS.RemoveAll(r.topicDir(t.ID)))
}

func removeLogs(parts []*Partition) error {
	var errs []error
	for _, p := range parts {
		if p.drop(seglog.ErrClosed); p.Log != nil {
			errs = append(errs, p.Log.Remove())
		}
	}
	return errors.Join(errs...)
}

// record stores a change in the metadata, even if the client has disconnected. The error [meta.ErrNotDurable] means
// that the record was applied, so the caller must complete the change before it returns that error.
func (r *Registry) record(ctx context.Context, record meta.Record) error {
	return r.meta.Apply(context.WithoutCancel(ctx), record)
}
