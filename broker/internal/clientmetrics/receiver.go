// SPDX-License-Identifier: Apache-2.0

package clientmetrics

import (
	"container/list"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

// codecs lists the compression codecs accepted for a push, best first.
var codecs = []int8{int8(recordbatch.CodecZstd), int8(recordbatch.CodecLZ4), int8(recordbatch.CodecGzip), int8(recordbatch.CodecSnappy)}

// A Receiver serves the requests of KIP-714 and is the Prometheus collector of the pushed values. It is safe for
// concurrent use.
type Receiver struct {
	maxPushBytes  int
	subscriptions atomic.Pointer[[]Subscription]
	descs
	unpacking sync.Mutex // one push at a time, because a small push may decompress to megabytes

	mu        sync.Mutex
	instances instances
}

// NewReceiver returns a receiver without subscriptions. maxPushBytes limits a push, both before and after
// decompression.
func NewReceiver(maxPushBytes int) *Receiver {
	r := &Receiver{maxPushBytes: maxPushBytes, descs: newDescs()}
	r.instances.byKey = make(map[instanceKey]*list.Element)
	r.Subscribe(nil)
	return r
}

// Subscribe replaces all subscriptions. Clients learn of them at their next request.
func (r *Receiver) Subscribe(all []Subscription) { r.subscriptions.Store(&all) }

// HasSubscriptions reports whether at least one subscription exists.
func (r *Receiver) HasSubscriptions() bool { return len(*r.subscriptions.Load()) > 0 }

// Ask returns the metrics that a client must push. The response asks for cumulative sums, which map to Prometheus
// counters and stay correct when a push is lost.
func (r *Receiver) Ask(now time.Time, c Client, req *kmsg.GetTelemetrySubscriptionsRequest) *kmsg.GetTelemetrySubscriptionsResponse {
	resp := req.ResponseKind().(*kmsg.GetTelemetrySubscriptionsResponse)
	id := req.ClientInstanceID
	if id == uuid.Nil {
		id = uuid.New()
	}
	c.instance = instanceText(id)
	o := planFor(&c, *r.subscriptions.Load())
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.instances.touch(now, &c, o).ask(now, o); err != nil {
		resp.ErrorCode = err.Code
		return resp
	}
	resp.ClientInstanceID, resp.SubscriptionID, resp.RequestedMetrics = id, o.id, o.metrics
	resp.PushIntervalMillis = int32(o.interval.Milliseconds())
	resp.AcceptedCompressionTypes, resp.TelemetryMaxBytes = codecs, int32(r.maxPushBytes)
	return resp
}

// Push keeps the values in req. An error is a [*kerr.Error].
func (r *Receiver) Push(now time.Time, c Client, req *kmsg.PushTelemetryRequest) error {
	if req.ClientInstanceID == uuid.Nil {
		return kerr.InvalidRequest
	}
	c.instance = instanceText(req.ClientInstanceID)
	o := planFor(&c, *r.subscriptions.Load())
	r.mu.Lock()
	rejected := r.instances.touch(now, &c, o).push(now, o, req)
	r.mu.Unlock()
	if rejected != nil {
		return rejected
	}
	values, err := r.unpack(req, o)
	switch {
	case errors.Is(err, seglog.ErrTooLarge):
		return kerr.TelemetryTooLarge
	case err != nil:
		return kerr.InvalidRecord
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	in := r.instances.touch(now, &c, o) // look it up again: it may have been evicted meanwhile
	if req.Terminating {
		in.expires = now.Add(minRetention)
	}
	values.inherit(in.report)
	r.instances.keep(in, values)
	r.instances.trim(now)
	return nil
}

func (r *Receiver) unpack(req *kmsg.PushTelemetryRequest, o plan) (report, error) {
	switch {
	case len(req.Metrics) > r.maxPushBytes:
		return report{}, seglog.ErrTooLarge
	case len(req.Metrics) == 0 || len(o.metrics) == 0:
		return newReport(), nil
	}
	r.unpacking.Lock()
	defer r.unpacking.Unlock()
	data, err := seglog.Decompress(recordbatch.Codec(req.CompressionType), req.Metrics, r.maxPushBytes)
	if err != nil {
		return report{}, err
	}
	return parse(data, o.wants)
}
