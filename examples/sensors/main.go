// SPDX-License-Identifier: Apache-2.0

// Sensors computes a moving average per sensor, using windows that count records. After every 5 readings it emits the
// average of the last 20, starting with the 20th reading. A window that is not full a minute after its first reading is
// emitted as it is, so the last readings of a silent sensor are not lost.
//
//	go run ./examples/sensors
//	seq 1 60 | sed 's/^/boiler:/' | kcat -P -b 127.0.0.1:9092 -X partitioner=murmur2_random -t readings -K:
//	kcat -C -b 127.0.0.1:9092 -t averages -f '%k %s\n'
//
// The minute is measured in event time, which the readings of all sensors in the same partition advance.
package main

import (
	"fmt"
	"strconv"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// The topics, keyed by sensor. Readings are numbers as text.
var (
	Readings = topic.Of[string, string]("readings")
	Averages = topic.Of[string, string]("averages")
	Garbled  = "garbled-readings" // dead letters: readings that are not numbers
)

// A Sum is a number of readings and their sum.
type Sum struct {
	Count int64
	Total float64
}

// sums adds up readings. Each reading belongs to four overlapping windows. Because sums has a Merge function, the
// reading is added only once, to a partial sum that these windows share.
var sums = agg.Of(
	func() Sum { return Sum{} },
	func(s Sum, reading float64) Sum { return Sum{s.Count + 1, s.Total + reading} },
).Merge(func(a, b Sum) Sum { return Sum{a.Count + b.Count, a.Total + b.Total} })

func topology() *processor.Topology {
	t := processor.NewTopology("sensors")
	kstream.From(t, Readings).
		TryMapValues(func(text string) (float64, error) { return strconv.ParseFloat(text, 64) }).
		OnError(processor.DeadLetter(Garbled)).
		GroupByKey().
		CountWindows(window.Count(20).Every(5).OrAfter(time.Minute)).
		Aggregate("sums", sums).
		MapTo(Averages, func(w window.CountKey[string], s Sum) (string, string) {
			return w.Key, fmt.Sprintf("%.2f over %d", s.Total/float64(s.Count), s.Count)
		})
	return t
}

func main() { millrace.Main(topology()) }
