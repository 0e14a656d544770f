// SPDX-License-Identifier: Apache-2.0

// Lateness counts each city's rides by the minute in which they began, without losing late records. A ride that arrives
// after its window has closed goes to a separate topic, with its key, value and timestamp. A nightly job or a person
// can handle it there.
//
//	go run ./examples/lateness
//	echo 'oslo:17' | kcat -P -b 127.0.0.1:9092 -X partitioner=murmur2_random -t rides -K:
//	kcat -C -b 127.0.0.1:9092 -t late-rides -f '%k %s %T\n'
//
// A window stays open for ten seconds of event time after its end.
package main

import (
	"fmt"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// The topics, keyed by city. A ride's value is its number.
var (
	Rides     = topic.Of[string, string]("rides")
	PerMinute = topic.Of[string, string]("rides-per-minute")
	LateRides = topic.Of[string, string]("late-rides")
)

func topology() *processor.Topology {
	t := processor.NewTopology("lateness")
	kstream.From(t, Rides).
		GroupByKey().
		Windowed(window.Tumbling(time.Minute).Grace(10*time.Second)).
		Late(func(late *kstream.KStream[string, string]) { late.To(LateRides) }).
		Emit(window.OnClose).
		Count("rides-per-minute", ktable.Retention(24*time.Hour)).
		MapTo(PerMinute, func(minute window.Key[string], n int64) (string, string) {
			return minute.Key, fmt.Sprintf("%s %d", minute.StartTime().Format("15:04"), n)
		})
	return t
}

func main() { millrace.Main(topology()) }
