// SPDX-License-Identifier: Apache-2.0

package job

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/topic"
)

const (
	// Parts is the number of parts of the input.
	Parts = 3

	begin      int64 = 1_750_000_020_000 // ms since the Unix epoch
	partLength int64 = 60_000
)

var (
	users = []string{"ann", "bob", "cid", "dan", "eve", "fay"}
	zones = []*time.Location{time.UTC, time.FixedZone("", 9*60*60)}
)

// Part gives a part of the input in batches. One is sent when the one before it has been
// processed, so that joins meet records in the same order in each run. Where a batch has
// several topics, their order changes no result.
func Part(part int) [][]*kgo.Record {
	p := int64(part)
	from := begin + p*partLength
	var products, prices, carts, homes, offices, names, clicks, buys, events []*kgo.Record
	for i := range int64(3) {
		user, at := users[(i+2*p)%6], from+i
		prices = append(prices, record(Prices, user, item("price", 10*p+i, at), at+i*15_000))
		carts = append(carts, record(Carts, user, item("cart", 10*p+i, at), at+i*15_000))
		homes = append(homes, record(Homes, user, profile("home", 10*p+i, at), at))
		offices = append(offices, record(Offices, users[(i+3*p+1)%6], opt.Some(profile("office", 10*p+i, at)), at))
		names = append(names, record(Names, user, profile("name", 10*p+i, at), at))
		if part != 1 {
			products = append(products, record(Products, fmt.Sprint("p", i), profile("maker", 10*p+i, at), at))
		}
	}
	for i := range int64(12) {
		at := from + 5_000 + i*4_000
		clicks = append(clicks, record(Clicks, users[i%6], item("click", 13*p+i+i/6*p, at), at))
	}
	for i := range int64(3) {
		at := from + 7_001 + i*9_000
		buys = append(buys, record(Buys, []string{"ann", "cid", "gus"}[i], item("buy", 10*p+i, at), at))
	}
	for i := range int64(30) { // some are up to 7 s late
		at := from + 8_000 + i*1_700 - i%5*1_713
		events = append(events, record(Events, []string{"ann", "bob", "ann", "cid", "dan", "ann"}[(i*i+i/6)%6], item("event", 100*p+i, at), at))
	}

	// The last batch reaches every repartition topic. No order that it changes refers to the product that it changes.
	at := from + 50_000
	last := slices.Concat(events[24:], []*kgo.Record{
		record(Orders, "o0", item("order", 300+30*p, at), at),
		record(Orders, "o1", item("order", 303+30*p+p%2, at), at),
		record(Products, "p2", profile("maker", 100+p, at), at),
	})
	batches := [][]*kgo.Record{prices, carts, homes, offices, names, products, clicks, buys, events[:24], orders(p, from+10_000), last}
	if part == Parts-1 { // all windows end, in strides that no retention is shorter than
		for i := range int64(5) {
			at := from + partLength + (i+1)*15*time.Minute.Milliseconds()
			end := item("end", 1_000+10*i, at)
			batches = append(batches, []*kgo.Record{record(Clicks, "end", end, at)},
				[]*kgo.Record{record(Events, "end", end, at), record(Carts, "end", end, at)})
		}
	}
	return slices.DeleteFunc(batches, func(b []*kgo.Record) bool { return len(b) == 0 })
}

// orders adds twelve orders in the first part. Later parts change, move and delete some,
// and never o2 to o4, of which each product has one.
func orders(part, at int64) []*kgo.Record {
	var all []*kgo.Record
	put := func(key, n int64) {
		all = append(all, record(Orders, fmt.Sprint("o", key), item("order", n, at+key), at+key))
	}
	if part == 0 {
		for i := range int64(12) {
			put(i, 30+i)
		}
		return all
	}
	put(4+part, 100*part+1)
	put(6+part, 100*part+2)
	put(11+part, 100*part+3)
	all = append(all, &kgo.Record{Topic: Orders.Name(), Key: fmt.Append(nil, "o", 12-part), Timestamp: time.UnixMilli(at + 20)})
	return all
}

// item belongs to the product n mod 3.
func item(kind string, n, at int64) Item {
	return Item{ID: fmt.Sprint(kind, n), Product: fmt.Sprint("p", n%3), Cents: n, Weight: float64(n%23) / 4, At: instant(n, at)}
}

func profile(kind string, n, at int64) Profile {
	p := Profile{City: fmt.Sprint(kind, n), Seen: instant(n, at)}
	if n%3 > 0 {
		p.Nick = opt.Some(fmt.Sprint("nick", n))
	}
	return p
}

func instant(n, at int64) time.Time {
	return time.UnixMilli(at).Add(time.Duration(n)).In(zones[n%2])
}

func record[V any](to topic.Topic[string, V], key string, value V, at int64) *kgo.Record {
	v, err := to.ValueSerde().Encode(value)
	if err != nil {
		panic(err)
	}
	k, err := to.KeySerde().Encode(key)
	if err != nil {
		panic(err)
	}
	return &kgo.Record{Topic: to.Name(), Key: k, Value: v, Timestamp: time.UnixMilli(at)}
}
