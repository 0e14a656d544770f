// SPDX-License-Identifier: Apache-2.0

// Spending sums up the orders of each customer. Its input topic "orders" and its output topic "spending" are in Avro,
// with their schemas in a registry.
//
//	millrace broker &
//	millrace registry &
//	export MILLRACE_REGISTRY_URL=http://127.0.0.1:8081
//	millrace topics create typed-orders
//	echo 'ada={"item":"pencil","cents":120}' | millrace produce typed-orders -K=
//	go run ./examples/spending --brokers 127.0.0.1:9092 &
//	millrace consume spending --registry $MILLRACE_REGISTRY_URL --format '%k %v\n'
//
// Any Avro producer can write to "orders". So that you can try the program without one, it also reads JSON from the
// topic "typed-orders" and copies it to "orders".
package main

import (
	"github.com/millrace/millrace"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde/avro"
	"github.com/millrace/millrace/serde/schema"
	"github.com/millrace/millrace/topic"
)

// An Order is keyed by its customer. Older producers do not write Shipping.
type Order struct {
	Item     string `avro:"item"`
	Cents    int64  `avro:"cents"`
	Shipping int64  `avro:"shipping,default=0"`
}

// Spending is the sum of a customer's orders.
type Spending struct {
	Orders int64 `avro:"orders"`
	Cents  int64 `avro:"cents"`
}

var registry = schema.FromEnv()

// The topics.
var (
	Typed  = topic.JSON[string, Order]("typed-orders")
	Orders = avro.Topic[string, Order](registry, "orders")
	Totals = avro.Topic[string, Spending](registry, "spending")
)

func add(sum opt.V[Spending], o Order) opt.V[Spending] {
	return opt.Some(Spending{sum.Value.Orders + 1, sum.Value.Cents + o.Cents + o.Shipping})
}

func topology() *processor.Topology {
	t := processor.NewTopology("spending")
	kstream.From(t, Typed).To(Orders)
	kstream.From(t, Orders).GroupByKey().Fold("totals", add).To(Totals)
	return t
}

func main() { millrace.MainWith(topology(), millrace.Config{Partitions: 4}) }
