// SPDX-License-Identifier: Apache-2.0

// Silence finds sensors that have stopped reporting: no reading for a minute after the last one.
//
//	go run ./examples/silence
//	echo 'boiler:71.5' | kcat -P -b 127.0.0.1:9092 -X partitioner=murmur2_random -t readings -K:
//	kcat -C -b 127.0.0.1:9092 -t silent -f '%k %s\n'
package main

import (
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/cep"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// The topics, keyed by sensor. A value in Silent is the sensor's last reading.
var (
	Readings = topic.Of[string, string]("readings")
	Silent   = topic.Of[string, string]("silent")
)

func any(string) bool { return true }

var silent = cep.Begin("last", any).NotFollowedBy("another", any).Within(time.Minute)

func topology() *processor.Topology {
	t := processor.NewTopology("silence")
	cep.Detect(kstream.From(t, Readings).GroupByKey(), "silent", silent, func(m cep.Match[string]) string {
		last, _ := m.Last("last")
		return last
	}).To(Silent)
	return t
}

func main() {
	// SourceIdleness advances event time even if every sensor is silent.
	millrace.MainWith(topology(), millrace.Config{Engine: processor.Config{SourceIdleness: 10 * time.Second}})
}
