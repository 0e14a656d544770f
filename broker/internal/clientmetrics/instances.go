// SPDX-License-Identifier: Apache-2.0

package clientmetrics

import (
	"container/list"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Limits of all clients together.
const (
	maxInstances = 16384
	maxBytes     = 32 << 20
)

// shortestLife is how long a silent client is remembered at least, so that a scrape finds its last push.
const shortestLife = time.Minute

// An instanceKey has the principal, so that no user can replace the metrics of another.
type instanceKey struct{ principal, id string }

// An instance is one running client.
type instance struct {
	instanceKey
	clientID string
	expires  time.Time
	report   report // replaced, never changed
	pace
}

// A pace holds a client to the interval of its order.
type pace struct {
	order         int32
	askAt, pushAt time.Time // the earliest
	hasTerminated bool
}

// ask returns an error if the client asks for its order too soon.
func (p *pace) ask(now time.Time, o order) *kerr.Error {
	if now.Before(p.askAt) {
		return kerr.ThrottlingQuotaExceeded
	}
	p.askAt = now.Add(o.interval)
	return nil
}

// push returns an error if the client may not push req now.
func (p *pace) push(now time.Time, o order, req *kmsg.PushTelemetryRequest) *kerr.Error {
	switch {
	case p.hasTerminated:
		return kerr.InvalidRequest
	case now.Before(p.pushAt) && !req.Terminating:
		return kerr.ThrottlingQuotaExceeded
	}
	p.askAt, p.pushAt, p.hasTerminated = now, now.Add(o.interval), req.Terminating
	switch { // after these errors the client asks again at once
	case req.SubscriptionID != o.id:
		return kerr.UnknownSubscriptionID
	case req.CompressionType < 0 || req.CompressionType > codecs[0]:
		return kerr.UnsupportedCompressionType
	}
	p.askAt = p.pushAt
	return nil
}

// instances are the clients that were heard of lately. At a limit, the one that was silent longest goes.
type instances struct {
	byKey  map[instanceKey]*list.Element
	recent list.List // of *instance, the latest first
	bytes  int       // of all reports

	dropped uint64 // values, at any limit
}

// touch returns the instance of a client, which it makes if it is missing.
func (s *instances) touch(now time.Time, c *Client, o order) *instance {
	key := instanceKey{validText(c.Principal), c.instance}
	e := s.byKey[key]
	if e == nil {
		e = s.recent.PushFront(&instance{instanceKey: key, clientID: label(c.ID)})
		s.byKey[key] = e
	}
	s.recent.MoveToFront(e)
	in := e.Value.(*instance)
	in.expires = now.Add(max(shortestLife, 3*o.interval))
	if in.order != o.id {
		in.pace = pace{order: o.id}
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
