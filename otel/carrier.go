// SPDX-License-Identifier: Apache-2.0

package otel

import (
	"slices"

	"go.opentelemetry.io/otel/propagation"

	"github.com/millrace/millrace/processor"
)

// A Carrier lets a propagator read and write the headers of a record. An operator that calls another service extracts
// the trace context like this:
//
//	ctx = propagator.Extract(ctx, otel.Carrier{Headers: &r.Headers})
type Carrier struct{ Headers *[]processor.Header }

var _ propagation.TextMapCarrier = Carrier{}

// Get returns the last value of a header, like Kafka's Headers.lastHeader, or "" if there is none.
func (c Carrier) Get(key string) string {
	for _, h := range slices.Backward(*c.Headers) {
		if h.Key == key {
			return string(h.Value)
		}
	}
	return ""
}

// Set replaces all values of a header with one value. It replaces the slice of headers instead of modifying it, because
// other records may share that slice.
func (c Carrier) Set(key, value string) {
	headers := make([]processor.Header, 0, len(*c.Headers)+1)
	for _, h := range *c.Headers {
		if h.Key != key {
			headers = append(headers, h)
		}
	}
	*c.Headers = append(headers, processor.Header{Key: key, Value: []byte(value)})
}

// Keys lists the names of the headers.
func (c Carrier) Keys() []string {
	keys := make([]string, len(*c.Headers))
	for i, h := range *c.Headers {
		keys[i] = h.Key
	}
	return keys
}
