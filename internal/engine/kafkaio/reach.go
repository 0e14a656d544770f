// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// awayAfter is how long no broker has answered before a failed attempt to connect means that all are away.
const awayAfter = 2 * time.Second

// reach tells whether any broker can be reached. It is a hook of all clients of a link. The brokers are away once
// an attempt to connect or a request has failed and none has answered for awayAfter, and back with the next answer.
// Open connections do not count: one may be dead, and shows it only when it is used.
type reach struct {
	changed   func(cause error)
	throttled func(time.Duration)
	heard     atomic.Int64 // time of the last answer, ns since the Unix epoch

	mu   sync.Mutex
	away atomic.Bool // changes under mu
}

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (r *reach) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if err != nil {
		r.failed(err)
	}
}

// OnBrokerRead implements kgo.HookBrokerRead.
func (r *reach) OnBrokerRead(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	switch {
	case errors.Is(err, io.EOF):
		r.failed(fmt.Errorf("the broker closes connections instead of answering: it may want SASL or TLS, or be stopping: %w", err))
	case err != nil:
	case key == kmsg.ApiVersions.Int16(), key == kmsg.SASLHandshake.Int16(), key == kmsg.SASLAuthenticate.Int16():
		// a broker answers these even to a client that it refuses afterwards
	default:
		r.ok()
	}
}

// OnBrokerThrottle implements kgo.HookBrokerThrottle.
func (r *reach) OnBrokerThrottle(_ kgo.BrokerMetadata, d time.Duration, _ bool) {
	if r.throttled != nil {
		r.throttled(d)
	}
}

func (r *reach) failed(err error) {
	if time.Now().UnixNano()-r.heard.Load() >= int64(awayAfter) && !errors.Is(err, context.Canceled) {
		r.set(err)
	}
}

func (r *reach) ok() {
	r.heard.Store(time.Now().UnixNano())
	if r.away.Load() {
		r.set(nil)
	}
}

// set calls changed with a change, under the lock, so that changes are told in order.
func (r *reach) set(cause error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.away.Load() == (cause != nil) {
		return
	}
	r.away.Store(cause != nil)
	if r.changed != nil {
		r.changed(cause)
	}
}
