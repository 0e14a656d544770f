// SPDX-License-Identifier: Apache-2.0

// Bestsellers reports the three best-selling products of each minute, and updates the ranking during that minute.
//
//	go run ./examples/bestsellers
//	echo '{"product":"tea","pieces":2}' | kcat -P -b 127.0.0.1:9092 -t sales
//	kcat -C -b 127.0.0.1:9092 -t bestsellers -K ' '
//
// Sales are summed per product, across all partitions. Once a second, the sums that have changed update the ranking of
// their minute. The last record for a minute in the output topic is the final result. A returned product is a sale with
// a negative number of pieces.
//
// This shape spreads the work over all partitions. If one task can take all sales, agg.TopBy is simpler.
//
// After a day, a ranking is deleted from the store, and a tombstone is written to the topic.
package main

import (
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// A Sale is a quantity of a product: either one purchase or the total of a minute.
type Sale struct {
	Product string `json:"product"`
	Pieces  int64  `json:"pieces"`
}

func pieces(s Sale) int64 { return s.Pieces }

// The topics. Bestsellers is keyed by minute.
var (
	Sales       = topic.JSON[topic.NoKey, Sale]("sales")
	Bestsellers = topic.JSON[string, agg.Ranking[Sale]]("bestsellers")
)

func topology() *processor.Topology {
	t := processor.NewTopology("bestsellers")
	kstream.From(t, Sales).
		GroupBy("by-product", func(_ topic.NoKey, s Sale) string { return s.Product }).
		Windowed(window.Tumbling(time.Minute).Grace(10*time.Second)).
		Aggregate("sold", agg.Sum(pieces)).
		EmitEvery("sold-unsent", time.Second).
		MapRows(func(w window.Key[string], sum int64) opt.V[Sale] { return opt.Some(Sale{w.Key, sum}) }).
		GroupBy("by-minute", minute).
		Aggregate("rankings", agg.TopRows(3, pieces), ktable.Emit(window.OnCommit), ktable.Expire(24*time.Hour)).
		To(Bestsellers)
	return t
}

func minute(w window.Key[string], _ Sale) string { return w.StartTime().Format(time.RFC3339) }

func main() { millrace.Main(topology()) }
