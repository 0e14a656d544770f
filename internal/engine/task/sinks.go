// SPDX-License-Identifier: Apache-2.0

package task

import (
	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/plan"
)

// sinks opens the outputs of a task's sinks, the operators that write to topics. A record passes these wrappers, each
// only if it is needed:
//
//  1. the application's interceptors (intercept.go);
//  2. the correction of a timestamp that is far ahead (future_timestamps.go);
//  3. the header by which the reader restores event-time order (event_order.go);
//  4. the check against the topic's retention (retention.go).
type sinks struct {
	sub          *plan.Sub
	interceptors []Interceptor
	outputs      *topicOutputs
	policy       *errorPolicy
	order        *eventOrder
	wall         *wallClock
	end          *endState
}

// open opens the output that a sink writes to, without interceptors.
func (sk *sinks) open(sink *plan.Node, topic string, partition int32) plan.Output {
	out, ok := sk.outputs.out.(SinkOutputs)
	if !ok {
		return sk.outputs.out.Output(topic)
	}
	return sk.clampFutureTimestamps(sink, sk.order.stamping(sink, topic, sk.outputs.open(out, Destination{
		Topic: topic, Partition: partition, KeySuffix: sink.KeySuffix,
		OnReject: func(r Rejected) (func() error, error) {
			order.Unstamp(&r.Record)
			return sk.policy.rejectedByBroker(sink, r)
		},
	})))
}
