// SPDX-License-Identifier: Apache-2.0

package group

import (
	"cmp"
	"regexp"
	"slices"
)

// A Topic is the topic metadata that the coordinator needs.
type Topic struct {
	Name       string
	ID         [16]byte
	Partitions int32
}

// Topics is an immutable snapshot of all topics, safe for concurrent use. The assignors work on it.
type Topics struct {
	byName map[string]*Topic
	byID   map[[16]byte]*Topic
	names  []string // in order
}

// NewTopics returns a snapshot of topics, whose names and ids must be unique.
func NewTopics(topics []Topic) *Topics {
	t := &Topics{
		byName: make(map[string]*Topic, len(topics)),
		byID:   make(map[[16]byte]*Topic, len(topics)),
	}
	own := slices.Clone(topics)
	slices.SortFunc(own, func(a, b Topic) int { return cmp.Compare(a.Name, b.Name) })
	for i := range own {
		t.byName[own[i].Name], t.byID[own[i].ID] = &own[i], &own[i]
		t.names = append(t.names, own[i].Name)
	}
	return t
}

// noTopics is the empty snapshot, used until the coordinator is given one.
var noTopics = NewTopics(nil)

// A Sight reports whether a member has permission to see a topic. A nil Sight allows all topics.
type Sight func(topic string) bool

// matching returns the sorted names of the topics that match re and that the given [Sight] allows.
func (t *Topics) matching(re *regexp.Regexp, sees Sight) []string {
	var names []string
	for _, n := range t.names {
		if re.MatchString(n) && (sees == nil || sees(n)) {
			names = append(names, n)
		}
	}
	return names
}

// compileSubscription compiles a SubscribedTopicRegex so that it must match the whole topic name. The syntax is RE2 in
// both Kafka and Go.
func compileSubscription(expr string) (*regexp.Regexp, error) {
	if _, err := regexp.Compile(expr); err != nil {
		return nil, err // compile it alone first, because the parentheses below could hide an error
	}
	return regexp.Compile(`\A(?:` + expr + `)\z`)
}

// A topicsEvent gives the state machine a new snapshot of all topics. A group starts to use the snapshot at the next
// heartbeat of one of its members. The event has no reply.
type topicsEvent struct{ topics *Topics }

// needsTopics reports whether the outcome of ev depends on the topic snapshot.
func (c *core) needsTopics(ev event) bool {
	var id string
	switch e := ev.(type) {
	case consumerHeartbeatEvent, consumerDescribeEvent, streamsHeartbeatEvent, streamsDescribeEvent, shareHeartbeatEvent, shareDescribeEvent:
		return true
	case joinEvent:
		id = e.req.Group
	case syncEvent:
		id = e.req.Group
	case leaveEvent:
		id = e.req.Group
	case commitEvent:
		id = e.req.Group
	}
	g := c.groups[id]
	return g != nil && !g.classic()
}

func (e topicsEvent) apply(c *core) { c.topics = e.topics }
