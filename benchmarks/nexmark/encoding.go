// SPDX-License-Identifier: Apache-2.0

package nexmark

import (
	"encoding/binary"
	"errors"

	"github.com/millrace/millrace/serde"
)

// Both sides of the comparison write the fields of a value in their order: a number as 8 bytes, a string as 2 bytes of
// length and UTF-8, big-endian. Neither uses reflection, so the figures compare engines and not libraries of formats.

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

func (r *reader) sale() sale {
	return sale{terms{r.number(), r.number(), r.number(), r.number()}, offer{r.number(), r.number(), r.number()}}
}

func (r *reader) end() error {
	if r.short || len(r.rest) > 0 {
		return errors.New("nexmark: the value is not as long as its fields")
	}
	return nil
}

func encoding[T any](name string, write func(T, []byte) []byte, read func(reader) (T, error)) (any, error) {
	return serde.Serde[T]{
		Name:   "nexmark-" + name,
		Append: func(dst []byte, v T) ([]byte, error) { return write(v, dst), nil },
		Decode: func(src []byte) (T, error) { return read(reader{rest: src}) },
	}, nil
}

func (p Person) append(dst []byte) []byte {
	return texts(numbers(dst, p.ID, p.Time), p.Name, p.Email, p.Card, p.City, p.State, p.Extra)
}

// Serde implements [serde.Provider].
func (Person) Serde() (any, error) {
	return encoding("person", Person.append, func(r reader) (Person, error) {
		return Person{r.number(), r.number(), r.text(), r.text(), r.text(), r.text(), r.text(), r.text()}, r.end()
	})
}

func (a Auction) append(dst []byte) []byte {
	return texts(numbers(dst, a.ID, a.Seller, a.Category, a.InitialBid, a.Reserve, a.Time, a.Expires), a.Item, a.Description, a.Extra)
}

// Serde implements [serde.Provider].
func (Auction) Serde() (any, error) {
	return encoding("auction", Auction.append, func(r reader) (Auction, error) {
		return Auction{r.number(), r.number(), r.number(), r.number(), r.number(), r.number(), r.number(), r.text(), r.text(), r.text()}, r.end()
	})
}

func (b Bid) append(dst []byte) []byte {
	return texts(numbers(dst, b.Auction, b.Bidder, b.Price, b.Time), b.Extra)
}

// Serde implements [serde.Provider].
func (Bid) Serde() (any, error) {
	return encoding("bid", Bid.append, func(r reader) (Bid, error) {
		return Bid{r.number(), r.number(), r.number(), r.number(), r.text()}, r.end()
	})
}

func (t terms) append(dst []byte) []byte {
	return numbers(dst, t.Auction, t.Seller, t.Category, t.Expires)
}

func (terms) Serde() (any, error) {
	return encoding("terms", terms.append, func(r reader) (terms, error) {
		return terms{r.number(), r.number(), r.number(), r.number()}, r.end()
	})
}

func (o offer) append(dst []byte) []byte { return numbers(dst, o.Bidder, o.Price, o.Time) }

func (offer) Serde() (any, error) {
	return encoding("offer", offer.append, func(r reader) (offer, error) {
		return offer{r.number(), r.number(), r.number()}, r.end()
	})
}

func (l listing) append(dst []byte) []byte { return texts(dst, l.Item, l.Name, l.City, l.State) }

func (listing) Serde() (any, error) {
	return encoding("listing", listing.append, func(r reader) (listing, error) {
		return listing{r.text(), r.text(), r.text(), r.text()}, r.end()
	})
}

func (t total) append(dst []byte) []byte { return numbers(dst, t.Sum, t.Count) }

func (total) Serde() (any, error) {
	return encoding("total", total.append, func(r reader) (total, error) {
		return total{r.number(), r.number()}, r.end()
	})
}

func (t tally) append(dst []byte) []byte { return numbers(dst, t.Auction, t.Bids) }

func (tally) Serde() (any, error) {
	return encoding("tally", tally.append, func(r reader) (tally, error) {
		return tally{r.number(), r.number()}, r.end()
	})
}

func (n newcomer) append(dst []byte) []byte { return texts(numbers(dst, n.Window), n.Name) }

func (newcomer) Serde() (any, error) {
	return encoding("newcomer", newcomer.append, func(r reader) (newcomer, error) {
		return newcomer{r.number(), r.text()}, r.end()
	})
}

func (s statistics) append(dst []byte) []byte {
	return numbers(dst, s.Bids, s.Low, s.Middle, s.High, s.Min, s.Max, s.Average, s.Sum)
}

func (statistics) Serde() (any, error) {
	return encoding("statistics", statistics.append, func(r reader) (statistics, error) {
		return statistics{r.number(), r.number(), r.number(), r.number(), r.number(), r.number(), r.number(), r.number()}, r.end()
	})
}

func (i interest) append(dst []byte) []byte { return numbers(dst, i.Bidder, i.Auction) }

func (interest) KeySerde() (any, error) {
	return encoding("interest", interest.append, func(r reader) (interest, error) {
		return interest{r.number(), r.number()}, r.end()
	})
}

func (s sale) append(dst []byte) []byte { return s.offer.append(s.terms.append(dst)) }

func (sale) Serde() (any, error) {
	return encoding("sale", sale.append, func(r reader) (sale, error) { return r.sale(), r.end() })
}

func (all recentSales) append(dst []byte) []byte {
	for _, s := range all {
		dst = s.append(dst)
	}
	return dst
}

func (recentSales) Serde() (any, error) {
	return encoding("recent-sales", recentSales.append, func(r reader) (all recentSales, err error) {
		for len(r.rest) > 0 {
			all = append(all, r.sale())
		}
		return all, r.end()
	})
}
