// SPDX-License-Identifier: Apache-2.0

// Traffic computes per-minute statistics for each endpoint of an HTTP service, from its JSON access log.
//
//	go run ./examples/traffic
//	echo '{"endpoint":"/cart","status":200,"ms":12.5}' | kcat -P -b 127.0.0.1:9092 -t requests
//	kcat -C -b 127.0.0.1:9092 -t minutes
//
// Each minute is emitted once, ten seconds after its end. Requests that arrive later go to late-requests. Records that
// cannot be decoded go to bad-requests, with the reason in their headers.
package main

import (
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// A Request is one line of the access log.
type Request struct {
	Endpoint string  `json:"endpoint"`
	Status   int     `json:"status"`
	Millis   float64 `json:"ms"`
}

// A Minute holds one endpoint's statistics for one minute.
type Minute struct {
	From     time.Time `json:"from"`
	Requests int       `json:"requests"`
	Errors   int       `json:"errors"` // server errors: status 500 and above
	Slowest  float64   `json:"slowest_ms"`
}

// The topics. The keys of Requests are ignored. Minutes is keyed by endpoint.
var (
	Requests     = topic.JSON[topic.NoKey, Request]("requests")
	LateRequests = topic.JSON[string, Request]("late-requests")
	Minutes      = topic.JSON[string, Minute]("minutes")
)

func topology() *processor.Topology {
	t := processor.NewTopology("traffic")
	kstream.From(t, Requests).
		GroupBy("by-endpoint", func(_ topic.NoKey, r Request) string { return r.Endpoint }).
		Windowed(window.Tumbling(time.Minute).Grace(10*time.Second)).
		Late(func(late *kstream.KStream[string, Request]) { late.To(LateRequests) }).
		Emit(window.OnClose).
		Aggregate("minutes", agg.Of(func() Minute { return Minute{} }, add)).
		MapTo(Minutes, func(w window.Key[string], m Minute) (string, Minute) {
			m.From = w.StartTime()
			return w.Key, m
		})
	return t
}

func add(m Minute, r Request) Minute {
	m.Requests++
	if r.Status >= 500 {
		m.Errors++
	}
	m.Slowest = max(m.Slowest, r.Millis)
	return m
}

// SourceIdleness closes a minute even if no more requests arrive.
var settings = processor.Config{
	OnDecodeError:  processor.DeadLetter("bad-requests"),
	SourceIdleness: 10 * time.Second,
}

func main() { millrace.MainWith(topology(), millrace.Config{Engine: settings}) }
