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

// unreachableAfter is how long all brokers must have been silent before a failure marks them as unreachable.
const unreachableAfter = 2 * time.Second

// reachability tracks whether any broker is reachable. It is a hook of all clients of a [Kafka]. The brokers count as
// unreachable when a connection attempt or a request fails and no broker has responded for unreachableAfter. The next
// response makes them reachable again. An open connection proves nothing, because a dead one fails only when it is
// used.
type reachability struct {
	changed   func(cause error)
	throttled func(time.Duration)
	heard     atomic.Int64 // time of the last response, in ns since the Unix epoch

	mu          sync.Mutex
	unreachable atomic.Bool // changes under mu
}

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (r *reachability) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if err != nil {
		r.failed(err)
	}
}

// OnBrokerRead implements kgo.HookBrokerRead.
func (r *reachability) OnBrokerRead(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	switch {
	case errors.Is(err, io.EOF):
		r.failed(fmt.Errorf("the broker closes connections instead of responding: it may require SASL or TLS, or be stopping: %w", err))
	case err != nil:
	case key == kmsg.ApiVersions.Int16(), key == kmsg.SASLHandshake.Int16(), key == kmsg.SASLAuthenticate.Int16():
		// These responses prove nothing: a broker sends them even to a client that it then rejects.
	default:
		r.ok()
	}
}

// OnBrokerThrottle implements kgo.HookBrokerThrottle.
func (r *reachability) OnBrokerThrottle(_ kgo.BrokerMetadata, d time.Duration, _ bool) {
	if r.throttled != nil {
		r.throttled(d)
	}
}

func (r *reachability) failed(err error) {
	if time.Now().UnixNano()-r.heard.Load() >= int64(unreachableAfter) && !errors.Is(err, context.Canceled) {
		r.set(err)
	}
}

func (r *reachability) ok() {
	r.heard.Store(time.Now().UnixNano())
	if r.unreachable.Load() {
		r.set(nil)
	}
}

// set updates the state. If the state changes, set calls r.changed under the lock, so that changes are reported in
// order.
func (r *reachability) set(cause error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.unreachable.Load() == (cause != nil) {
		return
	}
	r.unreachable.Store(cause != nil)
	if r.changed != nil {
		r.changed(cause)
	}
}
