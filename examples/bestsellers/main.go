// SPDX-License-Identifier: Apache-2.0

// Bestsellers tells the three products that have sold best in each minute, while the minute goes on.
//
//	go run ./examples/bestsellers
//	echo '{"product":"tea","pieces":2}' | kcat -P -b 127.0.0.1:9092 -t sales
//	kcat -C -b 127.0.0.1:9092 -t bestsellers -K ' '
//
// The pieces are added up per product, in all partitions. Once a second the sums that have changed go on to the
// ranking of their minute. The last record of a minute in the topic is its result. A return is a sale of less than 0 pieces.
//
// A ranking is deleted after a day, in the store and by a tombstone in the topic.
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

// A Sale is so many pieces of a product: of one purchase, or of a minute.
type Sale struct {
	Product string `json:"product"`
	Pieces  int64  `json:"pieces"`
}

func pieces(s Sale) int64 { return s.Pieces }

// The topics. The keys of the bestsellers are minutes.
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

func minute(w window.Key[string], _ Sale) string {
	return time.UnixMilli(w.Start).UTC().Format(time.RFC3339)
}

func main() { millrace.Main(topology()) }
