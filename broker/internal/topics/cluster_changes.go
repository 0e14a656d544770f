// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/broker/internal/control"
	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/refusal"
)

// In a cluster a change consists only of metadata records. Each broker creates and removes its directories when it
// applies them.

// Factor returns the number of replicas that the partitions of a new topic get.
func (r *Registry) Factor(n NewTopic) int {
	switch {
	case len(n.Assignment) > 0:
		return len(n.Assignment[0])
	case n.Factor > 0:
		return n.Factor
	default:
		return max(1, min(r.cfg.DefaultReplicas, len(control.Takers(r.meta.Image()))))
	}
}

// Factor returns the number of replicas that further partitions of the topic get.
func (t *Topic) Factor() int {
	model := t.Partition(0).State()
	return len(model.Replicas) - len(model.Removing)
}

// withPartitions returns the metadata records of a topic and of its partitions, starting at the given partition index.
// If there is no assignment, the argument factor is the number of replicas of each partition.
func withPartitions(m *meta.Image, tm meta.Topic, first int32, assignment [][]int32, factor int) (_ []meta.Record, err error) {
	if len(assignment) == 0 {
		if assignment, err = control.Place(m, tm.Partitions-first, factor); err != nil {
			return nil, err
		}
	}
	if len(assignment) != int(tm.Partitions-first) {
		return nil, refusal.New(kerr.InvalidReplicaAssignment, "The topic's partitions have changed in the meantime.")
	}
	records := []meta.Record{tm}
	for i, replicas := range assignment {
		if err := control.CheckReplicas(replicas, control.Registered(m)); err != nil {
			return nil, err
		}
		if err := control.CheckFactor(replicas, factor); err != nil {
			return nil, err
		}
		records = append(records, control.NewPartition(m, meta.PartitionID{Topic: tm.ID, Index: first + int32(i)}, replicas))
	}
	return records, nil
}

func (r *Registry) proposeTopic(ctx context.Context, n NewTopic) (*Topic, error) {
	tm := r.recordOf(n)
	err := r.meta.Change(ctx, func(m *meta.Image) ([]meta.Record, error) {
		if err := r.CheckNew(n); err != nil {
			return nil, err
		}
		return withPartitions(m, tm, 0, n.Assignment, r.Factor(n))
	})
	if err != nil {
		return nil, err
	}
	r.log.Info("topic created", "topic", n.Name, "topic_id", tm.ID.String(), "partitions", n.Partitions, "replicas", r.Factor(n))
	if t := r.WithID(tm.ID); t != nil {
		return t, nil
	}
	return nil, fmt.Errorf("%w: %q was deleted immediately", ErrUnknown, n.Name)
}

func (r *Registry) proposePartitions(ctx context.Context, name string, n int32, assignment [][]int32) error {
	err := r.meta.Change(ctx, func(m *meta.Image) ([]meta.Record, error) {
		t := r.Named(name)
		if t == nil {
			return nil, fmt.Errorf("%w: %q", ErrUnknown, name)
		}
		if err := r.CheckGrowth(t, n); err != nil {
			return nil, err
		}
		tm, _ := m.Topics.Get(name)
		first := tm.Partitions
		tm.Partitions = n
		return withPartitions(m, tm, first, assignment, t.Factor())
	})
	if err == nil {
		r.log.Info("partitions added", "topic", name, "partitions", n)
	}
	return err
}

func (r *Registry) proposeDeletion(ctx context.Context, id ID) error {
	return r.meta.Change(ctx, func(m *meta.Image) ([]meta.Record, error) {
		if !m.HasTopic(id) {
			return nil, ErrUnknown
		}
		return []meta.Record{meta.RemoveTopic{ID: id}}, nil
	})
}
