// SPDX-License-Identifier: Apache-2.0

package ordinary

import (
	"sort"

	"github.com/millrace/millrace/benchmarks/ordinary/orders"
)

// A result has the fields of the results of all jobs: orders.Summary, orders.Enriched and orders.Alert.
type result struct {
	orders.Enriched
	Start   int64 `json:"start"`
	Orders  int64 `json:"orders"`
	Largest int64 `json:"largest"`
}

// A naive computes a job's results in the plainest way, with no code of any engine. It calls emit with each result and
// the event time at which it is due. The events are in the order of event time.
type naive func(events []event, grace int64, emit func(r result, due int64))

func byCustomer(events []event) map[int32][]event {
	all := map[int32][]event{}
	for _, e := range events {
		all[e.customer] = append(all[e.customer], e)
	}
	return all
}

// summary aggregates events of one customer.
func summary(start int64, events []event) result {
	r := result{Start: start, Orders: int64(len(events))}
	r.Customer = customerKey(events[0].customer)
	for _, e := range events {
		r.Cents += int64(e.cents)
		r.Largest = max(r.Largest, int64(e.cents))
	}
	return r
}

// windows summarizes each customer's orders in windows that are aligned to the Unix epoch.
func windows(size, advance int64) naive {
	return func(events []event, grace int64, emit func(result, int64)) {
		first, last := events[0].time, events[len(events)-1].time
		for _, own := range byCustomer(events) {
			index := func(at int64) int { return sort.Search(len(own), func(i int) bool { return own[i].time >= at }) }
			for end := first/advance*advance + advance; end <= last+advance; end += advance {
				if within := own[index(end-size):index(end)]; len(within) > 0 {
					emit(summary(end-size, within), end+grace)
				}
			}
		}
	}
}

// sessions summarizes each customer's orders that are at most a second apart.
func sessions(events []event, grace int64, emit func(result, int64)) {
	const gap = 1000
	for _, own := range byCustomer(events) {
		first := 0
		for i, e := range own {
			if i+1 == len(own) || own[i+1].time-e.time > gap {
				emit(summary(own[first].time, own[first:i+1]), e.time+gap+grace)
				first = i + 1
			}
		}
	}
}

// join adds the customer's name and tier to each order.
func join(events []event, _ int64, emit func(result, int64)) {
	for _, e := range events {
		c := customerRow(e.customer)
		emit(result{Enriched: orders.Enriched{Order: e.order(), Name: c.Name, Tier: c.Tier}}, e.time)
	}
}

// pattern finds three consecutive orders of a customer within a minute: two declined ones, and then a paid one.
func pattern(events []event, grace int64, emit func(result, int64)) {
	const within = 60_000
	for _, own := range byCustomer(events) {
		for i := 2; i < len(own); i++ {
			if a, b, c := own[i-2], own[i-1], own[i]; a.declined && b.declined && !c.declined && c.time-a.time < within {
				var r result
				r.Customer, r.ID, r.Cents = customerKey(c.customer), c.order().ID, int64(a.cents+b.cents+c.cents)
				emit(r, c.time+grace)
			}
		}
	}
}
