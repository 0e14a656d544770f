// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/engine/assign"
	core "github.com/millrace/millrace/internal/engine/kafkaio/member"
)

// Balancing configures how a member takes part in task assignment. Its callbacks run one at a time on a goroutine of
// the client, and must not block.
type Balancing struct {
	// Subs are the sub-topologies of this program. If empty, each topic is its own sub-topology.
	Subs []assign.Sub
	// Data returns what the member reports about itself in the next rebalance: its capacity, its local state and so on.
	// The balancer fills in Subs. It may be nil.
	Data func() assign.Data
	// OnAssignment is called with the data that the leader sends along with the partitions, before Assigned and Revoked are
	// called. It may be nil.
	OnAssignment func(assign.Assignment)
	// Gone is called on the group's leader with the instance ids of the static members that have left since the last
	// rebalance. It may be nil.
	Gone func(instances []string)
	// Config is used to assign tasks when this member leads the group.
	Config assign.Config
}

// balancer adapts the member state machine to [kgo.GroupBalancer]. It uses the "consumer" protocol type, so that
// Kafka's own tools can describe the group.
type balancer struct {
	cfg      Balancing
	instance string // the member's static instance id, or ""
	log      *slog.Logger
	client   atomic.Pointer[kgo.Client]

	mu       sync.Mutex
	core     *core.Core
	reported assign.Data // what the member reported in the last rebalance
}

func newBalancer(cfg *MemberConfig, log *slog.Logger) *balancer {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	b := &cfg.Balancing
	return &balancer{cfg: *b, instance: cfg.Instance, log: log, core: core.New(b.Subs, cfg.Topics, b.Config)}
}

// own records that the member has gained or released partitions.
func (b *balancer) own(parts []Partition, owned bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, p := range parts {
		if owned {
			b.core.Assigned(p)
		} else {
			b.core.Released(p)
		}
	}
}

// standing returns the member's id and generation, and whether it still owns its partitions: see [core.Core.Stands].
// franz-go cannot be trusted on the ownership. If a join fails with UNKNOWN_MEMBER_ID, franz-go joins under a new id
// and keeps the partitions, although other members may have owned them in between.
func (b *balancer) standing() (id string, generation int32, stands bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if cl := b.client.Load(); cl != nil {
		id, generation = cl.GroupMetadata()
	}
	return id, generation, b.core.Stands(id, generation)
}

// errForfeited aborts the client's rebalance, so that it reports its partitions as lost and joins again.
var errForfeited = fmt.Errorf("the member was out of the group since it got its partitions: %w", kerr.UnknownMemberID)

func (b *balancer) lost() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.core.Lost()
}

func (b *balancer) commit(offsets map[Partition]Position) *core.Commit {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.core.Commit(slices.Collect(maps.Keys(offsets))...)
}

func (b *balancer) subscribe(subs []assign.Sub, gone []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.core.Subscribe(subs, gone)
}

// OnNewClient implements [kgo.HookNewClient].
func (b *balancer) OnNewClient(cl *kgo.Client) { b.client.Store(cl) }

// ProtocolName implements [kgo.GroupBalancer].
func (b *balancer) ProtocolName() string { return core.ProtocolName }

// IsCooperative implements [kgo.GroupBalancer].
func (b *balancer) IsCooperative() bool { return true }

// JoinGroupMetadata implements [kgo.GroupBalancer].
func (b *balancer) JoinGroupMetadata(topics []string, owned map[string][]int32, generation int32) []byte {
	if _, _, stands := b.standing(); !stands {
		owned = nil
	}
	var d assign.Data
	if b.cfg.Data != nil {
		d = b.cfg.Data()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reported = d
	return b.core.Join(topics, owned, generation, d)
}

// ParseSyncAssignment implements [kgo.GroupBalancer].
func (b *balancer) ParseSyncAssignment(bytes []byte) (map[string][]int32, error) {
	if _, _, stands := b.standing(); !stands {
		return nil, errForfeited
	}
	b.mu.Lock()
	a, err := b.core.Read(bytes)
	elsewhere := err == nil && b.hasStaleAddress(a.Data.View)
	b.mu.Unlock()
	switch {
	case err != nil:
		return nil, err
	case a.Skipped != nil:
		b.log.Warn("ignoring the user data of the assignment: it cannot be decoded", "err", a.Skipped)
		return a.Partitions, nil
	}
	if b.cfg.OnAssignment != nil {
		b.cfg.OnAssignment(a.Data)
	}
	if a.Again || elsewhere {
		b.rejoin()
	}
	return a.Partitions, nil
}

// hasStaleAddress reports whether the group's view has an old address for this member. A static member that restarts
// gets its previous assignment without a rebalance (KIP-345), so the other members would never learn its new address.
func (b *balancer) hasStaleAddress(v assign.View) bool {
	return b.instance != "" && slices.ContainsFunc(v.Hosts, func(h assign.Host) bool {
		return h.Instance == b.instance && (h.Address != b.reported.Address || h.Queries != b.reported.Queries)
	})
}

// rejoin makes the member join the group again.
func (b *balancer) rejoin() {
	if cl := b.client.Load(); cl != nil {
		cl.ForceRebalance()
	}
}

// MemberBalancer implements [kgo.GroupBalancer].
func (b *balancer) MemberBalancer(members []kmsg.JoinGroupResponseMember) (kgo.GroupMemberBalancer, map[string]struct{}, error) {
	joined := make([]core.Joined, len(members))
	for i, m := range members {
		joined[i] = core.Joined{ID: m.MemberID, Metadata: m.ProtocolMetadata}
		if m.InstanceID != nil {
			joined[i].Instance = *m.InstanceID
		}
	}
	b.mu.Lock()
	r := b.core.Gather(joined)
	b.mu.Unlock()
	for _, e := range r.Refused {
		b.log.Warn("a member of the group gets no tasks: its subscription cannot be decoded", "member", e.ID, "err", e)
	}
	topics := make(map[string]struct{}, len(r.Topics))
	for _, t := range r.Topics {
		topics[t] = struct{}{}
	}
	return &round{b, r}, topics, nil
}

// round is the leader's state for one rebalance.
type round struct {
	b *balancer
	r *core.Round
}

// Balance implements [kgo.GroupMemberBalancer].
func (r *round) Balance(topics map[string]int32) kgo.IntoSyncAssignment {
	b := r.b
	b.mu.Lock()
	d := r.r.Balance(topics)
	b.mu.Unlock()
	b.log.Debug("the group is balanced", "members", len(d.Plan.Shares), "again", d.Plan.FollowUp, "warming", d.Plan.Warming)
	if len(d.Plan.Gone) > 0 && b.cfg.Gone != nil {
		b.cfg.Gone(d.Plan.Gone)
	}
	if len(d.Unserved) > 0 {
		b.log.Warn("topics are not read for now: members run versions of the program that disagree on which sub-topology reads them", "topics", d.Unserved)
	}
	return encodedPlan{&d}
}

// encodedPlan encodes an assignment plan for the SyncGroup request.
type encodedPlan struct{ d *core.GroupAssignment }

// IntoSyncAssignment implements [kgo.IntoSyncAssignment].
func (d encodedPlan) IntoSyncAssignment() []kmsg.SyncGroupRequestGroupAssignment {
	data := d.d.Encode()
	out := make([]kmsg.SyncGroupRequestGroupAssignment, len(data))
	for i, s := range d.d.Plan.Shares {
		out[i] = kmsg.NewSyncGroupRequestGroupAssignment()
		out[i].MemberID, out[i].MemberAssignment = s.ID, data[i]
	}
	return out
}
