// SPDX-License-Identifier: Apache-2.0

// Package statelog connects the coordinators to the partitions that hold their state.
//
// The group, share and transaction coordinators are state machines that know nothing of topics or replication. A
// [Store] gives each of them an internal topic as its log. [Transactions] starts the transaction coordinator on first
// use and writes its markers, on this broker or by a call to the partition's leader.
package statelog

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/millrace/millrace/broker/internal/cluster"
	"github.com/millrace/millrace/broker/internal/control"
	"github.com/millrace/millrace/broker/internal/machine"
	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/topics"
)

// The internal topics that hold the state of coordinators.
const (
	OffsetsTopic      = "__consumer_offsets"    // groups and their committed offsets
	TransactionsTopic = topics.TransactionState // transactional ids
	ShareTopic        = topics.ShareState       // share partitions
)

// MaxAppendBytes limits the total size of the keys and values that a coordinator appends at once. It is below Kafka's
// default batch size limit, which leaves room for the overhead of each record.
const MaxAppendBytes = 1_000_000

// A Store creates the internal topics and presents them as logs to the coordinators. Its fields must not change after
// the first use.
type Store struct {
	Topics  *topics.Registry
	Meta    *meta.Store
	Cluster *cluster.Member // nil on a single broker
	Logger  *slog.Logger

	NodeID      int32
	Replicas    int           // replication factor of internal topics, if there are enough brokers
	CallTimeout time.Duration // for one call to another broker
}

// stateSegmentBytes is segment.bytes of the internal topics. It is below Kafka's 100 MiB because the active segment
// cannot be compacted and must be read whenever the state is loaded.
const stateSegmentBytes = "16777216"

// Topic returns the named internal topic, and creates it if it is missing.
func (s *Store) Topic(ctx context.Context, name string, partitions int32) (*topics.Topic, error) {
	if t := s.Topics.Named(name); t != nil {
		return t, nil
	}
	t, err := s.Topics.Create(ctx, topics.NewTopic{
		Name: name, Partitions: partitions, Internal: true, Factor: min(s.Replicas, len(control.Takers(s.Meta.Image()))),
		Configs: map[string]string{"cleanup.policy": "compact", "compression.type": "producer", "segment.bytes": stateSegmentBytes},
	})
	if other := s.Topics.Named(name); other != nil && errors.Is(err, topics.ErrExists) { // another broker was faster
		return other, nil
	}
	return t, err
}

// Log returns an internal topic as the log of its coordinator.
func (s *Store) Log(t *topics.Topic) machine.Log {
	if s.Cluster != nil {
		return sharedLog{stateLog{t}}
	}
	return stateLog{t}
}

// CoordinatorOf returns the id of the broker that coordinates a group or a transactional id: the leader of the key's
// partition in an internal topic. The topic must exist.
func CoordinatorOf(all *topics.Registry, topic, key string) int32 {
	parts := all.Named(topic).Partitions()
	return parts[machine.PartitionFor(key, int32(len(parts)))].Leader
}
