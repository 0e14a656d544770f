// SPDX-License-Identifier: Apache-2.0

// Payments joins orders with their payments and customers, and also reports orders and payments that find no match.
//
//	go run ./examples/payments
//	alias send='kcat -P -b 127.0.0.1:9092 -X partitioner=murmur2_random -K:'
//	echo 'c1:{"name":"Ann","country":"NO"}' | send -t customers
//	echo 'o1:{"customer":"c1","total":2500}' | send -t orders
//	echo 'o1:{"method":"card","amount":2500}' | send -t payments
//	kcat -C -b 127.0.0.1:9092 -t paid-orders -f '%k %s\n'
//
// An order that is not paid within 15 minutes goes to unpaid-orders, and a payment without an order goes to
// stray-payments. Records that cannot be decoded go to bad-orders or bad-payments.
package main

import (
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// The value types of the topics. Amounts are in cents.
type (
	Customer struct {
		Name    string `json:"name"`
		Country string `json:"country"`
	}
	Order struct {
		Customer string `json:"customer"`
		Total    int64  `json:"total"`
	}
	Payment struct {
		Method string `json:"method"`
		Amount int64  `json:"amount"`
	}
	// A Deal is an order with its payment and customer. Any of them can be missing.
	Deal struct {
		Order    opt.V[Order]    `json:"order,omitzero"`
		Payment  opt.V[Payment]  `json:"payment,omitzero"`
		Customer opt.V[Customer] `json:"customer,omitzero"`
	}
)

// The topics. Orders and payments are keyed by order number, and customers by customer id.
var (
	Customers = topic.JSON[string, Customer]("customers")
	Orders    = topic.JSON[string, Order]("orders")
	Payments  = topic.JSON[string, Payment]("payments")
	Paid      = topic.JSON[string, Deal]("paid-orders")
	Unpaid    = topic.JSON[string, Deal]("unpaid-orders")
	Stray     = topic.JSON[string, Deal]("stray-payments")
)

func topology() *processor.Topology {
	t := processor.NewTopology("payments")
	customers := ktable.Global(t, "customers", Customers)
	orders := kstream.From(t, Orders).OnError(processor.DeadLetter("bad-orders"))
	payments := kstream.From(t, Payments).OnError(processor.DeadLetter("bad-payments"))

	deals := orders.
		OuterJoin("deals", payments, window.Within(15*time.Minute).Grace(time.Minute), func(o opt.V[Order], p opt.V[Payment]) Deal {
			return Deal{Order: o, Payment: p}
		}).
		LeftJoinGlobal(customers, func(_ string, d Deal) string { return d.Order.Value.Customer }, func(d Deal, c opt.V[Customer]) Deal {
			d.Customer = c
			return d
		}).
		Split(
			func(_ string, d Deal) bool { return d.Order.OK && d.Payment.OK },
			func(_ string, d Deal) bool { return d.Order.OK },
		)
	deals[0].To(Paid)
	deals[1].To(Unpaid)
	deals[2].To(Stray)
	return t
}

func main() {
	// SourceIdleness advances event time while there is no input, so that unpaid orders are still reported.
	millrace.MainWith(topology(), millrace.Config{Engine: processor.Config{SourceIdleness: time.Minute}})
}
