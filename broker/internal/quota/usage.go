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
	// networkTime is charged per request for reading and sending, whose work can't be told from waiting.
	networkTime = 20 * time.Microsecond
	// maxWorkDebt bounds the debt of a client that is over its quota even with one request per window.
	maxWorkDebt = 10 * time.Second

	// fetchShare is the part of a second's quota that one response may have.
	fetchShare = 0.5
	// fetchPatience is the least time for which a fetch waits for its turn.
	fetchPatience = 2 * time.Second
	// maxFetchThrottle is short because some clients send no heartbeats while they are throttled.
	maxFetchThrottle = time.Second
)

// A Usage counts one request while it is handled. A nil Usage has no quotas.
type Usage struct {
	client  Client
	key     kmsg.Key
	version int16
	refused bool // a topic change

	work  *metrics.Work // nil: request time has no quota
	since time.Time     // the work before it is charged
}

// Begin returns the usage of a request whose handling begins, and the context for its handler.
func (c *Client) Begin(ctx context.Context, h wire.Header) (context.Context, *Usage) {
	u := &Usage{client: *c, key: kmsg.Key(h.Key), version: h.Version}
	if c.m.rate(worked, c.who) > 0 {
		ctx, u.work = metrics.WithWork(ctx)
		u.since = time.Now()
	}
	return ctx, u
}

// FetchBytes returns the most bytes of records for one response.
func (u *Usage) FetchBytes() int {
	if u != nil {
		if rate := u.client.m.rate(fetched, u.client.who); rate > 0 {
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
	// With equal patience, consumers could fall into a rhythm in which the same one always gives up.
	return u.client.await(ctx, claim{kind: fetched, tokens: n, from: time.Now(), patience: fetchPatience + rand.N(fetchPatience)})
}

// Mutate charges partitions that are about to be created or deleted, or returns THROTTLING_QUOTA_EXCEEDED.
func (u *Usage) Mutate(partitions int) (err error) {
	if u == nil {
		return nil
	}
	u.client.m.with(mutated, u.client.who, func(a *account, now time.Time) time.Duration {
		if a.debt(now) > 0 && !permissive(u.key, u.version) {
			u.refused = true
			err = fmt.Errorf("%s is %v partitions per second: %w", kindNames[mutated], a.rate, kerr.ThrottlingQuotaExceeded)
		} else {
			a.take(now, float64(partitions))
		}
		return 0
	})
	return err
}

// Throttle charges the handler's work and sets the throttle time of resp, which may be nil. parked is the time
// for which the handler has waited by itself.
func (u *Usage) Throttle(resp kmsg.Response, parked time.Duration) {
	if u == nil {
		return
	}
	if u.work != nil {
		u.chargeWork(networkTime + u.work.Of(time.Since(u.since)-parked))
	}
	window := u.client.m.cfg.Load().Window
	d := u.tell(worked, window)
	switch {
	case u.key == kmsg.Produce:
		d = max(d, u.tell(produced, longest))
	case u.key == kmsg.Fetch || u.key == kmsg.ShareFetch:
		d = max(d, u.tell(fetched, maxFetchThrottle))
	case u.key == kmsg.Metadata && u.refused: // the connection also serves topics that exist
		d = max(d, u.tell(mutated, window))
	case u.refused || permissive(u.key, u.version):
		d = max(d, u.tell(mutated, longest))
	}
	if r, ok := resp.(kmsg.SetThrottleResponse); ok && d > 0 {
		r.SetThrottle(int32((min(d, longest) + time.Millisecond - 1) / time.Millisecond))
	}
}

// End charges the work since [Usage.Throttle].
func (u *Usage) End() {
	if u != nil && u.work != nil {
		u.chargeWork(time.Since(u.since))
	}
}

func (u *Usage) chargeWork(d time.Duration) {
	u.client.m.with(worked, u.client.who, func(a *account, now time.Time) time.Duration {
		a.take(now, 100*d.Seconds())
		a.forgive(now, maxWorkDebt)
		u.since = now
		return 0
	})
}

// tell returns the throttle time for one kind, and notes that the connection knows it.
func (u *Usage) tell(k kind, most time.Duration) time.Duration {
	return u.client.m.with(k, u.client.who, func(a *account, now time.Time) time.Duration {
		d := min(a.backlog(now), most)
		u.client.conn.told[k] = now.Add(d)
		return d
	})
}
