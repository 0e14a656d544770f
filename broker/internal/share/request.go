// SPDX-License-Identifier: Apache-2.0

package share

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/broker/internal/topics"
)

// A Request has the fields that ShareFetch and ShareAcknowledge have in common.
type Request struct {
	Group, Member string
	Epoch         int32 // the epoch of the share session
	Renews        bool  // acknowledgements may renew locks
	Parts         []Part
	Gone          <-chan struct{} // closed when the connection has ended and all its requests are handled
	// Authorize returns an error unless the client may read a topic.
	Authorize func(topic [16]byte) error
}

// A Part is a partition that a request names.
type Part struct {
	Partition
	Acks []Ack
}

func (r *Request) hasAcks() bool {
	return slices.ContainsFunc(r.Parts, func(p Part) bool { return len(p.Acks) > 0 })
}

// A Response is the result of a [Request].
type Response struct {
	LockDuration time.Duration
	Topics       [][]*Result   // the partitions of each topic
	Waited       time.Duration // the time spent waiting for records or for the quota
}

// A Result is the part of a response for one partition.
type Result struct {
	Partition
	Err, AckErr error
	Acquired    []Acquired
	Records     seglog.Slice // the caller releases it
}

// A call is a request in progress.
type call struct {
	*Request
	c        *Coordinator
	session  *session
	cfg      *conf.Share
	results  map[Partition]*Result
	authErrs map[[16]byte]error // the results of Authorize
}

func (c *Coordinator) newCall(ctx context.Context, r *Request) (*call, error) {
	s, cfg, err := c.enter(ctx, r)
	if err != nil {
		return nil, err
	}
	return &call{r, c, s, cfg, make(map[Partition]*Result), make(map[[16]byte]error)}, nil
}

// Acknowledge serves a ShareAcknowledge request. It returns once the acknowledgements are in the log.
func (c *Coordinator) Acknowledge(ctx context.Context, r *Request) (Response, error) {
	if r.Epoch == openingEpoch {
		return Response{}, kerr.InvalidShareSessionEpoch
	}
	call, err := c.newCall(ctx, r)
	if err != nil {
		return Response{}, err
	}
	call.acknowledge(ctx)
	return call.finish(ctx), nil
}

// result returns the result for p, adding it to the response if it is missing.
func (a *call) result(p Partition) *Result {
	if a.results[p] == nil {
		a.results[p] = &Result{Partition: p}
	}
	return a.results[p]
}

// find returns a partition that the client may read.
func (a *call) find(p Partition) (*topics.Partition, error) {
	err, ok := a.authErrs[p.Topic]
	if !ok {
		err = a.Authorize(p.Topic)
		a.authErrs[p.Topic] = err
	}
	if err != nil {
		return nil, err
	}
	return a.c.find(p)
}

func (a *call) acknowledge(ctx context.Context) {
	var valid []Part
	for _, p := range a.Parts {
		_, err := a.find(p.Partition)
		res := a.result(p.Partition)
		if res.AckErr = cmp.Or(res.AckErr, err, checkAcks(p.Acks, a.Renews)); res.AckErr == nil && len(p.Acks) > 0 {
			valid = append(valid, p)
		}
	}
	if len(valid) == 0 {
		return
	}
	// Ignore cancellation, because a client may disconnect right after its last acknowledgement.
	errs, err := ask(context.WithoutCancel(ctx), a.c, a.Group, func(c *core) ([]error, uint64) {
		errs := make([]error, len(valid))
		for i, p := range valid {
			errs[i] = kerr.UnknownTopicOrPartition
			if q := c.queue(key{a.Group, p.Partition}); q != nil {
				c.change(q, a.cfg, func() { errs[i] = q.acknowledge(c.now, a.Member, p.Acks, a.cfg) })
			}
		}
		return errs, c.seq
	})
	if err != nil {
		errs = slices.Repeat([]error{err}, len(valid))
	}
	for i, p := range valid {
		res := a.result(p.Partition)
		res.AckErr = cmp.Or(res.AckErr, errs[i])
	}
}

// finish closes the session if the request says so, and returns the response.
func (a *call) finish(ctx context.Context) Response {
	if a.Epoch == closingEpoch {
		a.c.leave(ctx, a.session)
	}
	resp := Response{LockDuration: a.cfg.LockDuration}
	all := slices.SortedFunc(maps.Values(a.results), func(a, b *Result) int { return a.compare(b.Partition) })
	for len(all) > 0 {
		n := 1
		for n < len(all) && all[n].Topic == all[0].Topic {
			n++
		}
		resp.Topics, all = append(resp.Topics, all[:n]), all[n:]
	}
	return resp
}
