// SPDX-License-Identifier: Apache-2.0

package nexmark

// Times are milliseconds since the Unix epoch, and prices are cents. Extra pads an event to its size in the NEXMark
// suite.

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

// Terms are the fields of an auction that decide a sale.
type Terms struct{ Auction, Seller, Category, Expires int64 }

// An Offer has the fields of a bid that decide a sale.
type Offer struct{ Bidder, Price, Time int64 }

// A Sale is an auction with one of its bids.
type Sale struct {
	Terms
	Offer
}

// RecentSales are the sales of a seller, the last to expire first.
type RecentSales []Sale

// A Lot has the fields of an auction that a listing needs.
type Lot struct {
	Seller int64
	Item   string
}

// A Seller has the fields of a person that a listing needs.
type Seller struct{ Name, City, State string }

// A Listing is an item with its seller.
type Listing struct{ Item, Name, City, State string }

// A Total holds the sum and count for an average.
type Total struct{ Sum, Count int64 }

// A Tally is the number of bids in an auction.
type Tally struct{ Auction, Bids int64 }

// A Newcomer is a person's name with the start of the window in which the person registered.
type Newcomer struct {
	Window int64
	Name   string
}

// Statistics describe the prices of bids.
type Statistics struct{ Bids, Low, Middle, High, Min, Max, Average, Sum int64 }

// An Interest is a bidder in an auction.
type Interest struct{ Bidder, Auction int64 }
