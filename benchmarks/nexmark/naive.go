// SPDX-License-Identifier: Apache-2.0

package nexmark

import (
	"cmp"
	"iter"
	"maps"
	"slices"
)

// The naive computations see all events at once. They share only types and their encoding with the programs.

type emitter = func(key, value []byte)

func encoded(all ...int64) []byte { return numbers(nil, all...) }

// collect groups values by key, in their order.
func collect[E any, K comparable, V any](all iter.Seq[E], f func(E) (K, V)) map[K][]V {
	groups := map[K][]V{}
	for e := range all {
		k, v := f(e)
		groups[k] = append(groups[k], v)
	}
	return groups
}

// latest returns the last event of each key.
func latest[E any](all iter.Seq[E], key func(E) int64) map[int64]E {
	rows := map[int64]E{}
	for e := range all {
		rows[key(e)] = e
	}
	return rows
}

func sumOf(all []int64) (sum int64) {
	for _, n := range all {
		sum += n
	}
	return sum
}

func naivePassThrough(g Generator, emit emitter) {
	for r := range g.Records(Bids) {
		emit(r.Key, r.Value)
	}
}

func naiveConversion(g Generator, emit emitter) {
	for b := range g.bids() {
		emit(encoded(b.Auction), Bid{b.Auction, b.Bidder, b.Price * 908 / 1000, b.Time, b.Extra}.append(make([]byte, 0, 100)))
	}
}

func naiveSelection(g Generator, emit emitter) {
	for b := range g.bids() {
		if b.Auction%123 == 0 {
			emit(encoded(b.Auction), encoded(b.Price))
		}
	}
}

// withSellers calls f for the last state of each auction whose seller exists.
func withSellers(g Generator, f func(Auction, Person)) {
	persons := latest(g.persons(), func(p Person) int64 { return p.ID })
	for _, a := range latest(g.auctions(), func(a Auction) int64 { return a.ID }) {
		if p, ok := persons[a.Seller]; ok {
			f(a, p)
		}
	}
}

func naiveLocalItems(g Generator, emit emitter) {
	withSellers(g, func(a Auction, p Person) {
		if a.Category == 10 && slices.Contains([]string{"OR", "ID", "CA"}, p.State) {
			emit(encoded(a.ID), texts(nil, a.Item, p.Name, p.City, p.State))
		}
	})
}

func naiveWinners(g Generator) (won []Sale) {
	offers := collect(g.bids(), func(b Bid) (int64, Offer) { return b.Auction, Offer{b.Bidder, b.Price, b.Time} })
	for a := range g.auctions() {
		valid := slices.DeleteFunc(offers[a.ID], func(o Offer) bool { return o.Time < a.Time || o.Time > a.Expires })
		if len(valid) > 0 {
			best := slices.MaxFunc(valid, func(x, y Offer) int { return cmp.Compare(x.Price, y.Price) })
			won = append(won, Sale{Terms{a.ID, a.Seller, a.Category, a.Expires}, best})
		}
	}
	return won
}

func naiveCategoryPrices(g Generator, emit emitter) {
	for category, prices := range collect(slices.Values(naiveWinners(g)), func(s Sale) (int64, int64) { return s.Category, s.Price }) {
		emit(encoded(category), encoded(sumOf(prices)/int64(len(prices))))
	}
}

func naiveHotItems(g Generator, emit emitter) {
	windows := map[int64]map[int64]int64{}
	for b := range g.bids() {
		for start := b.Time / 2000 * 2000; start+10_000 > b.Time; start -= 2000 {
			if windows[start] == nil {
				windows[start] = map[int64]int64{}
			}
			windows[start][b.Auction]++
		}
	}
	for start, counts := range windows {
		hottest := slices.MaxFunc(slices.Sorted(maps.Keys(counts)), func(x, y int64) int { return cmp.Compare(counts[x], counts[y]) })
		emit(encoded(start), encoded(hottest, counts[hottest]))
	}
}

func naiveSellerPrices(g Generator, emit emitter) {
	won := naiveWinners(g)
	slices.SortStableFunc(won, func(x, y Sale) int { return cmp.Compare(x.Expires, y.Expires) })
	for seller, prices := range collect(slices.Values(won), func(s Sale) (int64, int64) { return s.Seller, s.Price }) {
		prices = prices[max(0, len(prices)-10):]
		emit(encoded(seller), encoded(sumOf(prices)/int64(len(prices))))
	}
}

func naiveHighestBid(g Generator, emit emitter) {
	for start, bids := range collect(g.bids(), func(b Bid) (int64, Bid) { return b.Time / 10_000 * 10_000, b }) {
		best := slices.MaxFunc(bids, func(x, y Bid) int { return cmp.Or(cmp.Compare(x.Price, y.Price), cmp.Compare(y.Auction, x.Auction)) })
		emit(encoded(start), best.append(nil))
	}
}

func naiveNewSellers(g Generator, emit emitter) {
	withSellers(g, func(a Auction, p Person) {
		if a.Time/10_000 == p.Time/10_000 {
			emit(encoded(p.ID), texts(encoded(p.Time/10_000*10_000), p.Name))
		}
	})
}

func naiveWinningBids(g Generator, emit emitter) {
	for _, s := range naiveWinners(g) {
		emit(encoded(s.Auction), s.append(nil))
	}
}

func naiveUserSessions(g Generator, emit emitter) {
	for bidder, times := range collect(g.bids(), func(b Bid) (int64, int64) { return b.Bidder, b.Time }) {
		first := 0
		for i, at := range times {
			if i+1 == len(times) || times[i+1]-at > 10_000 {
				emit(encoded(bidder, at, times[first]), encoded(int64(i+1-first))) // Kafka's session key has the end first
				first = i + 1
			}
		}
	}
}

func naiveUserWindows(g Generator, emit emitter) {
	counts := map[[2]int64]int64{}
	for b := range g.bids() {
		counts[[2]int64{b.Bidder, b.Time / 10_000 * 10_000}]++
	}
	for key, n := range counts {
		emit(encoded(key[:]...), encoded(n))
	}
}

func naiveAuctionStatistics(g Generator, emit emitter) {
	const dayMs = 86_400_000
	for key, prices := range collect(g.bids(), func(b Bid) ([2]int64, int64) { return [2]int64{b.Auction, b.Time / dayMs * dayMs}, b.Price }) {
		slices.Sort(prices)
		below := func(price int64) int64 {
			i, _ := slices.BinarySearch(prices, price)
			return int64(i)
		}
		n, sum := int64(len(prices)), sumOf(prices)
		emit(encoded(key[:]...), encoded(n, below(10_000), below(1_000_000)-below(10_000), n-below(1_000_000), prices[0], prices[n-1], sum/n, sum))
	}
}

func naiveLastBid(g Generator, emit emitter) {
	for b := range g.bids() {
		emit(encoded(b.Bidder, b.Auction), b.append(nil))
	}
}

func naiveTableJoin(g Generator, emit emitter) {
	bids := latest(g.bids(), func(b Bid) int64 { return b.Auction })
	for a := range g.auctions() {
		if b, ok := bids[a.ID]; ok {
			emit(encoded(a.ID), encoded(a.ID, a.Seller, a.Category, a.Expires, b.Bidder, b.Price, b.Time))
		}
	}
}

func naiveForeignKeyJoin(g Generator, emit emitter) {
	withSellers(g, func(a Auction, p Person) { emit(encoded(a.ID), texts(nil, a.Item, p.Name, p.City, p.State)) })
}
