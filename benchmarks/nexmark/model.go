// SPDX-License-Identifier: Apache-2.0

package nexmark

// Times are milliseconds since 1970, prices are cents. Extra fills an event up to its size in the suite.

// A Person has registered, to sell or to bid.
type Person struct {
	ID, Time                              int64
	Name, Email, Card, City, State, Extra string
}

// An Auction takes bids from Time to Expires.
type Auction struct {
	ID, Seller, Category, InitialBid, Reserve, Time, Expires int64
	Item, Description, Extra                                 string
}

// A Bid offers a price in an auction.
type Bid struct {
	Auction, Bidder, Price, Time int64
	Extra                        string
}

// terms and offer are the fields of an auction and of a bid that decide a sale.
type (
	terms struct{ Auction, Seller, Category, Expires int64 }
	offer struct{ Bidder, Price, Time int64 }
)

// A sale is an auction with one of its bids.
type sale struct {
	terms
	offer
}

// recentSales are the sales of a seller, the last to expire first.
type recentSales []sale

// A listing is an item with its seller.
type listing struct{ Item, Name, City, State string }

// A total is what an average is computed from.
type total struct{ Sum, Count int64 }

// A tally is the number of bids in an auction.
type tally struct{ Auction, Bids int64 }

// A newcomer is a person with the start of the window of the registration.
type newcomer struct {
	Window int64
	Name   string
}

// statistics describe the prices of bids.
type statistics struct{ Bids, Low, Middle, High, Min, Max, Average, Sum int64 }

// An interest is a bidder in an auction.
type interest struct{ Bidder, Auction int64 }
