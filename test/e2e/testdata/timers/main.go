// SPDX-License-Identifier: Apache-2.0

// Timers sets a timer for the key of each record, to the time in its value. It writes the time of each timer that fires.
// The environment variable NAME is the application's name and the prefix of its topics.
package main

import (
	"os"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

func main() {
	name := os.Getenv("NAME")
	set := func(pc *processor.Context[int64, int64], r processor.Record[int64, int64]) error {
		return pc.Timers().Set("due", r.Value)
	}
	fire := func(pc *processor.Context[int64, int64], t processor.Timer[int64]) error {
		return pc.Forward(processor.Record[int64, int64]{Key: t.Key, Value: t.At, Timestamp: t.Timestamp})
	}
	t := processor.NewTopology(name)
	kstream.From(t, topic.Of[int64, int64](name+".in")).
		Process("wait", set, kstream.OnTimer(fire)).
		To(topic.Of[int64, int64](name + ".out"))
	millrace.Main(t)
}
