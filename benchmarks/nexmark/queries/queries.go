// SPDX-License-Identifier: Apache-2.0

package queries

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/benchmarks/nexmark"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

const (
	period = 10 * time.Second // the size of windows, and the gap of sessions
	day    = 24 * time.Hour
)

var onCommit = ktable.Emit(window.OnCommit)

// passThrough is query 0: each bid is decoded and encoded.
func passThrough(t *processor.Topology, in topics, out string) {
	kstream.From(t, in.bids).To(topic.Of[int64, bid](out))
}

// conversion is query 1: each bid with its price in euros.
func conversion(t *processor.Topology, in topics, out string) {
	kstream.From(t, in.bids).
		MapValues(func(b bid) bid {
			b.Price = b.Price * 908 / 1000
			return b
		}).
		To(topic.Of[int64, bid](out))
}

// selection is query 2: the prices that are bid in a few auctions.
func selection(t *processor.Topology, in topics, out string) {
	kstream.From(t, in.bids).
		Filter(func(id int64, _ bid) bool { return id%123 == 0 }).
		MapValues(func(b bid) int64 { return b.Price }).
		To(topic.Of[int64, int64](out))
}

// earlySelection is query 2 with the condition in the source, which decodes only the bids that it selects.
func earlySelection(t *processor.Topology, in topics, out string) {
	kstream.From(t, in.bids, kstream.Only(func(id int64, _ processor.Headers) bool { return id%123 == 0 })).
		MapValues(func(b bid) int64 { return b.Price }).
		To(topic.Of[int64, int64](out))
}

// localItems is query 3: the auctions of one category whose seller lives in one of three states.
func localItems(t *processor.Topology, in topics, out string) {
	listings(
		kstream.From(t, in.auctions).Filter(func(_ int64, a auction) bool { return a.Category == 10 }),
		kstream.From(t, in.persons).Filter(func(_ int64, p person) bool { return p.State == "OR" || p.State == "ID" || p.State == "CA" }),
	).To(topic.Of[int64, listing](out))
}

// listings joins each auction with its seller. Both tables keep only the fields that the join reads.
func listings(auctions *kstream.KStream[int64, auction], persons *kstream.KStream[int64, person]) *ktable.KTable[int64, listing] {
	sellers := persons.MapValues(func(p person) seller { return seller{Name: p.Name, City: p.City, State: p.State} }).ToTable("sellers")
	return auctions.MapValues(func(a auction) lot { return lot{Seller: a.Seller, Item: a.Item} }).ToTable("lots").
		JoinForeign("listings", sellers, func(_ int64, l lot) int64 { return l.Seller }, func(l lot, s seller) listing {
			return listing{Item: l.Item, Name: s.Name, City: s.City, State: s.State}
		})
}

// categoryPrices is query 4: the average winning price of each category.
func categoryPrices(t *processor.Topology, in topics, out string) {
	prices := agg.Of(func() total { return total{} }, func(a total, s sale) total { return total{Sum: a.Sum + s.Price, Count: a.Count + 1} }).
		Remove(func(a total, s sale) total { return total{Sum: a.Sum - s.Price, Count: a.Count - 1} })
	winners(t, in).
		GroupBy("by-category", func(_ int64, s sale) int64 { return s.Category }).
		Aggregate("totals", prices, onCommit).
		MapValues(func(a total) int64 { return a.Sum / max(1, a.Count) }).
		To(topic.Of[int64, int64](out))
}

// hotItems is query 5: the auction with the most bids in each hopping window, by the window's start.
func hotItems(t *processor.Topology, in topics, out string) {
	counts := kstream.From(t, in.bids).GroupByKey().
		Windowed(window.Hopping(period, 2*time.Second).Grace(0)).Emit(window.OnClose).
		Count("counts")
	kstream.FromTable(counts).
		Map(func(w window.Key[int64], n opt.V[int64]) (int64, tally) {
			return w.Start, tally{Auction: w.Key, Bids: n.Value}
		}).
		GroupByKey(kstream.Named("by-window")).
		Reduce("hottest", func(a, b tally) tally {
			if b.Bids > a.Bids || b.Bids == a.Bids && b.Auction < a.Auction {
				return b
			}
			return a
		}, onCommit).
		To(topic.Of[int64, tally](out))
}

// sellerPrices is query 6: the average winning price of each seller's last ten auctions.
func sellerPrices(t *processor.Topology, in topics, out string) {
	kstream.FromTable(winners(t, in)).
		Map(func(_ int64, s opt.V[sale]) (int64, sale) { return s.Value.Seller, s.Value }).
		GroupByKey(kstream.Named("by-seller")).
		Aggregate("recent", agg.Of(func() recentSales { return nil }, withSale, agg.InPlace(slices.Clone[recentSales])), onCommit).
		MapValues(average).
		To(topic.Of[int64, int64](out))
}

// withSale adds a sale, or replaces the sale of the same auction. It keeps the ten that expire last.
func withSale(all recentSales, s sale) recentSales {
	i, found := slices.BinarySearchFunc(all, s, func(a, b sale) int {
		return cmp.Or(cmp.Compare(b.Expires, a.Expires), cmp.Compare(b.Auction, a.Auction))
	})
	if found {
		all[i] = s
		return all
	}
	all = slices.Insert(all, i, s)
	return all[:min(10, len(all))]
}

func average(all recentSales) int64 {
	var sum int64
	for _, s := range all {
		sum += s.Price
	}
	return sum / int64(len(all))
}

// highestBid is query 7: the highest bid of each tumbling window, by the window's start. Only the highest bid of each
// auction is repartitioned.
func highestBid(t *processor.Topology, in topics, out string) {
	higher := func(a, b bid) bid {
		if b.Price > a.Price || b.Price == a.Price && b.Auction < a.Auction {
			return b
		}
		return a
	}
	ofAuctions := kstream.From(t, in.bids).GroupByKey().
		Windowed(window.Tumbling(period).Grace(0)).Emit(window.OnClose).
		Reduce("of-auctions", higher)
	kstream.FromTable(ofAuctions).
		Map(func(w window.Key[int64], b opt.V[bid]) (int64, bid) { return w.Start, b.Value }).
		GroupByKey(kstream.Named("by-window")).
		Reduce("highest", higher, onCommit).
		To(topic.Of[int64, bid](out))
}

// newSellers is query 8: the persons who open an auction in the tumbling window in which they register. The
// join has a grace period because a person may arrive before the auction that closes the previous window.
func newSellers(t *processor.Topology, in topics, out string) {
	start := func(at int64) int64 { return at - at%period.Milliseconds() }
	auctions := kstream.From(t, in.auctions).
		Map(func(id int64, a auction) (int64, int64) { return a.Seller, id }).
		GroupByKey(kstream.Named("by-seller")).
		Windowed(window.Tumbling(period).Grace(0)).Emit(window.OnClose).
		Count("auctions")
	opened := kstream.FromTable(auctions).
		Map(func(w window.Key[int64], _ opt.V[int64]) (int64, int64) { return w.Key, w.Start })
	kstream.From(t, in.persons).
		MapValues(func(p person) newcomer { return newcomer{Window: start(p.Time), Name: p.Name} }).
		Join("sellers", opened, window.Within(period).Grace(period), func(n newcomer, opened int64) opt.V[newcomer] {
			return opt.V[newcomer]{Value: n, OK: n.Window == opened}
		}).
		Filter(func(_ int64, n opt.V[newcomer]) bool { return n.OK }).
		To(topic.Of[int64, opt.V[newcomer]](out))
}

// winningBids is query 9.
func winningBids(t *processor.Topology, in topics, out string) {
	winners(t, in).To(topic.Of[int64, sale](out))
}

// winners returns the table of the highest bid that each auction received while it was open. The first of equal bids
// wins.
func winners(t *processor.Topology, in topics) *ktable.KTable[int64, sale] {
	offers := kstream.From(t, in.bids).MapValues(offerOf)
	return kstream.From(t, in.auctions).MapValues(termsOf).
		Join("offers", offers, window.Within(nexmark.LongestAuction).Before(0).Grace(time.Second), func(a terms, b offer) sale { return sale{Terms: a, Offer: b} }).
		Filter(func(_ int64, s sale) bool { return s.Time <= s.Expires }).
		GroupByKey().
		Reduce("winners", func(a, b sale) sale {
			if b.Price > a.Price {
				return b
			}
			return a
		}, onCommit)
}

func termsOf(a auction) terms {
	return terms{Auction: a.ID, Seller: a.Seller, Category: a.Category, Expires: a.Expires}
}
func offerOf(b bid) offer { return offer{Bidder: b.Bidder, Price: b.Price, Time: b.Time} }

// userSessions is query 11: the number of bids in each session of a bidder.
func userSessions(t *processor.Topology, in topics, out string) {
	byBidder(t, in).Sessions(window.Session(period).Grace(0)).Emit(window.OnClose).
		Count("counts").
		To(topic.Sessions[int64, int64](out))
}

// userWindows is query 12, by event time: the number of bids of a bidder in each tumbling window.
func userWindows(t *processor.Topology, in topics, out string) {
	byBidder(t, in).Windowed(window.Tumbling(period).Grace(0)).Emit(window.OnClose).
		Count("counts").
		To(topic.Windowed[int64, int64](out, period))
}

func byBidder(t *processor.Topology, in topics) *kstream.Grouped[int64, int64] {
	return kstream.From(t, in.bids).
		Map(func(id int64, b bid) (int64, int64) { return b.Bidder, id }).
		GroupByKey(kstream.Named("by-bidder"))
}

// auctionStatistics is query 17: figures about the bids of each auction and day.
func auctionStatistics(t *processor.Topology, in topics, out string) {
	kstream.From(t, in.bids).GroupByKey().
		Windowed(window.Tumbling(day).Grace(0)).Emit(window.OnCommit).
		Aggregate("statistics", agg.Of(func() statistics { return statistics{Min: math.MaxInt64} }, withBid)).
		To(topic.Windowed[int64, statistics](out, day))
}

func withBid(s statistics, b bid) statistics {
	switch {
	case b.Price < 10_000:
		s.Low++
	case b.Price < 1_000_000:
		s.Middle++
	default:
		s.High++
	}
	s.Bids++
	s.Sum += b.Price
	s.Min, s.Max, s.Average = min(s.Min, b.Price), max(s.Max, b.Price), s.Sum/s.Bids
	return s
}

// lastBid is query 18: the last bid of each bidder in each auction.
func lastBid(t *processor.Topology, in topics, out string) {
	kstream.From(t, in.bids).
		GroupBy("by-interest", func(_ int64, b bid) interest { return interest{Bidder: b.Bidder, Auction: b.Auction} }).
		Reduce("last", func(_, b bid) bid { return b }, onCommit).
		To(topic.Of[interest, bid](out))
}

// tableJoin joins two tables: each auction with its latest bid.
func tableJoin(t *processor.Topology, in topics, out string) {
	offers := kstream.From(t, in.bids).MapValues(offerOf).ToTable("offers")
	kstream.From(t, in.auctions).MapValues(termsOf).ToTable("terms").
		Join(offers, func(a terms, b offer) sale { return sale{Terms: a, Offer: b} }).
		To(topic.Of[int64, sale](out))
}

// foreignKeyJoin joins each auction with its seller, while the rows of both tables change.
func foreignKeyJoin(t *processor.Topology, in topics, out string) {
	listings(kstream.From(t, in.auctions), kstream.From(t, in.persons)).To(topic.Of[int64, listing](out))
}
