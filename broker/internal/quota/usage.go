// SPDX-License-Identifier: Apache-2.0

package quota

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/metrics"
	"github.com/millrace/millrace/broker/internal/wire"
)

const (
	// networkTime is a flat charge per request for reading and sending. The real cost cannot be measured, because the
	// broker cannot tell its own work from waiting for the network.
	networkTime = 20 * time.Microsecond
	// maxWorkDebt limits the debt under a request time quota. A connection may always send one request per window, so
	// without a limit the debt could grow forever.
	maxWorkDebt = 10 * time.Second

	// fetchShare is the fraction of one second's quota that a single response may use.
	fetchShare = 0.5
	// fetchMaxWait is how long a fetch may wait in the queue, before jitter is added.
	fetchMaxWait = 2 * time.Second
	// maxFetchThrottle limits the throttle time of a fetch. It is short because some clients send no heartbeats while
	// they are throttled.
	maxFetchThrottle = time.Second
)

// A Usage counts one request while it is handled. A nil Usage has no quotas.
type Usage struct {
	client   Client
	key      kmsg.Key
	version  int16
	rejected bool // a topic change was rejected

	work  *metrics.Work // nil if request time has no quota
	since time.Time     // work before this time is already charged
}

// Begin returns the usage of a request whose handling begins, and the context for its handler.
func (c *Client) Begin(ctx context.Context, h wire.Header) (context.Context, *Usage) {
	u := &Usage{client: *c, key: kmsg.Key(h.Key), version: h.Version}
	if c.m.rate(requestTime, c.identity) > 0 {
		ctx, u.work = metrics.WithWork(ctx)
		u.since = time.Now()
	}
	return ctx, u
}

// FetchBytes returns the maximum bytes of records for one response.
func (u *Usage) FetchBytes() int {
	if u != nil {
		if rate := u.client.m.rate(fetched, u.client.identity); rate > 0 {
			return int(min(math.Ceil(rate*fetchShare), math.MaxInt32))
		}
	}
	return math.MaxInt32
}

// Fetch blocks until n bytes of records may be sent, and charges them. If it reports false, the response must have
// no records.
func (u *Usage) Fetch(ctx context.Context, n int) bool {
	if u == nil {
		return true
	}
	// Without jitter, consumers could fall into a pattern in which the same one always times out.
	return u.client.await(ctx, claim{kind: fetched, tokens: n, from: time.Now(), maxWait: fetchMaxWait + rand.N(fetchMaxWait)})
}

// Mutate charges partitions that are about to be created or deleted, or returns THROTTLING_QUOTA_EXCEEDED.
func (u *Usage) Mutate(partitions int) (err error) {
	if u == nil {
		return nil
	}
	u.client.m.with(mutated, u.client.identity, func(a *account, now time.Time) time.Duration {
		if a.debt(now) > 0 && !permissive(u.key, u.version) {
			u.rejected = true
			err = fmt.Errorf("%s is %v partitions per second: %w", kindNames[mutated], a.rate, kerr.ThrottlingQuotaExceeded)
		} else {
			a.take(now, float64(partitions))
		}
		return 0
	})
	return err
}

// Throttle charges the handler's work and sets the throttle time of resp, which may be nil. The argument parked is the
// time that the handler has recorded as waiting, which is not charged.
func (u *Usage) Throttle(resp kmsg.Response, parked time.Duration) {
	if u == nil {
		return
	}
	if u.work != nil {
		u.chargeWork(networkTime + u.work.Of(time.Since(u.since)-parked))
	}
	window := u.client.m.cfg.Load().Window
	d := u.throttleTime(requestTime, window)
	switch {
	case u.key == kmsg.Produce:
		d = max(d, u.throttleTime(produced, maxThrottle))
	case u.key == kmsg.Fetch || u.key == kmsg.ShareFetch:
		d = max(d, u.throttleTime(fetched, maxFetchThrottle))
	case u.key == kmsg.Metadata && u.rejected: // keep it short: the connection also serves existing topics
		d = max(d, u.throttleTime(mutated, window))
	case u.rejected || permissive(u.key, u.version):
		d = max(d, u.throttleTime(mutated, maxThrottle))
	}
	if r, ok := resp.(kmsg.SetThrottleResponse); ok && d > 0 {
		r.SetThrottle(int32((min(d, maxThrottle) + time.Millisecond - 1) / time.Millisecond))
	}
}

// End charges the work since [Usage.Throttle].
func (u *Usage) End() {
	if u != nil && u.work != nil {
		u.chargeWork(time.Since(u.since))
	}
}

func (u *Usage) chargeWork(d time.Duration) {
	u.client.m.with(requestTime, u.client.identity, func(a *account, now time.Time) time.Duration {
		a.take(now, 100*d.Seconds())
		a.forgive(now, maxWorkDebt)
		u.since = now
		return 0
	})
}

// throttleTime returns the throttle time for one kind of quota, up to a limit, and records it on the connection.
func (u *Usage) throttleTime(k kind, most time.Duration) time.Duration {
	return u.client.m.with(k, u.client.identity, func(a *account, now time.Time) time.Duration {
		d := min(a.backlog(now), most)
		u.client.conn.throttledUntil[k] = now.Add(d)
		return d
	})
}
