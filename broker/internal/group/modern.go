// SPDX-License-Identifier: Apache-2.0

package group

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"hash/fnv"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A memberState is the progress of a consumer group member towards its target assignment. The values match Kafka's
// records.
//
//	         target lacks a partition it has
//	stable -----------------------------------> unrevoked
//	  ^  |                                       |    ^
//	  |  | target has a partition                |    | a newer target takes
//	  |  | that another member has               |    | more away
//	  |  +----------------> unreleased <---------+    |
//	  |                      |   |  revocation was    |
//	  +----------------------+   |  confirmed         |
//	   the others revoked it     +--------------------+
type memberState int8

const (
	memberStable     memberState = iota // owns its target assignment
	memberUnrevoked                     // must confirm that it has revoked partitions
	memberUnreleased                    // waits for partitions that other members still own
)

// modern is the state of a consumer group (KIP-848). All changes go through the setters in modern_emit.go, which emit a
// record for each change.
//
// A change of members, subscriptions or subscribed topics increments the group epoch. A target assignment (the targets)
// is then computed for the new epoch. Each member converges to its target through its own heartbeats (reconcile.go).
type modern struct {
	epoch           int32 // the group epoch; 0 before the first record
	hash            int64 // hash of the subscribed topics
	assignmentEpoch int32 // epoch of the targets; less than epoch if they are out of date
	assignmentTime  int64 // when the targets were computed, ms since the Unix epoch

	members map[string]*consumer   // by member id
	targets map[string]partitions  // by member id
	statics map[string]string      // instance id to member id
	owners  map[partitionID]string // the member that owns each partition, or has yet to revoke it
	regexes map[string][]string    // sorted topics that match each regular expression
	// topicFilters holds, for each regular expression, the topic permissions of its latest subscriber. It is not stored
	// in the log.
	topicFilters map[string]Sight
	seen         *Topics // the snapshot of all topics that hash and regexes were computed from
	oldMeta      bool    // the log has an obsolete keyPartitionMeta record
}

func newModern() *modern {
	return &modern{
		members:      make(map[string]*consumer),
		targets:      make(map[string]partitions),
		statics:      make(map[string]string),
		owners:       make(map[partitionID]string),
		topicFilters: make(map[string]Sight),
		regexes:      make(map[string][]string),
	}
}

type partitionID struct {
	topic     [16]byte
	partition int32
}

// partitions maps topic ids to sorted partitions. No list is empty.
type partitions map[[16]byte][]int32

// owned maps topic ids and partitions to the epoch in which each partition was assigned. No inner map is empty.
type owned map[[16]byte]map[int32]int32

// A consumer is one member of a consumer group. It is immutable, as are its maps: an update replaces it.
type consumer struct {
	consumerMeta
	consumerState
}

// consumerMeta is the metadata that a member sends about itself.
type consumerMeta struct {
	id               string
	instance         *string // group.instance.id of a static member
	rack             *string
	client           Client
	rebalanceTimeout time.Duration
	topics           []string // sorted, without duplicates
	regex            string   // "" if none
	assignor         *string
	classic          *classicMeta // nil if the member uses the consumer protocol
}

// classicMeta is the extra metadata of a member that uses the classic protocol.
type classicMeta struct {
	sessionTimeout time.Duration
	protocols      []kmsg.JoinGroupRequestProtocol // in order of preference
}

// consumerState is the reconciliation state of a member.
type consumerState struct {
	state         memberState
	epoch         int32 // the member epoch; -1 if the member must rejoin, -2 if it is static and has left for now
	previousEpoch int32 // the member may still use it if it missed a response
	assigned      owned
	revoking      owned // partitions that it has yet to revoke
}

// reconciled reports whether m has reached its target assignment for epoch.
func (m *consumer) reconciled(epoch int32) bool {
	return m.state == memberStable && m.epoch == epoch
}

// stateName returns the name of the state of a consumer group.
func (mod *modern) stateName() string {
	switch {
	case len(mod.members) == 0:
		return "Empty"
	case mod.epoch > mod.assignmentEpoch:
		return "Assigning"
	}
	for _, m := range mod.members {
		if !m.reconciled(mod.assignmentEpoch) {
			return "Reconciling"
		}
	}
	return "Stable"
}

// ids returns the ids of all members in order.
func (mod *modern) ids() []string { return slices.Sorted(maps.Keys(mod.members)) }

// topicsOf returns the topics that m subscribes to, by name or expression.
func (mod *modern) topicsOf(m *consumer) map[string]bool {
	topics := make(map[string]bool, len(m.topics))
	for _, t := range m.topics {
		topics[t] = true
	}
	for _, t := range mod.regexes[m.regex] {
		topics[t] = true
	}
	return topics
}

// subscription returns the topics that any member subscribes to.
func (mod *modern) subscription() map[string]bool {
	topics := make(map[string]bool)
	for _, m := range mod.members {
		maps.Copy(topics, mod.topicsOf(m))
	}
	return topics
}

// setTopicFilter records which topics the regular expression expr may match: the topics that the given [Sight] allows.
func (mod *modern) setTopicFilter(expr string, sees Sight) {
	if expr == "" || sees == nil {
		return
	}
	if mod.topicFilters[expr] == nil {
		mod.seen = nil // expr could not be resolved without a filter, so resolve again
	}
	mod.topicFilters[expr] = sees
}

// regexInUse reports whether a member subscribes to expr.
func (mod *modern) regexInUse(expr string) bool {
	for _, m := range mod.members {
		if m.regex == expr {
			return true
		}
	}
	return false
}

// metadataHash returns a hash that changes when a subscribed topic is created, is deleted or gains partitions. It is 0
// for no topics. Kafka uses a different hash. So if Kafka loads a group from this broker's records, it computes a new
// assignment once.
func (mod *modern) metadataHash(topics *Topics) int64 {
	return topics.hash(slices.Sorted(maps.Keys(mod.subscription())))
}

func (topics *Topics) hash(names []string) int64 {
	h := fnv.New64a()
	any := false
	for _, name := range names {
		t := topics.byName[name]
		if t == nil {
			continue
		}
		any = true
		h.Write([]byte(name))
		h.Write(t.ID[:])
		h.Write(binary.BigEndian.AppendUint32(nil, uint32(t.Partitions)))
	}
	if !any {
		return 0
	}
	return int64(h.Sum64())
}

// assignorName returns the assignor that most members ask for.
func (mod *modern) assignorName() string {
	votes := make(map[string]int)
	for _, m := range mod.members {
		if m.assignor != nil {
			votes[*m.assignor]++
		}
	}
	best := assignorNames[0]
	for _, name := range assignorNames {
		if votes[name] > votes[best] {
			best = name
		}
	}
	return best
}

// supports reports whether a classic-protocol member could join. It must have a protocol in common with all other
// classic-protocol members.
func (mod *modern) supports(protocolType string, protocols []kmsg.JoinGroupRequestProtocol) bool {
	if protocolType != consumerProtocol {
		return false
	}
	classics, know := 0, make(map[string]int)
	for _, m := range mod.members {
		if m.classic == nil {
			continue
		}
		classics++
		for _, p := range m.classic.protocols {
			know[p.Name]++
		}
	}
	return slices.ContainsFunc(protocols, func(p kmsg.JoinGroupRequestProtocol) bool {
		return know[p.Name] == classics
	})
}

func compareIDs(a, b [16]byte) int { return bytes.Compare(a[:], b[:]) }

// sortedIDs returns the keys of m in order.
func sortedIDs[V any](m map[[16]byte]V) [][16]byte {
	return slices.SortedFunc(maps.Keys(m), compareIDs)
}

func (p partitions) equal(o partitions) bool {
	return maps.EqualFunc(p, o, func(a, b []int32) bool { return slices.Equal(a, b) })
}

func (o owned) has(topic [16]byte, partition int32) bool {
	_, ok := o[topic][partition]
	return ok
}

func (o owned) put(topic [16]byte, partition, epoch int32) {
	if o[topic] == nil {
		o[topic] = make(map[int32]int32)
	}
	o[topic][partition] = epoch
}

// equal reports whether o and p have the same partitions and epochs.
func (o owned) equal(p owned) bool {
	return maps.EqualFunc(o, p, func(a, b map[int32]int32) bool { return maps.Equal(a, b) })
}

// partitions returns the partitions of o.
func (o owned) partitions() partitions {
	p := make(partitions, len(o))
	for id, of := range o {
		p[id] = slices.Sorted(maps.Keys(of))
	}
	return p
}

// each calls fn for all partitions in order.
func (o owned) each(fn func(topic [16]byte, partition, epoch int32)) {
	for _, id := range sortedIDs(o) {
		for _, p := range slices.Sorted(maps.Keys(o[id])) {
			fn(id, p, o[id][p])
		}
	}
}

// equalMeta reports whether m and o are equal.
func (m *consumerMeta) equalMeta(o *consumerMeta) bool {
	return m.id == o.id && equalPtr(m.instance, o.instance) && equalPtr(m.rack, o.rack) &&
		m.client == o.client && m.rebalanceTimeout == o.rebalanceTimeout &&
		slices.Equal(m.topics, o.topics) && m.regex == o.regex && equalPtr(m.assignor, o.assignor) &&
		(m.classic == nil) == (o.classic == nil) && (m.classic == nil || m.classic.equal(o.classic))
}

func (m *classicMeta) equal(o *classicMeta) bool {
	return m.sessionTimeout == o.sessionTimeout &&
		slices.EqualFunc(m.protocols, o.protocols, func(a, b kmsg.JoinGroupRequestProtocol) bool {
			return a.Name == b.Name && bytes.Equal(a.Metadata, b.Metadata)
		})
}

func (s *consumerState) equalState(o *consumerState) bool {
	return s.state == o.state && s.epoch == o.epoch && s.previousEpoch == o.previousEpoch &&
		s.assigned.equal(o.assigned) && s.revoking.equal(o.revoking)
}

func equalPtr[T cmp.Ordered](a, b *T) bool {
	return a == b || a != nil && b != nil && *a == *b
}

// inOrder yields the topics in order.
func (p partitions) inOrder() iter.Seq2[[16]byte, []int32] {
	return func(yield func([16]byte, []int32) bool) {
		for _, id := range sortedIDs(p) {
			if !yield(id, p[id]) {
				return
			}
		}
	}
}
