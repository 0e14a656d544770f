// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/broker/internal/isr"
)

// member returns the follower that has sent the request.
func (f *fetchOp) member() isr.Member {
	return isr.Member{ID: f.req.ReplicaState.ID, Epoch: f.req.ReplicaState.Epoch}
}

// readForFollower is readPartition for a follower, which may read up to the end of the log. The fetch offset also
// reports how much the follower has replicated.
func (f *fetchOp) readForFollower(p *fetchPart, limit int, minOne bool) (code int16) {
	part, who := p.part, f.member()
	if !part.Leads() || !slices.Contains(part.State().Replicas, who.ID) {
		return kerr.NotLeaderForPartition.Code
	}
	p.logStart, p.logEnd = part.Log.LogStartOffset(), part.Log.LogEndOffset()
	if at, diverges := isr.Diverges(part.Log, isr.EpochEnd{Epoch: p.lastEpoch, End: p.offset}); diverges {
		p.diverged = &at
		return 0
	}
	if p.offset <= p.logStart || p.offset > p.logEnd {
		if first := part.Log.FirstBatchOffset(); p.offset != first { // a follower must start at a batch boundary
			p.logStart = first
			return kerr.OffsetOutOfRange.Code
		}
	}
	if !f.waited {
		part.Fetched(who, p.start, p.offset)
	}
	p.hw, p.stable = part.HighWatermark(), part.Stable()
	throttle := &f.api.replicas.Outbound
	throttled := part.Topic.Config().LeaderThrottled.Has(part.Index, part.Leader) && !part.Awaits(who.ID)
	if throttled {
		limit = throttle.Allowed(limit)
	}
	if p.throttled = limit <= 0; p.throttled || p.offset == p.logEnd {
		p.logEnd = p.offset
		return 0
	}
	s, err := part.Log.Slice(max(p.offset, p.logStart), limit, p.logEnd, minOne)
	if err != nil {
		f.api.logFetch(part, p.offset, err)
		p.logStart = -1
		return codeOf(err)
	}
	if p.slice = s; s.Len() == 0 && s.NextOffset == p.logEnd {
		p.filler = part.Log.Filler(p.logEnd)
	}
	if throttled {
		throttle.Charge(s.Len())
	}
	return 0
}

// followerHasUpdate reports whether a waiting follower needs its response now. It does if there are new records or the
// log start offset has moved. If consumers may read from followers, a new high watermark counts too.
func (f *fetchOp) followerHasUpdate(p *fetchPart) bool {
	log, m := p.part.Log, p.cached
	return !p.throttled && log.LogEndOffset() > p.offset || m != nil && log.LogStartOffset() != m.sentStart.Load() ||
		m != nil && f.api.rack != "" && p.part.HighWatermark() != m.sentHW.Load()
}

// readsFromFollower reports whether a consumer that names its rack may read from this broker's follower replica of a
// partition (KIP-392). If the consumer's offset is out of range or diverges, the consumer must return to the leader.
func (f *fetchOp) readsFromFollower(p *fetchPart) bool {
	part := p.part
	if f.req.Rack == "" || !part.Follows() || !slices.Contains(part.State().ISR, f.api.nodeID) {
		return false
	}
	_, diverges := isr.Diverges(part.Log, isr.EpochEnd{Epoch: p.lastEpoch, End: p.offset})
	return !diverges && p.offset >= part.Log.LogStartOffset() && p.offset <= part.Log.LogEndOffset()
}
