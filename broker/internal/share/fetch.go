// SPDX-License-Identifier: Apache-2.0

package share

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/broker/internal/machine"
	"github.com/millrace/millrace/broker/internal/topics"
)

// A Fetch is a ShareFetch request.
type Fetch struct {
	Request
	Forget                []Partition
	MaxWait               time.Duration
	MinBytes, MaxBytes    int
	MaxRecords, BatchSize int64
	Exact                 bool // MaxRecords applies even if it splits a batch
	// Charge blocks until the client's quota allows n bytes of records. It reports false if the wait takes too long.
	Charge func(ctx context.Context, n int) bool
}

// A fetchCall is a fetch in progress.
type fetchCall struct {
	*call
	req     *Fetch
	sources []source // in the order in which they are read

	bytes   int // the size of the response so far
	records int64
	failed  bool // an error must be returned to the client at once
	waited  time.Duration
}

// A source is a partition that a fetch reads.
type source struct {
	Partition
	part *topics.Partition
}

// Fetch serves a ShareFetch request: it applies the acknowledgements, then waits for records and locks them.
func (c *Coordinator) Fetch(ctx context.Context, r *Fetch) (Response, error) {
	if r.Epoch == openingEpoch && r.hasAcks() {
		return Response{}, fmt.Errorf("a request that opens a share session can't acknowledge: %w", kerr.InvalidRequest)
	}
	call, err := c.newCall(ctx, &r.Request)
	if errors.Is(err, kerr.ShareSessionLimitReached) {
		start := time.Now()
		machine.Pause(ctx, r.MaxWait) // otherwise clients would retry at once
		return Response{Waited: time.Since(start)}, err
	}
	if err != nil {
		return Response{}, err
	}
	if r.hasAcks() {
		call.acknowledge(ctx)
	}
	f := fetchCall{call: call, req: r}
	if r.Epoch != closingEpoch {
		f.findSources()
	}
	if len(f.sources) > 0 && r.MaxRecords > 0 {
		f.await(ctx)
		f.charge(ctx)
	}
	resp := call.finish(ctx)
	resp.Waited = f.waited
	return resp, nil
}

// findSources updates the share session, and sets the partitions to read. A partition that does not exist is reported
// once and then removed from the session, so that such partitions cannot make the session grow without limit.
func (f *fetchCall) findSources() {
	all, first := f.c.update(f.session, f.Parts, f.req.Forget)
	var missing []Partition
	for i := range all {
		p := all[(first+i)%len(all)]
		part, err := f.find(p)
		if err == nil {
			f.sources = append(f.sources, source{p, part})
			continue
		}
		f.result(p).Err = err
		if _, err := f.c.find(p); err != nil {
			missing = append(missing, p)
		}
	}
	f.c.update(f.session, nil, missing)
	if f.Epoch == openingEpoch { // only a session's first response lists all partitions
		for _, p := range all {
			f.result(p)
		}
	}
}

// await tries to acquire records until it has some or MaxWait has passed.
func (f *fetchCall) await(ctx context.Context) {
	patient := f.req.MaxWait > 0 && f.req.MinBytes > 0
	if f.try(ctx, patient) || !patient {
		return
	}
	w := f.session.waiter
	for _, s := range f.sources {
		s.part.Watch(w)
		defer s.part.Unwatch(w)
	}
	timer := time.NewTimer(f.req.MaxWait)
	defer timer.Stop()
	for !f.try(ctx, patient) && patient {
		start := time.Now()
		select {
		case <-w.Wake:
		case <-timer.C:
			patient = false
		case <-f.session.ended:
		case <-ctx.Done():
		}
		f.waited += time.Since(start)
	}
}

// try acquires the records that are available now, and reports whether the fetch is finished. If patient is set, it
// acquires nothing until MinBytes are available.
func (f *fetchCall) try(ctx context.Context, patient bool) bool {
	if ctx.Err() != nil || !f.session.shared.reading.lock(ctx) {
		return true
	}
	defer f.session.shared.reading.unlock()
	if closed(f.session.ended) {
		return true
	}
	places, err := f.resolvePositions(ctx)
	if err != nil {
		for _, s := range f.sources {
			f.result(s.Partition).Err = err
		}
		return true
	}
	if patient && f.req.MinBytes > 1 && !f.enough(places) {
		return false
	}
	for i, s := range f.sources {
		if err := f.read(ctx, s, places[i]); err != nil {
			f.result(s.Partition).Err, f.failed = err, true
		}
	}
	return f.failed || f.records > 0
}

// charge waits for the client's quota. If the wait takes too long, the records are released and the delivery does not
// count.
func (f *fetchCall) charge(ctx context.Context) {
	start := time.Now()
	allowed := f.bytes == 0 || f.req.Charge(ctx, f.bytes)
	f.waited += time.Since(start)
	for _, s := range f.sources {
		res := f.results[s.Partition]
		if res == nil || res.Acquired == nil {
			continue
		}
		got := res.Acquired
		if allowed {
			s.part.Topic.Metrics.Fetched(res.Records.Len(), countOf(got))
			f.c.tally[nDelivered].Add(countOf(got))
			continue
		}
		res.Records.Release()
		res.Acquired = nil
		res.Err = f.c.do(context.WithoutCancel(ctx), f.Group, func(c *core) {
			if q := c.queue(key{f.Group, s.Partition}); q != nil {
				c.change(q, f.cfg, func() { q.undoAcquire(f.Member, got) })
			}
		})
	}
}

func countOf(got []Acquired) (n int64) {
	for _, g := range got {
		n += g.LastOffset - g.FirstOffset + 1
	}
	return n
}
