// SPDX-License-Identifier: Apache-2.0

// Orders counts each customer's orders per minute, and joins orders with their payments. Both need a repartition topic.
// The environment variable NAME is the application's id and the prefix of its topics.
package main

import (
	"fmt"
	"os"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// An event is an order or a payment. Ref is the customer of an order, or the order of a payment.
type event struct {
	ID, Ref string
	At      int64
}

func main() {
	name := os.Getenv("NAME")
	t, out := processor.NewTopology(name), topic.Of[string, string](name+".out")
	from := func(suffix string) *kstream.KStream[string, event] {
		return kstream.From(t, topic.JSON[string, event](name+suffix).Time(func(e event) time.Time { return time.UnixMilli(e.At) }))
	}
	ref := func(_ string, e event) string { return e.Ref }
	orders := from(".orders")

	minutes := orders.GroupBy("by-customer", ref).Windowed(window.Tumbling(time.Minute).Grace(10 * time.Second)).Emit(window.OnClose).Count("minutes")
	kstream.FromTable(minutes).Map(func(k window.Key[string], n opt.V[int64]) (string, string) {
		return k.Key, fmt.Sprintf("count %s %d %d", k.Key, k.Start, n.Value)
	}).To(out)

	orders.Join("paid", from(".payments").SelectKey(ref), window.Within(time.Minute).Grace(10*time.Second), func(order, payment event) string {
		return fmt.Sprintf("paid %s %s", order.ID, payment.ID)
	}).To(out)
	millrace.Main(t)
}
