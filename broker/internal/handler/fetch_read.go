// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/broker/internal/isr"
	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/broker/internal/topics"
)

// startAt makes reading start at the given partition, which the size limits left without records in the previous fetch.
// It does nothing for a fetch session, because a session reorders its partitions itself.
func (f *fetchOp) startAt(starved *partKey) {
	if f.session != nil || starved == nil {
		return
	}
	f.first = max(0, slices.IndexFunc(f.parts, func(p fetchPart) bool { return p.partKey == *starved }))
}

// each calls fn for the partitions in the order they are read.
func (f *fetchOp) each(fn func(p *fetchPart)) {
	for i := range f.parts {
		fn(&f.parts[(f.first+i)%len(f.parts)])
	}
}

// read reads the partitions up to the size limits. The first batch is returned even if it exceeds the limits, because
// otherwise the consumer could never advance.
//
// The first result is the number of bytes to compare with MinBytes. If a partition has more data than its limit allows,
// the full limit is counted, even if fewer bytes were read. The second result is true if the response must be sent
// without waiting.
func (f *fetchOp) read() (size int, failed bool) {
	f.api.partitionReads.Add(uint64(len(f.parts)))
	left, found := f.maxBytes(), false
	f.each(func(p *fetchPart) {
		p.reset()
		limit := min(int(p.maxBytes), left)
		p.code = f.readPartition(p, limit, !found)
		n := p.bytes()
		left, found = left-n, found || n > 0
		if p.code == 0 && p.diverged == nil && max(p.offset, p.slice.NextOffset) < f.end(p) {
			n = max(n, limit)
		}
		size += n
		failed = failed || p.code != 0 || p.diverged != nil || p.preferred != 0
	})
	return size, failed
}

// bytes returns the size of the partition's batches in the response.
func (p *fetchPart) bytes() int { return p.slice.Len() + len(p.filler) }

// claimsFollower reports whether the request has a replica id, as the requests of followers do.
func (f *fetchOp) claimsFollower() bool {
	return f.req.Version < 15 && f.req.ReplicaID >= 0 || f.req.Version >= 15 && f.req.ReplicaState.ID >= 0
}

// reset clears the result of a partition.
func (p *fetchPart) reset() {
	p.slice.Release()
	p.code, p.hw, p.stable, p.logStart, p.diverged, p.aborted = 0, -1, -1, -1, nil, nil
	p.preferred, p.filler = 0, nil
}

// starved returns the first partition that has records but got none because of the size limits, or nil.
func (f *fetchOp) starved() *partKey {
	var first *partKey
	f.each(func(p *fetchPart) {
		if first == nil && p.code == 0 && p.diverged == nil && p.slice.Len() == 0 && p.offset < f.end(p) {
			k := p.partKey // a copy: it outlives the request
			first = &k
		}
	})
	return first
}

func (f *fetchOp) readPartition(p *fetchPart, limit int, minOne bool) (code int16) {
	if p.denied {
		return kerr.TopicAuthorizationFailed.Code
	}
	var gone error
	if p.part != nil {
		p.part = p.part.Current()
		gone = p.part.Gone()
	}
	part := p.part
	if part == nil || errors.Is(gone, seglog.ErrClosed) {
		if !byID(f.req) {
			return kerr.UnknownTopicOrPartition.Code
		}
		if f.api.topics.WithID(p.id) == nil {
			return kerr.UnknownTopicID.Code
		}
		return kerr.UnknownTopicOrPartition.Code
	}
	if f.claimsFollower() != f.follower || gone != nil {
		return kerr.NotLeaderForPartition.Code
	}
	if code := checkEpoch(part, max(p.leaderEpoch, -1)); code != 0 {
		return code
	}
	if f.follower {
		return f.readForFollower(p, limit, minOne)
	}
	if !part.Leads() && !f.readsFromFollower(p) {
		return kerr.NotLeaderForPartition.Code
	}
	// Load the byte count before the high watermark, so that a concurrent append is not missed.
	p.visibleBytes = part.VisibleBytes(f.committed())
	stable, hw, logStart := part.Stable(), part.HighWatermark(), part.Log.LogStartOffset()
	if f.api.cluster != nil && (p.offset > part.Log.LogEndOffset() || p.lastEpoch > part.Epoch) && f.api.cluster.Unconfirmed() {
		return kerr.NotLeaderForPartition.Code // the consumer may already have read from a newer leader
	}
	if diverges, code := p.diverges(); diverges || code != 0 {
		if code == 0 {
			p.hw, p.stable, p.logStart = hw, stable, logStart
		}
		return code
	}
	last := hw
	if f.api.cluster != nil { // the consumer may have seen a higher watermark on another broker
		last = part.Log.LogEndOffset()
	}
	if p.offset < logStart || p.offset > last {
		return kerr.OffsetOutOfRange.Code
	}
	if p.maxBytes < 0 || f.req.MaxBytes < 0 {
		return kerr.UnknownServerError.Code // Kafka's code
	}
	p.hw, p.stable, p.logStart = hw, stable, logStart
	if f.req.Rack != "" && part.Leads() {
		p.preferred, _ = part.Nearest(f.req.Rack, p.offset)
	}
	if p.preferred != 0 || p.offset >= f.end(p) || limit <= 0 && !minOne {
		return 0
	}
	s, err := part.Log.Slice(p.offset, max(limit, 0), f.end(p), minOne)
	if err == nil && f.committed() {
		if p.aborted, err = part.Log.Aborted(p.offset, s.NextOffset); err != nil {
			s.Release()
		}
	}
	if err != nil {
		f.api.logFetch(part, p.offset, err)
		p.hw, p.stable, p.logStart = -1, -1, -1
		return codeOf(err)
	}
	p.slice = s
	return 0
}

// logFetch logs an error of a read if it is a storage failure.
func (h *fetchAPI) logFetch(part *topics.Partition, offset int64, err error) {
	if !errors.Is(err, seglog.ErrOffsetOutOfRange) && !errors.Is(err, seglog.ErrClosed) {
		h.log.Error("fetch", "topic", part.Topic.Name, "partition", part.Index, "offset", offset, "err", err)
	}
}

// diverges reports whether the client has read records that this log does not have, and stores the end of the common
// part in p.diverged (KIP-595). For an epoch that this broker does not know yet, it returns OFFSET_OUT_OF_RANGE, as
// Kafka does.
func (p *fetchPart) diverges() (bool, int16) {
	if p.lastEpoch < 0 {
		return false, 0
	}
	epoch, end := p.part.Log.EndOffsetForEpoch(p.lastEpoch)
	switch {
	case epoch < 0 && p.lastEpoch > p.part.Epoch:
		return false, kerr.OffsetOutOfRange.Code
	case epoch == p.lastEpoch && end >= p.offset, epoch < 0:
		return false, 0
	}
	p.diverged = &isr.EpochEnd{Epoch: epoch, End: end}
	return true, 0
}
