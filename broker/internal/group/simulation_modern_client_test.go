// SPDX-License-Identifier: Apache-2.0

package group

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// mixedClient is a process. What it has is what it would work on.
type mixedClient struct {
	name     string
	instance *string
	classic  bool
	id       string
	epoch    int32 // or generation
	has      map[partitionID]bool
	tell     bool // what it has is to be told with the next heartbeat
	stable   bool // classic: has synced
	leader   bool
	dealt    byte              // partitions of its last assignment as the leader
	assign   map[string][]byte // to send with the next sync, by the leader
	syncs    bool              // the next request is a sync
	regex    bool
	waiting  *mixedRequest
}

// crash makes c a new process, which may speak the other protocol.
func (w *mixed) crash(c *mixedClient) {
	w.fresh++
	*c = mixedClient{name: c.name, instance: c.instance, classic: !w.pure && w.rng.IntN(2) == 0, regex: w.rng.IntN(4) == 0, has: map[partitionID]bool{}}
	if !c.classic {
		c.id = fmt.Sprint(c.name, "-", w.fresh)
	}
}

func (w *mixed) leave(c *mixedClient) {
	if c.id == "" || c.waiting != nil {
		return
	}
	id, epoch := c.id, int32(epochLeave)
	if c.instance != nil && w.rng.IntN(2) == 0 {
		epoch = epochLeaveStatic
	}
	if c.classic {
		req := kmsg.NewPtrLeaveGroupRequest()
		req.Version, req.Group = 5, "g"
		m := kmsg.NewLeaveGroupRequestMember()
		m.MemberID, m.InstanceID = id, c.instance
		req.Members = append(req.Members, m)
		w.crash(c)
		w.send(nil, func(tk token) event { return leaveEvent{token: tk, req: req} })
		return
	}
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Version, req.Group, req.MemberID, req.MemberEpoch, req.InstanceID = 1, "g", id, epoch, c.instance
	w.crash(c)
	w.send(nil, func(tk token) event { return consumerHeartbeatEvent{token: tk, req: req} })
}

func (w *mixed) clientActs(c *mixedClient) {
	switch {
	case c.waiting != nil:
	case !c.classic:
		if c.epoch > 0 && w.rng.IntN(4) == 0 {
			w.commit(c, c, c.epoch)
			return
		}
		w.beatConsumer(c)
	case c.syncs:
		c.syncs = false
		req := syncRequest("g", c.id, c.epoch, nil)
		req.InstanceID = c.instance
		for _, other := range slices.Sorted(maps.Keys(c.assign)) {
			ga := kmsg.NewSyncGroupRequestGroupAssignment()
			ga.MemberID, ga.MemberAssignment = other, c.assign[other]
			req.GroupAssignment = append(req.GroupAssignment, ga)
		}
		w.send(c, func(tk token) event { return syncEvent{token: tk, req: req} })
	case c.stable && w.rng.IntN(3) == 0:
		w.commit(c, c, c.epoch)
	case c.stable:
		req := heartbeatRequest("g", c.id, c.epoch)
		req.InstanceID = c.instance
		w.send(c, func(tk token) event { return heartbeatEvent{token: tk, req: req} })
	default:
		w.joinClassic(c)
	}
}

// beatConsumer sends a heartbeat, in full now and then.
func (w *mixed) beatConsumer(c *mixedClient) {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Version, req.Group, req.MemberID, req.MemberEpoch, req.InstanceID = 1, "g", c.id, c.epoch, c.instance
	full := c.epoch == 0 || w.rng.IntN(10) == 0
	if full {
		req.RebalanceTimeoutMillis = 15_000
		req.SubscribedTopicNames = []string{"t"}
		if c.regex {
			req.SubscribedTopicNames, req.SubscribedTopicRegex = []string{}, kmsg.StringPtr("t+")
		}
	}
	if full || c.tell {
		req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		of := make(partitions)
		for p := range c.has {
			of[p.topic] = append(of[p.topic], p.partition)
		}
		for id, ps := range of.inOrder() {
			slices.Sort(ps)
			rt := kmsg.NewConsumerGroupHeartbeatRequestTopic()
			rt.TopicID, rt.Partitions = id, ps
			req.Topics = append(req.Topics, rt)
		}
		c.tell = false
	}
	w.send(c, func(tk token) event {
		return consumerHeartbeatEvent{token: tk, client: Client{c.name, "/10.0.0.1"}, req: req}
	})
}

// joinClassic sends a JoinGroup of an eager consumer: it lets go of all first.
func (w *mixed) joinClassic(c *mixedClient) {
	c.has = map[partitionID]bool{}
	w.fresh++
	req := joinRequest("g", c.id)
	req.RebalanceTimeoutMillis, req.Version, req.InstanceID = 15_000, 9, c.instance
	req.Protocols[0].Metadata = subscribe("t")
	if c.instance == nil && w.rng.IntN(3) == 0 {
		req.Version = 3
	}
	fresh := strconv.Itoa(w.fresh)
	w.send(c, func(tk token) event {
		return joinEvent{token: tk, client: Client{c.name, "/10.0.0.1"}, req: req, fresh: fresh}
	})
}

func (w *mixed) commit(to, c *mixedClient, epoch int32) {
	w.nextSent++
	req := commitRequest("g", c.id, epoch, "t", w.nextSent)
	req.Version, req.InstanceID = 9, c.instance
	w.send(to, func(tk token) event {
		return commitEvent{token: tk, req: req, names: []string{"t"}, codes: []int16{errNone}}
	})
}

func (w *mixed) deliver(r reply) {
	q := w.byToken[r.token]
	delete(w.byToken, r.token)
	if q == nil {
		w.t.Fatalf("request %d was answered twice: %s", r.token, describe(r.body))
	}
	c := q.client
	if c != nil && c.waiting != q {
		c = nil // it has crashed since
	}
	if c != nil {
		c.waiting = nil
	}
	switch b := r.body.(type) {
	case []fetched:
		at := slices.Index(w.commits, b[0].offset)
		if at < q.floor {
			w.t.Fatalf("fetched %d, number %d of %v, but number %d was known before", b[0].offset, at, w.commits, q.floor)
		}
		w.acked = max(w.acked, at)
	case *kmsg.OffsetCommitResponse:
		code := b.Topics[0].Partitions[0].ErrorCode
		at := slices.Index(w.commits, q.offset)
		if (at >= 0) != (code == errNone) {
			w.t.Fatalf("commit of %d was answered %s, and is number %d", q.offset, codeName(code), at)
		}
		w.acked = max(w.acked, at)
		w.learn(c, code)
	case *kmsg.HeartbeatResponse:
		w.learn(c, b.ErrorCode)
	case *kmsg.JoinGroupResponse:
		w.joined(c, b)
	case *kmsg.SyncGroupResponse:
		w.synced(c, b)
	case *kmsg.ConsumerGroupHeartbeatResponse:
		w.beaten(c, b)
	}
}

// learn has c react to an error as clients do.
func (w *mixed) learn(c *mixedClient, code int16) {
	if c == nil || code == errNone {
		return
	}
	c.stable = false
	switch code {
	case errRebalanceInProgress:
	case errStaleMemberEpoch: // of a commit: wait for the next heartbeat
	case errUnreleasedInstanceID:
		c.epoch, c.has = 0, map[partitionID]bool{}
	case errUnknownMemberID, errFencedMemberEpoch, errGroupIDNotFound, errIllegalGeneration:
		c.epoch, c.has, c.assign, c.syncs = 0, map[partitionID]bool{}, nil, false
		if c.classic {
			c.id = ""
		}
	case errFencedInstanceID:
		w.crash(c)
	default:
		w.t.Fatalf("client %+v got %s", *c, codeName(code))
	}
}

func (w *mixed) beaten(c *mixedClient, b *kmsg.ConsumerGroupHeartbeatResponse) {
	if c == nil {
		return
	}
	if b.ErrorCode != errNone {
		w.learn(c, b.ErrorCode)
		return
	}
	if b.MemberEpoch < c.epoch {
		w.t.Fatalf("%s: epoch %d after %d", c.id, b.MemberEpoch, c.epoch)
	}
	c.epoch = b.MemberEpoch
	if b.Assignment == nil {
		return
	}
	before := c.has
	c.has = map[partitionID]bool{}
	for _, t := range b.Assignment.Topics {
		for _, p := range t.Partitions {
			at := partitionID{t.TopicID, p}
			c.has[at] = true
			if !before[at] {
				w.grant(c, at)
			}
		}
	}
	c.tell = true
}

// grant: nobody who is still in the group works on what c is given.
func (w *mixed) grant(c *mixedClient, p partitionID) {
	w.granted++
	g := w.core.groups["g"]
	for _, other := range w.clients {
		if other == c || !other.has[p] || g == nil {
			continue
		}
		if g.modern != nil && g.modern.members[other.id] != nil && !w.passedOver(other) {
			w.t.Fatalf("%v is given to %s, but %s works on it\n%s", p, c.id, other.id, g.modern.dump())
		}
		if g.modern == nil && g.byID[other.id] != nil && other.epoch == c.epoch {
			w.t.Fatalf("%v is given to %s, but %s works on it in generation %d", p, c.id, other.id, c.epoch)
		}
	}
}

func (w *mixed) joined(c *mixedClient, b *kmsg.JoinGroupResponse) {
	if c == nil {
		return
	}
	if b.ErrorCode == errMemberIDRequired {
		c.id = b.MemberID
		return
	}
	if b.ErrorCode != errNone {
		w.learn(c, b.ErrorCode)
		return
	}
	c.id, c.epoch, c.leader, c.stable, c.syncs = b.MemberID, b.Generation, b.LeaderID == b.MemberID, false, true
	c.assign = nil
	if !c.leader || b.SkipAssignment {
		return
	}
	// The leader deals the partitions out, at random.
	byID := make(map[string][]int32)
	for p := range w.topics.byName["t"].Partitions {
		id := b.Members[w.rng.IntN(len(b.Members))].MemberID
		byID[id] = append(byID[id], p)
	}
	c.assign, c.dealt = make(map[string][]byte), w.size
	for id, of := range byID {
		a := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: "t", Partitions: of}}}
		c.assign[id] = a.AppendTo(nil)
	}
}

func (w *mixed) synced(c *mixedClient, b *kmsg.SyncGroupResponse) {
	if c == nil {
		return
	}
	if b.ErrorCode != errNone {
		w.learn(c, b.ErrorCode)
		return
	}
	c.stable = true
	assigned, _, ok := readAssignment(b.MemberAssignment)
	if !ok {
		w.t.Fatalf("assignment % x", b.MemberAssignment)
	}
	for _, a := range assigned {
		for _, p := range a.partitions {
			at := partitionID{w.topics.byName[a.topic].ID, p}
			c.has[at] = true
			w.grant(c, at)
		}
	}
}
