// SPDX-License-Identifier: Apache-2.0

package nexmark

import (
	"encoding/binary"
	"errors"

	"github.com/millrace/millrace/serde"
)

// All sides of the comparison encode a value's fields in order, big-endian: a number as 8 bytes, a string as a 2-byte
// length and UTF-8. None uses reflection, so the results compare engines and not serialization libraries.

func numbers(dst []byte, all ...int64) []byte {
	for _, n := range all {
		dst = binary.BigEndian.AppendUint64(dst, uint64(n))
	}
	return dst
}

func texts(dst []byte, all ...string) []byte {
	for _, s := range all {
		dst = append(binary.BigEndian.AppendUint16(dst, uint16(len(s))), s...)
	}
	return dst
}

// A reader takes fields from the front of a value.
type reader struct {
	rest  []byte
	short bool // a field was cut off
}

func (r *reader) number() int64 {
	if len(r.rest) < 8 {
		r.rest, r.short = nil, true
		return 0
	}
	n := binary.BigEndian.Uint64(r.rest)
	r.rest = r.rest[8:]
	return int64(n)
}

func (r *reader) text() string {
	end := 2
	if len(r.rest) >= end {
		end += int(binary.BigEndian.Uint16(r.rest))
	}
	if len(r.rest) < end {
		r.rest, r.short = nil, true
		return ""
	}
	s := string(r.rest[2:end])
	r.rest = r.rest[end:]
	return s
}

func (r *reader) sale() Sale {
	return Sale{Terms{r.number(), r.number(), r.number(), r.number()}, Offer{r.number(), r.number(), r.number()}}
}

func (r *reader) end() error {
	if r.short || len(r.rest) > 0 {
		return errors.New("nexmark: the value is not as long as its fields")
	}
	return nil
}

func encoding[T any](name string, write func(T, []byte) []byte, read func(src []byte) (T, error)) (any, error) {
	return serde.Serde[T]{
		Name:   "nexmark-" + name,
		Append: func(dst []byte, v T) ([]byte, error) { return write(v, dst), nil },
		Decode: read,
	}, nil
}

func (p Person) append(dst []byte) []byte {
	return texts(numbers(dst, p.ID, p.Time), p.Name, p.Email, p.Card, p.City, p.State, p.Extra)
}

// Serde implements [serde.Provider].
func (Person) Serde() (any, error) {
	return encoding("person", Person.append, func(src []byte) (Person, error) {
		r := reader{rest: src}
		return Person{r.number(), r.number(), r.text(), r.text(), r.text(), r.text(), r.text(), r.text()}, r.end()
	})
}

func (a Auction) append(dst []byte) []byte {
	return texts(numbers(dst, a.ID, a.Seller, a.Category, a.InitialBid, a.Reserve, a.Time, a.Expires), a.Item, a.Description, a.Extra)
}

// Serde implements [serde.Provider].
func (Auction) Serde() (any, error) {
	return encoding("auction", Auction.append, func(src []byte) (Auction, error) {
		r := reader{rest: src}
		return Auction{r.number(), r.number(), r.number(), r.number(), r.number(), r.number(), r.number(), r.text(), r.text(), r.text()}, r.end()
	})
}

func (b Bid) append(dst []byte) []byte {
	return texts(numbers(dst, b.Auction, b.Bidder, b.Price, b.Time), b.Extra)
}

// Serde implements [serde.Provider].
func (Bid) Serde() (any, error) {
	return encoding("bid", Bid.append, func(src []byte) (Bid, error) {
		r := reader{rest: src}
		return Bid{r.number(), r.number(), r.number(), r.number(), r.text()}, r.end()
	})
}

func (t Terms) append(dst []byte) []byte {
	return numbers(dst, t.Auction, t.Seller, t.Category, t.Expires)
}

// Serde implements [serde.Provider].
func (Terms) Serde() (any, error) {
	return encoding("terms", Terms.append, func(src []byte) (Terms, error) {
		r := reader{rest: src}
		return Terms{r.number(), r.number(), r.number(), r.number()}, r.end()
	})
}

func (o Offer) append(dst []byte) []byte { return numbers(dst, o.Bidder, o.Price, o.Time) }

// Serde implements [serde.Provider].
func (Offer) Serde() (any, error) {
	return encoding("offer", Offer.append, func(src []byte) (Offer, error) {
		r := reader{rest: src}
		return Offer{r.number(), r.number(), r.number()}, r.end()
	})
}

func (l Lot) append(dst []byte) []byte { return texts(numbers(dst, l.Seller), l.Item) }

// Serde implements [serde.Provider].
func (Lot) Serde() (any, error) {
	return encoding("lot", Lot.append, func(src []byte) (Lot, error) {
		r := reader{rest: src}
		return Lot{r.number(), r.text()}, r.end()
	})
}

func (s Seller) append(dst []byte) []byte { return texts(dst, s.Name, s.City, s.State) }

// Serde implements [serde.Provider].
func (Seller) Serde() (any, error) {
	return encoding("seller", Seller.append, func(src []byte) (Seller, error) {
		r := reader{rest: src}
		return Seller{r.text(), r.text(), r.text()}, r.end()
	})
}

func (l Listing) append(dst []byte) []byte { return texts(dst, l.Item, l.Name, l.City, l.State) }

// Serde implements [serde.Provider].
func (Listing) Serde() (any, error) {
	return encoding("listing", Listing.append, func(src []byte) (Listing, error) {
		r := reader{rest: src}
		return Listing{r.text(), r.text(), r.text(), r.text()}, r.end()
	})
}

func (t Total) append(dst []byte) []byte { return numbers(dst, t.Sum, t.Count) }

// Serde implements [serde.Provider].
func (Total) Serde() (any, error) {
	return encoding("total", Total.append, func(src []byte) (Total, error) {
		r := reader{rest: src}
		return Total{r.number(), r.number()}, r.end()
	})
}

func (t Tally) append(dst []byte) []byte { return numbers(dst, t.Auction, t.Bids) }

// Serde implements [serde.Provider].
func (Tally) Serde() (any, error) {
	return encoding("tally", Tally.append, func(src []byte) (Tally, error) {
		r := reader{rest: src}
		return Tally{r.number(), r.number()}, r.end()
	})
}

func (n Newcomer) append(dst []byte) []byte { return texts(numbers(dst, n.Window), n.Name) }

// Serde implements [serde.Provider].
func (Newcomer) Serde() (any, error) {
	return encoding("newcomer", Newcomer.append, func(src []byte) (Newcomer, error) {
		r := reader{rest: src}
		return Newcomer{r.number(), r.text()}, r.end()
	})
}

func (s Statistics) append(dst []byte) []byte {
	return numbers(dst, s.Bids, s.Low, s.Middle, s.High, s.Min, s.Max, s.Average, s.Sum)
}

// Serde implements [serde.Provider].
func (Statistics) Serde() (any, error) {
	return encoding("statistics", Statistics.append, func(src []byte) (Statistics, error) {
		r := reader{rest: src}
		return Statistics{r.number(), r.number(), r.number(), r.number(), r.number(), r.number(), r.number(), r.number()}, r.end()
	})
}

func (i Interest) append(dst []byte) []byte { return numbers(dst, i.Bidder, i.Auction) }

// KeySerde implements [serde.KeyProvider].
func (Interest) KeySerde() (any, error) {
	return encoding("interest", Interest.append, func(src []byte) (Interest, error) {
		r := reader{rest: src}
		return Interest{r.number(), r.number()}, r.end()
	})
}

func (s Sale) append(dst []byte) []byte { return s.Offer.append(s.Terms.append(dst)) }

// Serde implements [serde.Provider].
func (Sale) Serde() (any, error) {
	return encoding("sale", Sale.append, func(src []byte) (Sale, error) {
		r := reader{rest: src}
		return r.sale(), r.end()
	})
}

func (all RecentSales) append(dst []byte) []byte {
	for _, s := range all {
		dst = s.append(dst)
	}
	return dst
}

// Serde implements [serde.Provider].
func (RecentSales) Serde() (any, error) {
	return encoding("recent-sales", RecentSales.append, func(src []byte) (all RecentSales, err error) {
		r := reader{rest: src}
		for len(r.rest) > 0 {
			all = append(all, r.sale())
		}
		return all, r.end()
	})
}
