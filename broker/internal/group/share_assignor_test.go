// SPDX-License-Identifier: Apache-2.0

package group

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testkit"
)

func TestShareAssignmentsAreWholeEvenAndSticky(t *testing.T) {
	for _, seed := range testkit.Seeds(t, 100) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		a, b := Topic{"a", [16]byte{1}, 1 + rnd.Int32N(8)}, Topic{"b", [16]byte{2}, 1 + rnd.Int32N(3)}
		n := int(a.Partitions + b.Partitions)
		topics, s := NewTopics([]Topic{a, b}), newShareGroup()
		for range 30 {
			delete(s.members, fmt.Sprint(rnd.IntN(30)))
			s.member(fmt.Sprint(rnd.IntN(30))).topics = []string{"a", "b", "missing"}
			readers, loads := map[partitionID]int{}, []int{}
			for id, target := range s.newTargets(topics) {
				s.members[id].target = target
				loads = append(loads, len(target[a.ID])+len(target[b.ID]))
				for topic, of := range target {
					for _, p := range of {
						readers[partitionID{topic, p}]++
					}
				}
			}
			if len(readers) != n || slices.Min(loads) < max(1, slices.Max(loads)-1) {
				t.Fatalf("seed %d: %d of %d partitions are read, members have %v", seed, len(readers), n, loads)
			}
			for p, got := range readers {
				if want := (len(loads) + n - 1) / n; got != want {
					t.Fatalf("seed %d: %v has %d readers, want %d", seed, p, got, want)
				}
			}
			for id, target := range s.newTargets(topics) {
				if !target.equal(s.members[id].target) {
					t.Fatalf("seed %d: the partitions of %s move without a change", seed, id)
				}
			}
		}
	}
}

func TestShareMembersGetOnlyTheirOwnTopics(t *testing.T) {
	a, b, s := Topic{"a", [16]byte{1}, 2}, Topic{"b", [16]byte{2}, 2}, newShareGroup()
	s.member("one").topics, s.member("both").topics = []string{"a"}, []string{"a", "b"}
	s.member("one").target = partitions{a.ID: {0, 1}, b.ID: {0}}
	got := s.newTargets(NewTopics([]Topic{a, b}))
	if !got["one"].equal(partitions{a.ID: {0}}) || !got["both"].equal(partitions{a.ID: {1}, b.ID: {0, 1}}) {
		t.Errorf("newTargets = %v", got)
	}
}
