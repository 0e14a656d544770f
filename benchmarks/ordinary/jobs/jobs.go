// SPDX-License-Identifier: Apache-2.0

// Package jobs has the ordinary jobs as Millrace programs.
package jobs

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/benchmarks/ordinary/orders"
	"github.com/millrace/millrace/cep"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// topology returns a job as the application id. It reads the topics <id>-orders and <id>-customers, and writes
// <id>-results.
func topology(job, id string) (*processor.Topology, error) {
	t := processor.NewTopology(id)
	in, out := kstream.From(t, topic.JSON[string, orders.Order](id+"-orders")), id+"-results"
	switch job {
	case "windows":
		windows(in, window.Tumbling(10*time.Second), out)
	case "join":
		join(in, ktable.From(t, "names", topic.JSON[string, orders.Customer](id+"-customers")), out)
	case "pattern":
		pattern(in, out)
	case "sessions":
		sessions(in, out)
	case "hopping-10s":
		windows(in, window.Hopping(time.Hour, 10*time.Second), out)
	case "hopping-1s":
		windows(in, window.Hopping(time.Hour, time.Second), out)
	case "tumbling-1s":
		windows(in, window.Tumbling(time.Second), out)
	default:
		return nil, fmt.Errorf("there is no job %q", job)
	}
	return t, nil
}

func customerOf(_ string, o orders.Order) string { return o.Customer }

var totals = agg.Of(
	func() orders.Totals { return orders.Totals{} },
	func(t orders.Totals, o orders.Order) orders.Totals {
		return merge(t, orders.Totals{Orders: 1, Cents: o.Cents, Largest: o.Cents})
	},
).Merge(merge).InAnyOrder()

func merge(a, b orders.Totals) orders.Totals {
	return orders.Totals{Orders: a.Orders + b.Orders, Cents: a.Cents + b.Cents, Largest: max(a.Largest, b.Largest)}
}

func windows(in *kstream.KStream[string, orders.Order], spec window.TimeSpec, out string) {
	closed := in.GroupBy("by-customer", customerOf).Windowed(spec).Emit(window.OnClose).Aggregate("totals", totals)
	kstream.FromTable(closed).
		Map(func(k window.Key[string], t opt.V[orders.Totals]) (string, orders.Summary) {
			return k.Key, orders.Summary{Customer: k.Key, Start: k.Start, Totals: t.Value}
		}).
		To(topic.JSON[string, orders.Summary](out))
}

func sessions(in *kstream.KStream[string, orders.Order], out string) {
	closed := in.GroupBy("by-customer", customerOf).Sessions(window.Session(time.Second)).Emit(window.OnClose).
		Aggregate("totals", totals)
	kstream.FromTable(closed).
		Map(func(k window.SessionKey[string], t opt.V[orders.Totals]) (string, orders.Summary) {
			return k.Key, orders.Summary{Customer: k.Key, Start: k.Start, Totals: t.Value}
		}).
		To(topic.JSON[string, orders.Summary](out))
}

func join(in *kstream.KStream[string, orders.Order], customers *ktable.KTable[string, orders.Customer], out string) {
	in.SelectKey(customerOf).Repartition("by-customer").
		JoinTable(customers, func(o orders.Order, c orders.Customer) orders.Enriched {
			return orders.Enriched{Order: o, Name: c.Name, Tier: c.Tier}
		}).
		To(topic.JSON[string, orders.Enriched](out))
}

func pattern(in *kstream.KStream[string, orders.Order], out string) {
	declined := func(o orders.Order) bool { return o.Status == orders.Declined }
	paid := func(o orders.Order) bool { return o.Status == orders.Paid }
	retried := cep.Begin("first", declined).Next("second", declined).Next("paid", paid).Within(time.Minute)
	cep.Detect(in.GroupBy("by-customer", customerOf), "retried", retried, func(m cep.Match[orders.Order]) orders.Alert {
		var a orders.Alert
		for _, o := range m.All() {
			a = orders.Alert{Customer: o.Customer, ID: o.ID, Cents: a.Cents + o.Cents}
		}
		return a
	}).To(topic.JSON[string, orders.Alert](out))
}
