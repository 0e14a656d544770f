// SPDX-License-Identifier: Apache-2.0

package nexmark

import (
	"iter"
	"math"
	"math/rand/v2"
	"time"
)

// A Kind is a kind of event. Each has a topic.
type Kind uint8

// The kinds of events.
const (
	Persons Kind = iota
	Auctions
	Bids
)

// Topic returns the name of the kind's topic.
func (k Kind) Topic(prefix string) string {
	return prefix + [...]string{"-persons", "-auctions", "-bids"}[k]
}

// The proportions are the suite's defaults.
const (
	round         = 50   // events per round: 1 person, 3 auctions, 46 bids
	activePersons = 1000 // the newest persons sell and bid
	openAuctions  = 100  // the newest auctions get bids
	lead          = 10   // an event may name one of the next IDs, which do not exist yet
	hotEvery      = 100  // one in this many persons or auctions is hot
)

// LongestAuction bounds how long an auction is open. At 10,000 events per second, 100 are open on average.
const LongestAuction = 334 * time.Millisecond

// places returns the position and number of the kind's events within a round.
func (k Kind) places() (first, n int64) { return [...]int64{0, 1, 4}[k], [...]int64{1, 3, 46}[k] }

// A Generator makes events in the order of their times. Equal generators make equal events.
type Generator struct {
	Seed   uint64
	Events int   // of all kinds together; rounded down to a multiple of 50
	Rate   int64 // events per second of event time
	Start  int64 // time of the first event

	// Population, unless 0, limits the IDs to this many persons and three times as many auctions. Later events reuse
	// the IDs, and so update table rows.
	Population int64

	// Tail is the number of events, at the end, that come after a pause. They close the windows of all earlier events.
	// It is a multiple of 50.
	Tail int
}

// pause is longer than a window, and than the gap of a session.
const pause = 11 * time.Second

// A Record is an encoded event.
type Record struct {
	Key, Value []byte
	Time       int64
}

// Count returns the number of events of a kind.
func (g Generator) Count(k Kind) int {
	_, n := k.places()
	return g.Events / round * int(n)
}

// Records returns the events of a kind.
func (g Generator) Records(k Kind) iter.Seq[Record] {
	return events(g, k, func(d draw) Record {
		switch k {
		case Persons:
			p := d.person()
			return Record{numbers(nil, p.ID), p.append(make([]byte, 0, 256)), p.Time}
		case Auctions:
			a := d.auction()
			return Record{numbers(nil, a.ID), a.append(make([]byte, 0, 512)), a.Time}
		default:
			b := d.bid()
			return Record{numbers(nil, b.Auction), b.append(make([]byte, 0, 100)), b.Time}
		}
	})
}

func (g Generator) persons() iter.Seq[Person]   { return events(g, Persons, draw.person) }
func (g Generator) auctions() iter.Seq[Auction] { return events(g, Auctions, draw.auction) }
func (g Generator) bids() iter.Seq[Bid]         { return events(g, Bids, draw.bid) }

// events returns the events of one kind. Each kind has its own random source, so that it can be generated without the
// others.
func events[E any](g Generator, k Kind, next func(draw) E) iter.Seq[E] {
	return func(yield func(E) bool) {
		r := rand.New(rand.NewPCG(g.Seed, uint64(k)))
		letters := make([]byte, 1<<16)
		for i := range letters {
			letters[i] = 'a' + byte(r.IntN(26))
		}
		d := draw{Rand: r, letters: string(letters), population: g.Population}
		first, n := k.places()
		for i := range int64(g.Count(k)) {
			d.index, d.round = i, i/n
			d.time = g.Start + (d.round*round+first+i%n)*1000/g.Rate
			if d.round >= int64((g.Events-g.Tail)/round) {
				d.time += pause.Milliseconds()
			}
			if !yield(next(d)) {
				return
			}
		}
	}
}

// A draw holds the state from which one event is generated.
type draw struct {
	*rand.Rand
	letters            string // texts are cut from these
	population         int64
	index, round, time int64 // index counts the events of one kind
}

func (d draw) person() Person {
	states := [...]string{"AZ", "CA", "ID", "OR", "WA", "WY"}
	return Person{
		ID: d.id(Persons, d.index), Time: d.time, Name: d.text(12), Email: d.text(17), Card: d.text(19),
		City: d.text(9), State: states[d.IntN(len(states))], Extra: d.text(113),
	}
}

func (d draw) auction() Auction {
	initial := d.price()
	return Auction{
		ID: d.id(Auctions, d.index), Seller: d.id(Persons, d.pick(d.round, activePersons, 0.75, 0)), Category: 10 + d.Int64N(5),
		InitialBid: initial, Reserve: initial + d.price(), Time: d.time, Expires: d.time + 1 + d.Int64N(LongestAuction.Milliseconds()),
		Item: d.text(12), Description: d.text(50), Extra: d.text(376),
	}
}

func (d draw) bid() Bid {
	return Bid{
		Auction: d.id(Auctions, d.pick(3*d.round+2, openAuctions, 0.5, 0)), Bidder: d.id(Persons, d.pick(d.round, activePersons, 0.75, 1)),
		Price: d.price(), Time: d.time, Extra: d.text(66),
	}
}

// pick returns the index of a person or an auction. With probability hot it picks the one at position hotPlace in the
// current block of hotEvery; otherwise it picks any recent one.
func (d draw) pick(newest, recent int64, hot float64, hotPlace int64) int64 {
	if d.Float64() < hot {
		return newest - newest%hotEvery + hotPlace
	}
	oldest := max(0, newest-recent)
	return oldest + d.Int64N(newest+lead+1-oldest)
}

func (d draw) id(k Kind, index int64) int64 {
	if _, n := k.places(); d.population > 0 {
		index %= n * d.population
	}
	return 1000 + index
}

// price returns a price between one dollar and a million dollars, uniform on a logarithmic scale.
func (d draw) price() int64 { return int64(100 * math.Exp(6*math.Ln10*d.Float64())) }

func (d draw) text(n int) string { return d.letters[d.IntN(len(d.letters)-n):][:n] }
