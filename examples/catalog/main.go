// SPDX-License-Identifier: Apache-2.0

// Catalog joins each order with its product's name and price, and sums the value of the orders per product name. Both
// results are updated whenever an order or a product changes.
//
//	go run ./examples/catalog
//	echo 'p1={"name":"Pencil","cents":120}' | kcat -P -b 127.0.0.1:9092 -X partitioner=murmur2_random -t products -K=
//	echo 'o1={"product":"p1","count":3}' | kcat -P -b 127.0.0.1:9092 -X partitioner=murmur2_random -t orders -K=
//	kcat -C -b 127.0.0.1:9092 -t order-lines -f '%k %s\n'
//
// Orders and products are tables with different keys, so they need a foreign-key join. Unlike with a global table, the
// products are partitioned across the instances, and a new price updates existing orders.
package main

import (
	"github.com/millrace/millrace"
	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// An Order is a quantity of one product.
type Order struct {
	Product string `json:"product"`
	Count   int64  `json:"count"`
}

// A Product has a price per piece.
type Product struct {
	Name  string `json:"name"`
	Cents int64  `json:"cents"`
}

// A Line is an order's product name and total price.
type Line struct {
	Name  string `json:"name"`
	Cents int64  `json:"cents"`
}

// The topics. A null value deletes a row.
var (
	Orders   = topic.JSON[string, Order]("orders")
	Products = topic.JSON[string, Product]("products")
	Lines    = topic.JSON[string, Line]("order-lines")
)

// topology also returns the table of totals, for queries.
func topology() (*processor.Topology, *ktable.KTable[string, int64]) {
	t := processor.NewTopology("catalog")
	lines := ktable.From(t, "orders", Orders).JoinForeign("order-products", ktable.From(t, "products", Products),
		func(_ string, o Order) string { return o.Product },
		func(o Order, p Product) Line { return Line{p.Name, o.Count * p.Cents} })
	lines.To(Lines)
	totals := lines.GroupBy("by-name", func(_ string, l Line) string { return l.Name }).
		Aggregate("totals", agg.Sum(func(l Line) int64 { return l.Cents }))
	return t, totals
}

func main() {
	t, _ := topology()
	millrace.Main(t)
}
