// SPDX-License-Identifier: Apache-2.0

// This service keeps the number and the sum of each customer's orders. It writes them to a topic, and serves them over
// HTTP.
//
//	go run .
//	echo '{"customer":"ann","cents":450}' | millrace produce orders
//	curl http://127.0.0.1:8092/customers/ann
//
// It runs a broker of its own, unless --brokers names a Kafka cluster. -h lists all flags.
package main

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/query"
	"github.com/millrace/millrace/topic"
)

// An Order is a purchase of a customer.
type Order struct {
	Customer string `json:"customer"`
	Cents    int64  `json:"cents"`
}

// A Total sums up the orders of a customer.
type Total struct {
	Orders int64 `json:"orders"`
	Cents  int64 `json:"cents"`
}

// The topics. The keys of Orders are ignored. Totals is keyed by customer.
var (
	Orders = topic.JSON[topic.NoKey, Order]("orders")
	Totals = topic.JSON[string, Total]("totals")
)

// A record that is no Order goes to the topic bad-orders, with the reason in its headers.
var settings = processor.Config{OnDecodeError: processor.DeadLetter("bad-orders")}

func topology() (*processor.Topology, *ktable.KTable[string, Total]) {
	t := processor.NewTopology("service")
	totals := kstream.From(t, Orders).
		GroupBy("by-customer", func(_ topic.NoKey, o Order) string { return o.Customer }).
		Aggregate("totals", agg.Struct(func(total *Total, f *agg.Fields[Order]) {
			f.Set(&total.Orders, agg.Count[Order]())
			f.Set(&total.Cents, agg.Sum(func(o Order) int64 { return o.Cents }))
		}))
	totals.To(Totals)
	return t, totals
}

// customer responds with the total of one customer, whichever instance of the service holds it.
func customer(totals query.Rows[string, Total]) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		switch total, ok, err := totals.Get(r.Context(), r.PathValue("name")); {
		case err != nil:
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		case !ok:
			http.NotFound(w, r)
		default:
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(total) // fails only if the client has gone
		}
	}
}

func main() {
	t, totals := topology()
	millrace.MainWith(t, millrace.Config{
		Engine: settings,
		OnStart: func(_ context.Context, in *millrace.Instance) error {
			return in.Handle("GET /customers/{name}", customer(query.Table(in.App, totals)))
		},
	})
}
