// SPDX-License-Identifier: Apache-2.0

// Clickstream groups each user's clicks into visits, using session windows. Clicks that are at most half an hour apart
// belong to one visit. A visit's pages are emitted once, when the visit ends.
//
//	go run ./examples/clickstream
//	printf 'ann:/home\nann:/cart\nbob:/home\n' | kcat -P -b 127.0.0.1:9092 -X partitioner=murmur2_random -t clicks -K:
//	kcat -C -b 127.0.0.1:9092 -t visits -f '%k %s\n'
//
// A visit ends when event time is 30 minutes past its last click, plus a grace period of 15 minutes. The clicks of all
// users advance event time, but the wall clock does not, so the two visits above stay open. An out-of-order click joins
// the visit that it belongs to, and can merge two visits into one.
package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// The topics, keyed by user. A click is a page that the user opened, and a visit is a one-line summary.
var (
	Clicks = topic.Of[string, string]("clicks")
	Visits = topic.Of[string, string]("visits")
)

// pages collects the pages of a visit. When two visits merge, the earlier visit's pages come first.
var pages = agg.Of(
	func() []string { return nil },
	func(seen []string, page string) []string { return append(slices.Clip(seen), page) },
).Merge(func(a, b []string) []string { return append(slices.Clip(a), b...) })

func topology() *processor.Topology {
	t := processor.NewTopology("clickstream")
	kstream.From(t, Clicks).
		GroupByKey().
		Sessions(window.Session(30*time.Minute).Grace(15*time.Minute)).
		Emit(window.OnClose).
		// Keep visits in the store for a day, so that they are still emitted if no clicks arrive for that long.
		Aggregate("visits", pages, ktable.Retention(24*time.Hour)).
		MapTo(Visits, summary)
	return t
}

// summary describes a visit in one line.
func summary(visit window.SessionKey[string], seen []string) (user, line string) {
	length := time.Duration(visit.End-visit.Start) * time.Millisecond
	return visit.Key, fmt.Sprintf("%d clicks in %s: %s", len(seen), length, strings.Join(seen, " "))
}

func main() { millrace.Main(topology()) }
