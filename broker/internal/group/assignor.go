// SPDX-License-Identifier: Apache-2.0

package group

import (
	"cmp"
	"slices"
)

// assignorNames lists the assignors of consumer groups, the default first. An assignor computes the target assignment,
// which members then reach step by step. To be sticky, an assignor stays close to the previous target assignment. It
// does not know which partitions the members own at the moment.
var assignorNames = []string{"uniform", "range"}

// A subscriber is a member as an assignor sees it.
type subscriber struct {
	id       string
	instance string // the member's instance id; "" if the member is not static
	topics   [][16]byte
	target   partitions // its previous target assignment
}

// A topicSize is the partition count of a subscribed topic.
type topicSize struct {
	id         [16]byte
	partitions int32
}

// assign returns the new target assignment of each subscriber, by member id. Both subscribers and topics are sorted by
// id, and every topic has a subscriber.
func assign(name string, subscribers []subscriber, topics []topicSize) map[string]partitions {
	var out map[string]partitions
	if name == "range" {
		out = assignRange(subscribers, topics)
	} else {
		out = assignUniform(subscribers, topics)
	}
	for _, target := range out {
		for id := range target {
			slices.Sort(target[id])
		}
	}
	return out
}

// assignRange gives each subscriber of a topic one range of its partitions. Static members come first, sorted by
// instance id, so topics with equal partition counts are assigned alike and static members keep their ranges across
// restarts.
func assignRange(subscribers []subscriber, topics []topicSize) map[string]partitions {
	order := slices.Clone(subscribers)
	slices.SortStableFunc(order, func(a, b subscriber) int {
		if (a.instance == "") != (b.instance == "") {
			return cmp.Compare(b.instance, a.instance)
		}
		return cmp.Or(cmp.Compare(a.instance, b.instance), cmp.Compare(a.id, b.id))
	})
	of := make(map[[16]byte][]string)
	out := make(map[string]partitions, len(order))
	for _, s := range order {
		out[s.id] = make(partitions)
		for _, t := range s.topics {
			of[t] = append(of[t], s.id)
		}
	}
	for _, t := range topics {
		ids := of[t.id]
		each, extra := int(t.partitions)/len(ids), int(t.partitions)%len(ids)
		next := int32(0)
		for i, id := range ids {
			n := each
			if i < extra {
				n++
			}
			for range n {
				out[id][t.id] = append(out[id][t.id], next)
				next++
			}
		}
	}
	return out
}

// uniform is the state of the uniform assignor, which spreads partitions as evenly as possible and moves as few as
// possible.
type uniform struct {
	out         map[string]partitions
	count       map[string]int
	subscribers map[[16]byte][]string // member ids by topic, sorted
}

func assignUniform(subscribers []subscriber, topics []topicSize) map[string]partitions {
	u := &uniform{
		out:         make(map[string]partitions, len(subscribers)),
		count:       make(map[string]int, len(subscribers)),
		subscribers: make(map[[16]byte][]string, len(topics)),
	}
	for _, s := range subscribers {
		u.out[s.id] = make(partitions)
		for _, t := range s.topics {
			u.subscribers[t] = append(u.subscribers[t], s.id)
		}
	}
	free := u.keep(subscribers, topics)
	if u.homogeneous(subscribers) {
		free = u.takeExcess(subscribers, topics, free)
	}
	// Assign partitions with the fewest subscribers first, while those subscribers still have capacity.
	slices.SortStableFunc(free, func(a, b partitionID) int {
		return cmp.Or(
			cmp.Compare(len(u.subscribers[a.topic]), len(u.subscribers[b.topic])),
			compareIDs(a.topic, b.topic),
			cmp.Compare(a.partition, b.partition),
		)
	})
	for _, p := range free {
		u.give(u.leastLoaded(p.topic), p)
	}
	for u.balance(topics) {
	}
	return u.out
}

// keep gives members their previous partitions and returns the partitions that had no owner.
func (u *uniform) keep(subscribers []subscriber, topics []topicSize) (free []partitionID) {
	had := make(map[partitionID]string)
	for _, s := range subscribers {
		for _, t := range s.topics {
			for _, p := range s.target[t] {
				had[partitionID{t, p}] = s.id
			}
		}
	}
	for _, t := range topics {
		for p := range t.partitions {
			at := partitionID{t.id, p}
			if id, ok := had[at]; ok {
				u.give(id, at)
			} else {
				free = append(free, at)
			}
		}
	}
	return free
}

func (u *uniform) give(id string, p partitionID) {
	u.out[id][p.topic] = append(u.out[id][p.topic], p.partition)
	u.count[id]++
}

// take removes and returns the partition of topic that member id received last.
func (u *uniform) take(id string, topic [16]byte) partitionID {
	of := u.out[id][topic]
	p := of[len(of)-1]
	if of = of[:len(of)-1]; len(of) > 0 {
		u.out[id][topic] = of
	} else {
		delete(u.out[id], topic)
	}
	u.count[id]--
	return partitionID{topic, p}
}

// homogeneous reports whether all members subscribe to the same topics.
func (u *uniform) homogeneous(subscribers []subscriber) bool {
	for _, of := range u.subscribers {
		if len(of) != len(subscribers) {
			return false
		}
	}
	return true
}

// takeExcess takes partitions from the members that have more than an equal share, and appends them to the given slice.
// If the partitions do not divide evenly, some members keep one extra. All members must subscribe to the same topics.
func (u *uniform) takeExcess(subscribers []subscriber, topics []topicSize, free []partitionID) []partitionID {
	total := len(free)
	for _, n := range u.count {
		total += n
	}
	share, extra := total/len(subscribers), total%len(subscribers)
	for _, s := range subscribers {
		most := share
		if u.count[s.id] > share && extra > 0 {
			most++
			extra--
		}
		for _, topic := range slices.Backward(topics) {
			for u.count[s.id] > most && len(u.out[s.id][topic.id]) > 0 {
				free = append(free, u.take(s.id, topic.id))
			}
		}
	}
	return free
}

// leastLoaded returns the subscriber of topic that has the fewest partitions.
func (u *uniform) leastLoaded(topic [16]byte) string {
	of := u.subscribers[topic]
	best := of[0]
	for _, id := range of[1:] {
		if u.count[id] < u.count[best] {
			best = id
		}
	}
	return best
}

// balance moves partitions from the most loaded to the least loaded members, topic by topic, and reports whether it
// moved any. It terminates because each move reduces the sum of the squared counts.
func (u *uniform) balance(topics []topicSize) (moved bool) {
	for _, t := range topics {
		for {
			to, from := u.leastLoaded(t.id), ""
			for _, id := range u.subscribers[t.id] {
				if len(u.out[id][t.id]) > 0 && (from == "" || u.count[id] > u.count[from]) {
					from = id
				}
			}
			if from == "" || u.count[from] <= u.count[to]+1 {
				break
			}
			u.give(to, u.take(from, t.id))
			moved = true
		}
	}
	return moved
}
