// SPDX-License-Identifier: Apache-2.0

package meta

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
)

// NoLeader is the leader of a partition that is offline.
const NoLeader = -1

// A PartitionID names a partition.
type PartitionID struct {
	Topic ID    `json:"topic"`
	Index int32 `json:"index"`
}

// Compare orders partitions as [Image.Partitions] does.
func (id PartitionID) Compare(o PartitionID) int {
	return cmp.Or(bytes.Compare(id.Topic[:], o.Topic[:]), cmp.Compare(id.Index, o.Index))
}

func (id PartitionID) key() string {
	return string(binary.BigEndian.AppendUint32(id.Topic[:], uint32(id.Index)))
}

// Partition is the record that sets the replicas and the leader of a partition in a cluster. Its lists hold broker ids.
type Partition struct {
	PartitionID
	Epoch       int32 `json:"epoch"` // grows by one with each record
	Leader      int32 `json:"leader"`
	LeaderEpoch int32 `json:"leaderEpoch"`

	Replicas []int32 `json:"replicas"`           // the preferred leader first
	Adding   []int32 `json:"adding,omitempty"`   // replicas that a reassignment has added
	Removing []int32 `json:"removing,omitempty"` // replicas that are removed when the reassignment ends

	// ISR lists the in-sync replicas. The high watermark does not advance while there are fewer than MinISR.
	ISR    []int32 `json:"isr"`
	MinISR int32   `json:"minIsr"`
	// ELR are the eligible leader replicas (KIP-966). They left the ISR at a point when the high watermark had stopped
	// for lack of MinISR replicas, so they still have all committed records.
	ELR []int32 `json:"elr,omitempty"`
	// LastKnownELR lists the replicas that left the ELR through an unclean shutdown. Each may have lost the end of its
	// log.
	LastKnownELR []int32 `json:"lastKnownElr,omitempty"`
}

// Reassigning reports whether replicas are being added or removed.
func (r *Partition) Reassigning() bool { return len(r.Adding)+len(r.Removing) > 0 }

// UnderMinISR reports whether too few replicas are in sync to commit records.
func (r *Partition) UnderMinISR() bool { return len(r.ISR) < int(r.MinISR) }

// UnderReplicated reports whether a replica that the partition had before any reassignment is out of sync.
func (r *Partition) UnderReplicated() bool { return len(r.ISR) < len(r.Replicas)-len(r.Adding) }

func (r Partition) apply(m *Image) error {
	t, _ := m.TopicWithID(r.Topic)
	old, exists := m.Partition(r.PartitionID)
	switch {
	case r.Index < 0 || r.Index >= t.Partitions || len(r.Replicas) == 0:
		return fmt.Errorf("partition %d of topic %s with the replicas %v", r.Index, r.Topic, r.Replicas)
	case exists && (r.Epoch != old.Epoch+1 || r.LeaderEpoch < old.LeaderEpoch):
		return fmt.Errorf("%s-%d goes from epoch %d to %d, leader epoch %d to %d", t.Name, r.Index, old.Epoch, r.Epoch, old.LeaderEpoch, r.LeaderEpoch)
	}
	put(&m.Partitions, r.key(), r, true)
	return nil
}

// Partition returns the state of a partition in a cluster.
func (m *Image) Partition(id PartitionID) (Partition, bool) { return m.Partitions.Get(id.key()) }

// Alone returns the state of partition i of t on a broker without a cluster.
func (m *Image) Alone(t *Topic, i, node int32) Partition {
	only := []int32{node}
	return Partition{PartitionID: PartitionID{t.ID, i}, Leader: node, LeaderEpoch: m.Incarnation - t.Born, Replicas: only, ISR: only, MinISR: 1}
}
