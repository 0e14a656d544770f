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

// Fetch (1), versions 4-18: topics by name up to 12, by id from 13 on, with
// incremental sessions from 7 on (fetch_session.go). Followers send it too
// (fetch_followers.go).

// A fetching is a request while it is worked on.
type fetching struct {
	api      *fetchAPI
	req      *kmsg.FetchRequest
	session  *fetchSession // nil: none
	follower bool          // it comes from another broker of the cluster
	parked   bool          // it has waited, and is read again
	full     bool          // all partitions are answered, not only those with news
	kept     *[]fetchPart  // of spareParts
	parts    []fetchPart   // those asked for but the idle ones, in the order of the answer
	asked    int           // partitions, with the idle ones
	room     int           // the sum of their limits
	quota    int           // the most bytes that the quota of the client allows
	first    int           // the one that is read first; the others follow, round
}

// A partKey names a partition as the version of the request does: by the name or
// by the id of its topic.
type partKey struct {
	name      string
	id        topics.ID
	partition int32
}

// wanted is what a client asks of a partition.
type wanted struct {
	offset      int64
	maxBytes    int32
	leaderEpoch int32 // that the client knows, -1: none
	lastEpoch   int32 // of the last batch it has, -1: not said
	start       int64 // log start offset of a follower
}

func (w wanted) room() int { return max(int(w.maxBytes), 0) }

// fetchPart is one partition of a request and what is answered for it.
type fetchPart struct {
	partKey
	wanted
	part   *topics.Partition // nil: there is none
	member *sessionPart      // of the session; nil: without one
	seen   int64             // visibleBytes at the last read

	refused  bool // the client may not read it
	code     int16
	hw       int64
	stable   int64 // last stable offset
	logStart int64
	aborted  []seglog.Aborted // transactions that have records in slice
	nearest  int32            // the follower that a consumer is to read from; 0: none
	logEnd   int64            // up to which a follower may read
	held     bool             // a limit keeps records from a follower
	filler   []byte           // in place of slice, see [seglog.Log.Filler]
	diverged *isr.EpochEnd    // where the client's log and this one agree, if they don't in the end
	slice    seglog.Slice
}

func (h *fetchAPI) fetch(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.FetchRequest)
	resp := req.ResponseKind().(*kmsg.FetchResponse)
	if req.IsolationLevel != 0 && req.IsolationLevel != 1 {
		return refuseFetch(req, resp, kerr.UnknownServerError.Code) // Kafka's code
	}
	f, code := h.beginFetch(r.conn.Principal, req)
	if code != 0 {
		resp.ErrorCode = code
		return resp
	}
	starved, _ := r.conn.State.(*partKey) // by the last fetch without a session
	f.beginAt(starved)
	f.quota = r.usage.FetchBytes()
	f.authorize(r)
	size, failed := f.read()
	if !failed && size < f.minBytes() && req.MaxWaitMillis > 0 && f.asked > 0 {
		f.release()
		start := time.Now()
		f.park(ctx, size)
		r.conn.Timing.Waited(start)
		f.parked = true
		f.authorize(r)
		f.read()
	}
	f.charge(ctx, r)
	r.conn.State = f.starved()
	f.count()
	return f.finish(resp, r.conn.Listener)
}

// refuseFetch refuses a request as a whole, with the partitions that it names where
// they go by name.
func refuseFetch(req *kmsg.FetchRequest, resp *kmsg.FetchResponse, code int16) kmsg.Response {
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

// beginFetch finds what a request asks for, by itself or by its session. code is
// what refuses the session.
func (h *fetchAPI) beginFetch(principal string, req *kmsg.FetchRequest) (_ *fetching, code int16) {
	f := &fetching{api: h, req: req, full: req.SessionEpoch == firstEpoch || req.SessionEpoch == finalEpoch}
	f.follower = principal == server.Peer && h.cluster != nil
	if !f.full {
		return f, h.sessions.resume(f, principal)
	}
	if req.SessionID != 0 {
		h.sessions.remove(req.SessionID, principal)
	}
	for i := range req.Topics {
		f.asked += len(req.Topics[i].Partitions)
	}
	f.makeRoom(f.asked)
	eachWanted(req, func(k partKey, w wanted) {
		f.parts = append(f.parts, fetchPart{partKey: k, wanted: w, part: h.find(req, k)})
		f.room += w.room()
	})
	if req.SessionEpoch == firstEpoch {
		h.sessions.begin(f, principal)
	}
	return f, 0
}

// eachWanted calls fn for each partition that a request names.
func eachWanted(req *kmsg.FetchRequest, fn func(partKey, wanted)) {
	for i := range req.Topics {
		t := &req.Topics[i]
		for j := range t.Partitions {
			p := &t.Partitions[j]
			fn(keyOf(req, t.Topic, t.TopicID, p.Partition), wanted{p.FetchOffset, p.PartitionMaxBytes, p.CurrentLeaderEpoch, p.LastFetchedEpoch, p.LogStartOffset})
		}
	}
}

func keyOf(req *kmsg.FetchRequest, name string, id topics.ID, partition int32) partKey {
	if byID(req) {
		return partKey{id: id, partition: partition}
	}
	return partKey{name: name, partition: partition}
}

// byID tells whether a request names topics by their ids.
func byID(req *kmsg.FetchRequest) bool { return req.Version >= 13 }

// find returns the partition, or nil.
func (h *fetchAPI) find(req *kmsg.FetchRequest, k partKey) *topics.Partition {
	t, code := lookup(h.topics, byID(req), k.name, k.id)
	if code != 0 {
		return nil
	}
	return t.Partition(k.partition)
}

// charge waits until the quota of the client allows the records that were read. If that takes too long, the answer
// has none.
func (f *fetching) charge(ctx context.Context, r *request) {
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

// count adds the answer to the metrics of its topics. Records are counted by
// offsets, which is what the headers of batches claim but for compacted logs.
func (f *fetching) count() {
	for i := range f.parts {
		if p := &f.parts[i]; p.part != nil && p.slice.Len() > 0 && !f.follower {
			p.part.Topic.Metrics.Fetched(p.slice.Len(), p.slice.NextOffset-p.offset)
		}
	}
}

// release gives all slices back.
func (f *fetching) release() {
	for i := range f.parts {
		f.parts[i].slice.Release()
	}
}

// committed tells whether the client reads what is committed only.
func (f *fetching) committed() bool { return f.req.IsolationLevel == 1 }

// end is the offset that the client may read up to.
func (f *fetching) end(p *fetchPart) int64 {
	if f.follower {
		return p.logEnd
	}
	if f.committed() {
		return p.stable
	}
	return p.hw
}

// minBytes is how long an answer must be to be sent before the client's patience ends:
// no longer than the client's limits and the broker's own allow it to become.
func (f *fetching) minBytes() int {
	return min(int(f.req.MinBytes), max(min(f.room, f.maxBytes()), 1))
}

func (f *fetching) maxBytes() int { return min(int(f.req.MaxBytes), f.api.maxBytes, f.quota) }
