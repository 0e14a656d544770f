// SPDX-License-Identifier: Apache-2.0

package mirror_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/mirror"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// Each site gets the orders of the other, as west.orders and east.orders.
func ExampleRun() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	west := mirror.Cluster{Alias: "west", Brokers: "west.example.com:9092"}
	east := mirror.Cluster{Alias: "east", Brokers: "east.example.com:9092"}
	err := mirror.Run(ctx, mirror.Config{Flows: []mirror.Flow{
		{Source: west, Target: east, Topics: []string{"orders"}},
		{Source: east, Target: west, Topics: []string{"orders"}},
	}})
	if err != nil {
		fmt.Println(err)
	}
}

func ExampleConfig_Check() {
	west := mirror.Cluster{Alias: "west", Brokers: "west.example.com:9092"}
	fmt.Println(mirror.Config{Flows: []mirror.Flow{{Source: west, Target: mirror.Cluster{Alias: "east"}}}}.Check())
	// Output: flow west->east: cluster east has no brokers
}

// The topology is that of docs/guide/mirror.md.
func TestOneSourceReadsTheOrdersOfBothSites(t *testing.T) {
	twoSites(t, func(t *testing.T, west, east *site) {
		orders := topic.Matching[string, string](`((west|east)\.)?orders`)
		for _, s := range []*site{west, east} {
			s.create("orders", 1)
			s.create("totals", 1)
			s.produce(&kgo.Record{Topic: "orders", Key: []byte("ann"), Value: []byte("from " + s.Alias)})
			topology := processor.NewTopology("totals")
			kstream.FromPattern(topology, orders).GroupByKey().Count("per-customer").To(topic.Of[string, int64]("totals"))
			app := must(processor.Start(t.Context(), topology, processor.Config{Brokers: []string{s.Brokers}, Dial: s.dial, Logger: slog.New(slog.DiscardHandler)}))(t)
			defer func() { must(0, app.Close(t.Context()))(t) }()
		}
		pass(time.Minute)
		start(t, both(mirror.Flow{Source: west.Cluster, Target: east.Cluster, Topics: []string{"orders"}})...)
		pass(time.Minute) // a loop would count on
		one, two := string(binary.BigEndian.AppendUint64(nil, 1)), string(binary.BigEndian.AppendUint64(nil, 2))
		west.awaitValues("totals", one, two)
		east.awaitValues("totals", one, two)
	})
}
