// SPDX-License-Identifier: Apache-2.0

package isr

import (
	"math"
	"slices"
	"time"

	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/internal/debug/mutant"
)

// Config configures a leader.
type Config struct {
	MaxLag time.Duration // replica.lag.time.max.ms
	// Broker returns a broker's registration from this broker's current metadata.
	Broker func(id int32) (meta.Broker, bool)
}

// A Member identifies a replica by its broker's id and epoch. The broker epoch changes with each restart.
type Member struct {
	ID    int32
	Epoch int64 // the broker epoch of its fetches (KIP-903); 0 before the first fetch
}

// A Proposal asks the controller to change the ISR. The controller bumps the partition epoch whether it accepts the
// proposal or not. So once the leader sees a higher partition epoch, it knows that the proposal is decided and cannot
// take effect later.
type Proposal struct {
	meta.PartitionID
	Epoch int32 // the partition epoch that it is based on
	ISR   []Member
}

// A Follower is a replica as its leader knows it.
type Follower struct {
	Member
	Start, End int64 // the offsets of its log; End is -1 until it has fetched from this leader

	caughtUp  time.Time // the follower has all records that the leader had at this time
	fetched   time.Time // its last fetch
	leaderEnd int64     // the leader's log end offset at that fetch
	waiting   time.Time // since when it has been requesting the same offset
	joining   bool      // it is not in the ISR but nearly in sync, so the high watermark waits for it
}

// joinTime is how long the high watermark waits for a follower outside the ISR. Without this wait, a follower under
// steady load might never reach the moving high watermark, and so never join the ISR.
const joinTime = time.Second

// A Leader leads one partition in one leader epoch.
type Leader struct {
	cfg       Config
	state     meta.Partition
	start     int64 // the offset at which the leader epoch begins
	hw        int64
	followers []Follower
	proposal  *Proposal // sent to the controller and not yet decided
}

// NewLeader returns the leader of a partition. end is the log end offset, and hw is an earlier high watermark of the
// partition.
func NewLeader(cfg Config, now time.Time, state meta.Partition, end, hw int64) *Leader {
	l := &Leader{cfg: cfg, start: end, hw: hw}
	l.SetState(now, state)
	return l
}

// SetState applies a newer state of the same leader epoch from the controller.
func (l *Leader) SetState(now time.Time, state meta.Partition) {
	if state.Epoch != l.state.Epoch {
		l.proposal = nil
	}
	l.state = state
	for _, id := range state.Replicas { // replicas are removed only with a new leader epoch
		if id != state.Leader && l.follower(id) == nil {
			l.followers = append(l.followers, Follower{Member: Member{ID: id}, End: -1, caughtUp: now, leaderEnd: math.MaxInt64})
		}
	}
}

func (l *Leader) follower(id int32) *Follower {
	for i := range l.followers {
		if l.followers[i].ID == id {
			return &l.followers[i]
		}
	}
	return nil
}

// Followers returns all other replicas. The slice is valid until the next change.
func (l *Leader) Followers() []Follower { return l.followers }

// Proposal returns the pending ISR change, or nil. The caller resends it until the controller has decided.
func (l *Leader) Proposal() *Proposal { return l.proposal }

// Fetched records a fetch by a follower whose log does not diverge from the leader's. start and end are the follower's
// log start and end offsets, and leaderEnd is the leader's log end offset. Fetched reports whether the fetch has led to
// a proposal to add the follower to the ISR.
func (l *Leader) Fetched(now time.Time, who Member, start, end, leaderEnd int64) (proposed bool) {
	f := l.follower(who.ID)
	if f == nil || who.Epoch < f.Epoch {
		return false
	}
	near := end >= min(leaderEnd, f.leaderEnd)
	if end >= leaderEnd {
		f.caughtUp = now
	} else if near {
		f.caughtUp = f.fetched
	}
	if end != f.End || near {
		f.waiting = now
	}
	f.Member, f.Start, f.End, f.fetched, f.leaderEnd = who, start, end, now, leaderEnd
	f.joining = near && now.Sub(f.caughtUp) < joinTime && !slices.Contains(l.state.ISR, f.ID) && l.eligible(f)
	if !f.joining || l.proposal != nil || end < l.hw || end < l.start {
		return false
	}
	l.propose(append(slices.Clone(l.state.ISR), f.ID))
	return true
}

// IsAt reports whether the last fetch of a follower was at an offset.
func (l *Leader) IsAt(who Member, end int64) bool {
	f := l.follower(who.ID)
	return f != nil && f.Member == who && f.End == end
}

// FetchedAgain records that a follower repeated its last fetch, at a time when the leader had no new records. Of a
// series of such fetches, the caller needs to report only the last.
func (l *Leader) FetchedAgain(at time.Time, who Member) {
	if f := l.follower(who.ID); f != nil && f.Member == who && f.End >= f.leaderEnd && at.After(f.fetched) {
		f.caughtUp, f.fetched = at, at
	}
}

func (l *Leader) eligible(f *Follower) bool {
	b, _ := l.cfg.Broker(f.ID)
	return b.Serves() && b.Epoch == f.Epoch
}

// Tick proposes to remove the followers that have lagged behind leaderEnd for MaxLag.
func (l *Leader) Tick(now time.Time, leaderEnd int64) {
	lags := func(id int32) bool {
		f := l.follower(id)
		return f != nil && f.End != leaderEnd && now.Sub(f.caughtUp) > l.cfg.MaxLag
	}
	for i := range l.followers {
		f := &l.followers[i]
		f.joining = f.joining && now.Sub(f.caughtUp) < joinTime && l.eligible(f)
	}
	if l.proposal != nil || !slices.ContainsFunc(l.state.ISR, lags) {
		return
	}
	rest := slices.DeleteFunc(slices.Clone(l.state.ISR), lags)
	l.propose(rest)
	if mutant.On(mutant.ISRWithoutController) {
		l.state.ISR = rest
	}
}

// Settled reports whether [Leader.Tick] can be skipped until the next append, fetch or state change. It can if no
// proposal is pending, no follower is about to join, and all ISR members are at leaderEnd.
func (l *Leader) Settled(leaderEnd int64) bool {
	return l.proposal == nil && !slices.ContainsFunc(l.followers, func(f Follower) bool {
		return f.joining || f.End != leaderEnd && slices.Contains(l.state.ISR, f.ID)
	})
}

func (l *Leader) propose(ids []int32) {
	l.proposal = &Proposal{PartitionID: l.state.PartitionID, Epoch: l.state.Epoch}
	for _, id := range ids {
		m := Member{ID: id}
		if f := l.follower(id); f != nil {
			m = f.Member
		}
		l.proposal.ISR = append(l.proposal.ISR, m)
	}
}

// Awaits reports whether the high watermark waits for a follower. It does if the follower is in the ISR, in a proposed
// ISR, or about to join.
func (l *Leader) Awaits(id int32) bool {
	if slices.Contains(l.state.ISR, id) {
		return true
	}
	if f := l.follower(id); f != nil && f.joining {
		return true
	}
	return l.proposal != nil && slices.ContainsFunc(l.proposal.ISR, func(m Member) bool { return m.ID == id })
}

// Advance updates and returns the high watermark, which never moves back. The argument local is the offset up to which
// the leader's own replica has acknowledged records.
func (l *Leader) Advance(local int64) int64 {
	if l.state.UnderMinISR() {
		return l.hw
	}
	for i := range l.followers {
		if f := &l.followers[i]; f.End < local && l.Awaits(f.ID) {
			local = f.End
		}
	}
	l.hw = max(l.hw, local)
	return l.hw
}

// KnowsHighWatermark reports whether the high watermark has reached every value that an earlier leader may have
// reported.
func (l *Leader) KnowsHighWatermark() bool { return l.hw >= l.start }

// stallTime is how long a follower must request the same offset before the batch there is suspected of damage.
const stallTime = time.Second

// Stalled returns an offset that a follower keeps requesting, which suggests that the batch there is damaged. Each
// follower is reported at most once per stallTime.
func (l *Leader) Stalled() (offset int64, ok bool) {
	for i := range l.followers {
		if f := &l.followers[i]; f.End < f.leaderEnd && f.fetched.Sub(f.waiting) >= stallTime {
			f.waiting = f.fetched
			return f.End, true
		}
	}
	return 0, false
}
