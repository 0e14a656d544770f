// SPDX-License-Identifier: Apache-2.0

package conf

import (
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/clientmetrics"
	"github.com/millrace/millrace/broker/internal/refusal"
)

// subscriptionOptions are the options for the metrics that clients push (KIP-714).
var subscriptionOptions = []Option{
	{
		Subscription: "interval.ms", Type: typeInt, Default: "300000", rule: pushInterval,
		Doc: "How often clients push their metrics. They push at least every five minutes.",
	},
	{
		Subscription: "match", Type: typeList, rule: clientPatterns,
		Doc: "Patterns that must all match a client, such as client_id=billing-.*. Without patterns, all clients push.",
	},
	{
		Subscription: "metrics", Type: typeList,
		Doc: "Prefixes of the names of the metrics that clients push, or * for all.",
	},
	{
		Broker: "telemetry.max.bytes", Type: typeInt, Default: "1048576", min: 1, max: maxInt32, Fixed: true,
		Doc: "The maximum size of a push of a client's metrics, both compressed and uncompressed.",
	},
}

// ForSubscription converts the configs of a client metrics subscription to a [clientmetrics.Subscription].
func ForSubscription(set map[string]string) clientmetrics.Subscription {
	v := &values{Layers{Subscription: set, Defaults: &Defaults{}}, kmsg.ConfigResourceTypeClientMetrics}
	s := clientmetrics.Subscription{Metrics: Elements(v.string("metrics")), Interval: v.duration("interval.ms")}
	for _, text := range Elements(v.string("match")) {
		p, _ := clientmetrics.ParsePattern(text) // already validated
		s.Match = append(s.Match, p)
	}
	return s
}

func pushInterval(name, value string) error {
	if ms, _ := strconv.Atoi(value); ms < 100 || ms > 3_600_000 {
		return refusal.New(kerr.InvalidRequest, "Invalid value %d for %s, interval must be between 100 and 3600000 (1 hour)", ms, name)
	}
	return nil
}

func clientPatterns(_, value string) error {
	for _, text := range Elements(value) {
		if _, ok := clientmetrics.ParsePattern(text); !ok {
			return refusal.New(ErrInvalid, "Illegal client matching pattern: %s", text)
		}
	}
	return nil
}
