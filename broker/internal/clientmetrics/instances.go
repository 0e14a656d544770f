// SPDX-License-Identifier: Apache-2.0

package clientmetrics

import (
	"container/list"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Limits on the number of client instances that are kept, and on the total size of their metrics.
const (
	maxInstances = 16384
	maxBytes     = 32 << 20
)

// minRetention is the minimum time for which a silent client is kept, so that a scrape finds its last push.
const minRetention = time.Minute

// An instanceKey includes the principal, so that one user cannot replace the metrics of another.
type instanceKey struct{ principal, id string }

// An instance is one running client.
type instance struct {
	instanceKey
	clientID string
	expires  time.Time
	report   report // the client's latest metrics; replaced as a whole, never modified
	pace
}

// A pace enforces the push interval of a client's [plan], which is the union of the subscriptions that match the
// client.
type pace struct {
	planID        int32
	askAt, pushAt time.Time // the earliest times for the next subscription request and the next push
	hasTerminated bool
}

// ask returns an error if the client asks for its subscription too soon.
func (p *pace) ask(now time.Time, o plan) *kerr.Error {
	if now.Before(p.askAt) {
		return kerr.ThrottlingQuotaExceeded
	}
	p.askAt = now.Add(o.interval)
	return nil
}

// push returns an error if the client may not push req now.
func (p *pace) push(now time.Time, o plan, req *kmsg.PushTelemetryRequest) *kerr.Error {
	switch {
	case p.hasTerminated:
		return kerr.InvalidRequest
	case now.Before(p.pushAt) && !req.Terminating:
		return kerr.ThrottlingQuotaExceeded
	}
	p.askAt, p.pushAt, p.hasTerminated = now, now.Add(o.interval), req.Terminating
	switch { // after these errors the client may ask for its subscription again at once
	case req.SubscriptionID != o.id:
		return kerr.UnknownSubscriptionID
	case req.CompressionType < 0 || req.CompressionType > codecs[0]:
		return kerr.UnsupportedCompressionType
	}
	p.askAt = p.pushAt
	return nil
}

// instances holds the recently active clients. At a limit, the least recently active one is evicted.
type instances struct {
	byKey  map[instanceKey]*list.Element
	recent list.List // of *instance, most recent first
	bytes  int       // total of all reports

	dropped uint64 // values dropped at any limit
}

// touch marks a client as active and returns its instance, creating it if it is missing.
func (s *instances) touch(now time.Time, c *Client, o plan) *instance {
	key := instanceKey{validText(c.Principal), c.instance}
	e := s.byKey[key]
	if e == nil {
		e = s.recent.PushFront(&instance{instanceKey: key, clientID: label(c.ID)})
		s.byKey[key] = e
	}
	s.recent.MoveToFront(e)
	in := e.Value.(*instance)
	in.expires = now.Add(max(minRetention, 3*o.interval))
	if in.planID != o.id {
		in.pace = pace{planID: o.id}
		s.keep(in, report{})
	}
	s.trim(now)
	return in
}

func (s *instances) keep(in *instance, r report) {
	s.bytes += r.bytes - in.report.bytes
	s.dropped += uint64(r.dropped)
	in.report = r
}

// trim removes the oldest instances while they have expired or a limit is exceeded.
func (s *instances) trim(now time.Time) {
	for e := s.recent.Back(); e != nil; e = s.recent.Back() {
		in := e.Value.(*instance)
		if now.Before(in.expires) {
			if len(s.byKey) <= maxInstances && s.bytes <= maxBytes {
				return
			}
			s.dropped += uint64(len(in.report.values))
		}
		s.bytes -= in.report.bytes
		s.recent.Remove(e)
		delete(s.byKey, in.instanceKey)
	}
}

// live returns copies of the instances that have not expired.
func (s *instances) live(now time.Time) []instance {
	s.trim(now)
	var all []instance
	for _, e := range s.byKey {
		if in := e.Value.(*instance); now.Before(in.expires) {
			all = append(all, *in)
		}
	}
	return all
}
