// SPDX-License-Identifier: Apache-2.0

// Package nexmark defines NEXMark, a benchmark about an auction site: the events, a seeded generator, and a naive
// computation of each query's result.
//
// The programs for Millrace are in package queries, and those for Kafka Streams and Flink SQL are Nexmark.java and
// NexmarkFlink.java under benchmarks/peers. docs/internals/nexmark.md explains how they are compared, and where they
// differ from the suite's SQL.
package nexmark

// A Query describes the input and the expected output of one NEXMark query.
type Query struct {
	Name, Title string
	Reads       []Kind
	Output      Output
	Events      int   // how many events of all kinds a full measurement generates
	Population  int64 // see [Generator]

	naive func(g Generator, emit emitter)
}

// An Output defines how to interpret the records in a query's output topic.
type Output uint8

// The kinds of output.
const (
	Stream  Output = iota // each record is a result
	Updates               // a table, with a record per update
	Cached                // a table, with a record per changed row and commit
	Windows               // a table of windows, with a record when a window closes; Kafka Streams writes it as Cached
)

// Queries returns all queries. The last two are not part of NEXMark.
func Queries() []Query {
	const million = 1_000_000
	bids, sales, sellers := []Kind{Bids}, []Kind{Bids, Auctions}, []Kind{Auctions, Persons}
	return []Query{
		{"q0", "pass-through", bids, Stream, 2 * million, 0, naivePassThrough},
		{"q1", "currency conversion", bids, Stream, 2 * million, 0, naiveConversion},
		{"q2", "selection", bids, Stream, 4 * million, 0, naiveSelection},
		{"q2-early", "selection before values are decoded", bids, Stream, 4 * million, 0, naiveSelection},
		{"q3", "local item suggestion", sellers, Updates, 4 * million, 0, naiveLocalItems},
		{"q4", "average price by category", sales, Cached, 400_000, 0, naiveCategoryPrices},
		{"q5", "hot items", bids, Windows, 400_000, 0, naiveHotItems},
		{"q6", "average price by seller", sales, Cached, 400_000, 0, naiveSellerPrices},
		{"q7", "highest bid", bids, Windows, million, 0, naiveHighestBid},
		{"q8", "new sellers", sellers, Windows, 4 * million, 0, naiveNewSellers},
		{"q9", "winning bids", sales, Cached, 400_000, 0, naiveWinningBids},
		{"q11", "user sessions", bids, Windows, 400_000, 0, naiveUserSessions},
		{"q12", "bids by user and window", bids, Windows, million, 0, naiveUserWindows},
		{"q17", "auction statistics", bids, Cached, million, 0, naiveAuctionStatistics},
		{"q18", "last bid", bids, Cached, 400_000, 0, naiveLastBid},
		{"table-join", "auctions with their latest bid", sales, Updates, 400_000, 0, naiveTableJoin},
		{"foreign-key-join", "auctions with their seller", sellers, Updates, 2 * million, 10_000, naiveForeignKeyJoin},
	}
}

// Expected computes the query's output without the engine, and calls emit with each encoded record. If the output is a
// table, only the last record of each key counts.
func (q Query) Expected(g Generator, emit func(key, value []byte)) { q.naive(g, emit) }

// Open returns the keys that the output may lack: the windows of the generator's tail, which no event closes.
func (q Query) Open(g Generator) map[string]bool {
	if q.Output != Windows {
		return nil
	}
	open := map[string]bool{}
	q.naive(g, func(key, _ []byte) { open[string(key)] = true })
	g.Events, g.Tail = g.Events-g.Tail, 0
	q.naive(g, func(key, _ []byte) { delete(open, string(key)) })
	return open
}
