// SPDX-License-Identifier: Apache-2.0

// Package nexmark has the queries of NEXMark, a benchmark about an auction site, as Millrace programs. It also has
// a seeded generator of their input, and a naive computation of each result.
//
// benchmarks/peers/src/main/java/Nexmark.java has the same programs for Kafka Streams.
// docs/internals/nexmark.md says how they are compared, and where they differ from the suite's SQL.
package nexmark

import (
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// A Query is a program with what is needed to measure and check it.
type Query struct {
	Name, Title string
	Reads       []Kind
	Output      Output
	Events      int   // how many events of all kinds a full measurement generates
	Population  int64 // see [Generator]

	build func(t *processor.Topology, in topics, out string)
	naive func(g Generator, emit emitter)
}

// An Output says how the records of a query's output topic are to be read.
type Output uint8

// The kinds of output.
const (
	Stream  Output = iota // each record is a result
	Updates               // a table, with a record per update
	Folded                // a table, with a record per changed row and commit
)

// Queries returns all queries. The last two are not part of NEXMark.
func Queries() []Query {
	const million = 1_000_000
	bids, sales, sellers := []Kind{Bids}, []Kind{Bids, Auctions}, []Kind{Auctions, Persons}
	return []Query{
		{"q0", "pass-through", bids, Stream, 2 * million, 0, passThrough, naivePassThrough},
		{"q1", "currency conversion", bids, Stream, 2 * million, 0, conversion, naiveConversion},
		{"q2", "selection", bids, Stream, 4 * million, 0, selection, naiveSelection},
		{"q3", "local item suggestion", sellers, Updates, 8 * million, 0, localItems, naiveLocalItems},
		{"q4", "average price by category", sales, Folded, million / 2, 0, categoryPrices, naiveCategoryPrices},
		{"q5", "hot items", bids, Folded, million / 2, 0, hotItems, naiveHotItems},
		{"q6", "average price by seller", sales, Folded, million / 2, 0, sellerPrices, naiveSellerPrices},
		{"q7", "highest bid", bids, Folded, million, 0, highestBid, naiveHighestBid},
		{"q8", "new sellers", sellers, Updates, 4 * million, 0, newSellers, naiveNewSellers},
		{"q9", "winning bids", sales, Folded, million / 2, 0, winningBids, naiveWinningBids},
		{"q11", "user sessions", bids, Folded, million / 2, 0, userSessions, naiveUserSessions},
		{"q12", "bids by user and window", bids, Folded, million, 0, userWindows, naiveUserWindows},
		{"q17", "auction statistics", bids, Folded, million, 0, auctionStatistics, naiveAuctionStatistics},
		{"q18", "last bid", bids, Folded, million / 2, 0, lastBid, naiveLastBid},
		{"table-join", "auctions with their latest bid", sales, Updates, million / 2, 0, tableJoin, naiveTableJoin},
		{"foreign-key-join", "auctions with their seller", sellers, Updates, 2 * million, 10_000, foreignKeyJoin, naiveForeignKeyJoin},
	}
}

// topics are the inputs. Persons and auctions are keyed by their ID, bids by their auction.
type topics struct {
	persons  topic.Topic[int64, Person]
	auctions topic.Topic[int64, Auction]
	bids     topic.Topic[int64, Bid]
}

// Build adds the query to t. It reads the topics that [Kind.Topic] names for prefix, and writes the topic out.
func (q Query) Build(t *processor.Topology, prefix, out string) {
	q.build(t, topics{
		persons:  topic.Of[int64, Person](Persons.Topic(prefix)),
		auctions: topic.Of[int64, Auction](Auctions.Topic(prefix)),
		bids:     topic.Of[int64, Bid](Bids.Topic(prefix)),
	}, out)
}

// Expected computes the query's output without the engine, and calls emit with each encoded record. Of a table, only
// the last record of each key counts.
func (q Query) Expected(g Generator, emit func(key, value []byte)) { q.naive(g, emit) }
