// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/isr"
	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/broker/internal/server"
	"github.com/millrace/millrace/broker/internal/topics"
)

// Fetch (1), versions 4-18. Topics are named by name up to version 12 and by id from 13. Incremental sessions exist
// from version 7 (fetch_session.go). Followers replicate with this request too (fetch_followers.go).

// A fetchOp is the state of one Fetch request while it is handled.
type fetchOp struct {
	api       *fetchAPI
	req       *kmsg.FetchRequest
	session   *fetchSession // nil: none
	follower  bool          // the sender is another broker of the cluster
	waited    bool          // the request has waited and is being read again
	full      bool          // the response lists all partitions, including unchanged ones
	pooled    *[]fetchPart  // from partsPool; the memory of parts
	parts     []fetchPart   // the partitions to read, in response order; omits idle ones (fetch_idle.go)
	partCount int           // number of requested partitions, including idle ones
	limitSum  int           // sum of the byte limits of all requested partitions
	quota     int           // maximum number of bytes that the client's quota allows
	first     int           // index in parts where reading starts; reading wraps around at the end
}

// A partKey identifies a partition by topic name or by topic id, depending on the version of the request.
type partKey struct {
	name      string
	id        topics.ID
	partition int32
}

// fetchParams are the parameters that a request gives for one partition.
type fetchParams struct {
	offset      int64
	maxBytes    int32
	leaderEpoch int32 // current leader epoch as the client knows it; -1: unknown
	lastEpoch   int32 // leader epoch of the client's last batch; -1: not given
	start       int64 // log start offset of a follower
}

func (w fetchParams) limit() int { return max(int(w.maxBytes), 0) }

// A fetchPart is one partition of a request, with its result.
type fetchPart struct {
	partKey
	fetchParams
	part         *topics.Partition // nil if the partition does not exist
	cached       *sessionPart      // entry in the fetch session; nil without a session
	visibleBytes int64             // [topics.Partition.VisibleBytes] at the last read

	denied    bool // the client may not read it
	code      int16
	hw        int64
	stable    int64 // last stable offset
	logStart  int64
	aborted   []seglog.Aborted // the aborted transactions that overlap the returned batches
	preferred int32            // preferred read replica for the consumer; 0: none
	logEnd    int64            // offset up to which a follower may read
	throttled bool             // a throttle or size limit withholds records from a follower
	filler    []byte           // an empty batch that is sent in place of slice; see [seglog.Log.Filler]
	diverged  *isr.EpochEnd    // if the client's log diverges from ours, the end of their common part
	slice     seglog.Slice
}

func (h *fetchAPI) fetch(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.FetchRequest)
	resp := req.ResponseKind().(*kmsg.FetchResponse)
	if req.IsolationLevel != 0 && req.IsolationLevel != 1 {
		return rejectFetch(req, resp, kerr.UnknownServerError.Code) // Kafka's code
	}
	f, code := h.beginFetch(r.conn.Principal, req)
	if code != 0 {
		resp.ErrorCode = code
		return resp
	}
	// Without a session, start with the partition that the size limits left empty in the connection's previous fetch.
	starved, _ := r.conn.State.(*partKey)
	f.startAt(starved)
	f.quota = r.usage.FetchBytes()
	f.authorize(r)
	size, failed := f.read()
	if !failed && size < f.minBytes() && req.MaxWaitMillis > 0 && f.partCount > 0 {
		f.release()
		start := time.Now()
		f.park(ctx, size)
		r.conn.Timing.Waited(start)
		f.waited = true
		f.authorize(r)
		f.read()
	}
	f.charge(ctx, r)
	r.conn.State = f.starved()
	f.count()
	return f.finish(resp, r.conn.Listener)
}

// rejectFetch rejects a whole request. In the versions that name topics by name, the response repeats the error for
// each partition.
func rejectFetch(req *kmsg.FetchRequest, resp *kmsg.FetchResponse, code int16) kmsg.Response {
	resp.ErrorCode = code
	for i := range req.Topics {
		if byID(req) {
			break
		}
		at := kmsg.NewFetchResponseTopic()
		at.Topic = req.Topics[i].Topic
		for j := range req.Topics[i].Partitions {
			ap := kmsg.NewFetchResponseTopicPartition()
			ap.Partition, ap.ErrorCode, ap.HighWatermark = req.Topics[i].Partitions[j].Partition, code, -1
			ap.AbortedTransactions, ap.RecordBatches = []kmsg.FetchResponseTopicPartitionAbortedTransaction{}, []byte{}
			at.Partitions = append(at.Partitions, ap)
		}
		resp.Topics = append(resp.Topics, at)
	}
	return resp
}

// beginFetch resolves the partitions of a request, from the request itself or from its session. A non-zero code is a
// session error.
func (h *fetchAPI) beginFetch(principal string, req *kmsg.FetchRequest) (_ *fetchOp, code int16) {
	f := &fetchOp{api: h, req: req, full: req.SessionEpoch == firstEpoch || req.SessionEpoch == finalEpoch}
	f.follower = principal == server.Peer && h.cluster != nil
	if !f.full {
		return f, h.sessions.resume(f, principal)
	}
	if req.SessionID != 0 {
		h.sessions.remove(req.SessionID, principal)
	}
	for i := range req.Topics {
		f.partCount += len(req.Topics[i].Partitions)
	}
	f.allocParts(f.partCount)
	eachRequested(req, func(k partKey, w fetchParams) {
		f.parts = append(f.parts, fetchPart{partKey: k, fetchParams: w, part: h.find(req, k)})
		f.limitSum += w.limit()
	})
	if req.SessionEpoch == firstEpoch {
		h.sessions.create(f, principal)
	}
	return f, 0
}

// eachRequested calls fn for each partition that a request names.
func eachRequested(req *kmsg.FetchRequest, fn func(partKey, fetchParams)) {
	for i := range req.Topics {
		t := &req.Topics[i]
		for j := range t.Partitions {
			p := &t.Partitions[j]
			fn(keyOf(req, t.Topic, t.TopicID, p.Partition), fetchParams{p.FetchOffset, p.PartitionMaxBytes, p.CurrentLeaderEpoch, p.LastFetchedEpoch, p.LogStartOffset})
		}
	}
}

func keyOf(req *kmsg.FetchRequest, name string, id topics.ID, partition int32) partKey {
	if byID(req) {
		return partKey{id: id, partition: partition}
	}
	return partKey{name: name, partition: partition}
}

// byID reports whether a request names topics by id.
func byID(req *kmsg.FetchRequest) bool { return req.Version >= 13 }

// find returns the partition, or nil.
func (h *fetchAPI) find(req *kmsg.FetchRequest, k partKey) *topics.Partition {
	t, code := lookup(h.topics, byID(req), k.name, k.id)
	if code != 0 {
		return nil
	}
	return t.Partition(k.partition)
}

// charge waits until the client's quota allows the records that were read. If the wait takes too long, charge drops the
// records from the response.
func (f *fetchOp) charge(ctx context.Context, r *request) {
	if r.usage == nil {
		return
	}
	defer r.conn.Timing.Waited(time.Now())
	n := 0
	f.each(func(p *fetchPart) { n += p.slice.Len() })
	if n > 0 && !r.usage.Fetch(ctx, n) {
		f.release()
		f.each(func(p *fetchPart) { p.aborted = nil })
	}
}

// count adds the response to the metrics of its topics. It counts records by their offsets, so the count is too high if
// compaction has removed records.
func (f *fetchOp) count() {
	for i := range f.parts {
		if p := &f.parts[i]; p.part != nil && p.slice.Len() > 0 && !f.follower {
			p.part.Topic.Metrics.Fetched(p.slice.Len(), p.slice.NextOffset-p.offset)
		}
	}
}

// release releases the log slices of all partitions.
func (f *fetchOp) release() {
	for i := range f.parts {
		f.parts[i].slice.Release()
	}
}

// committed reports whether the isolation level is read_committed.
func (f *fetchOp) committed() bool { return f.req.IsolationLevel == 1 }

// end returns the offset up to which the client may read.
func (f *fetchOp) end(p *fetchPart) int64 {
	if f.follower {
		return p.logEnd
	}
	if f.committed() {
		return p.stable
	}
	return p.hw
}

// minBytes returns the response size at which the fetch stops waiting for more records. It is the request's MinBytes,
// capped at the size that the client's and the broker's limits allow.
func (f *fetchOp) minBytes() int {
	return min(int(f.req.MinBytes), max(min(f.limitSum, f.maxBytes()), 1))
}

func (f *fetchOp) maxBytes() int { return min(int(f.req.MaxBytes), f.api.maxBytes, f.quota) }
