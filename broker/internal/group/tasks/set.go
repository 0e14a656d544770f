// SPDX-License-Identifier: Apache-2.0

package tasks

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// An ID names a task: one partition of all inputs of a subtopology.
type ID struct {
	Subtopology string
	Partition   int32
}

// Compare orders tasks by subtopology, then by partition.
func (id ID) Compare(other ID) int {
	return cmp.Or(cmp.Compare(id.Subtopology, other.Subtopology), cmp.Compare(id.Partition, other.Partition))
}

// A Role is what a member does with a task.
type Role int8

// The roles, from the weakest claim on a task to the strongest.
const (
	None    Role = iota
	Standby      // keeps a copy of the state
	Warmup       // builds a copy of the state, in order to become active once the copy has caught up
	Active       // processes records
)

// A Set has the tasks of one member.
type Set map[ID]Role

// NewSet builds a Set from the protocol's three task lists. A task in several lists gets the strongest role.
func NewSet(active, standby, warmup []kmsg.TaskIDs) Set {
	s := make(Set)
	for role, list := range [...][]kmsg.TaskIDs{Standby: standby, Warmup: warmup, Active: active} {
		for _, of := range list {
			for _, p := range of.Partitions {
				s[ID{of.SubtopologyID, p}] = Role(role)
			}
		}
	}
	return s
}

// List returns the tasks that have one of roles, in order. It never returns nil.
func (s Set) List(roles ...Role) []kmsg.TaskIDs {
	var ids []ID
	for id, role := range s {
		if slices.Contains(roles, role) {
			ids = append(ids, id)
		}
	}
	slices.SortFunc(ids, ID.Compare)
	list := []kmsg.TaskIDs{}
	for i, id := range ids {
		if i == 0 || ids[i-1].Subtopology != id.Subtopology {
			list = append(list, kmsg.TaskIDs{SubtopologyID: id.Subtopology})
		}
		last := &list[len(list)-1]
		last.Partitions = append(last.Partitions, id.Partition)
	}
	return list
}

// Lists is the inverse of [NewSet].
func (s Set) Lists() kmsg.StreamsAssignment {
	return kmsg.StreamsAssignment{ActiveTasks: s.List(Active), StandbyTasks: s.List(Standby), WarmupTasks: s.List(Warmup)}
}
