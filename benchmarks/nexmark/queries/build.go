// SPDX-License-Identifier: Apache-2.0

// Package queries has the queries of NEXMark as Millrace programs.
package queries

import (
	"fmt"

	"github.com/millrace/millrace/benchmarks/nexmark"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

type (
	person      = nexmark.Person
	auction     = nexmark.Auction
	bid         = nexmark.Bid
	terms       = nexmark.Terms
	offer       = nexmark.Offer
	sale        = nexmark.Sale
	recentSales = nexmark.RecentSales
	lot         = nexmark.Lot
	seller      = nexmark.Seller
	listing     = nexmark.Listing
	total       = nexmark.Total
	tally       = nexmark.Tally
	newcomer    = nexmark.Newcomer
	statistics  = nexmark.Statistics
	interest    = nexmark.Interest
)

// topics are the inputs. Persons and auctions are keyed by their ID, bids by their auction.
type topics struct {
	persons  topic.Topic[int64, person]
	auctions topic.Topic[int64, auction]
	bids     topic.Topic[int64, bid]
}

var programs = map[string]func(t *processor.Topology, in topics, out string){
	"q0":               passThrough,
	"q1":               conversion,
	"q2":               selection,
	"q2-early":         earlySelection,
	"q3":               localItems,
	"q4":               categoryPrices,
	"q5":               hotItems,
	"q6":               sellerPrices,
	"q7":               highestBid,
	"q8":               newSellers,
	"q9":               winningBids,
	"q11":              userSessions,
	"q12":              userWindows,
	"q17":              auctionStatistics,
	"q18":              lastBid,
	"table-join":       tableJoin,
	"foreign-key-join": foreignKeyJoin,
}

// Build adds the named query to t. It reads the topics that [nexmark.Kind.Topic] names for prefix, and writes
// the topic out.
func Build(t *processor.Topology, name, prefix, out string) error {
	program, ok := programs[name]
	if !ok {
		return fmt.Errorf("no query %q", name)
	}
	program(t, topics{
		persons:  topic.Of[int64, person](nexmark.Persons.Topic(prefix)),
		auctions: topic.Of[int64, auction](nexmark.Auctions.Topic(prefix)),
		bids:     topic.Of[int64, bid](nexmark.Bids.Topic(prefix)),
	}, out)
	return nil
}
