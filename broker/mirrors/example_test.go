// SPDX-License-Identifier: Apache-2.0

package mirrors_test

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/broker/mirrors"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func Example() {
	ctx, quiet := context.Background(), slog.New(slog.DiscardHandler)
	east := must(broker.Open(ctx, broker.Config{Logger: quiet}))
	defer east.Close()
	there := must(kgo.NewClient(kgo.SeedBrokers(east.Addr()), kgo.Dialer(east.Dial)))
	defer there.Close()
	must(kadm.NewClient(there).CreateTopic(ctx, 1, 1, nil, "orders"))
	must(there.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte("first")}).First())

	west := must(broker.Open(ctx, broker.Config{
		Logger: quiet,
		Mirror: broker.Mirror{From: []string{east.Addr()}, ClientOptions: []kgo.Opt{kgo.Dialer(east.Dial)}},
	}))
	defer west.Close()
	here := must(kgo.NewClient(kgo.SeedBrokers(west.Addr()), kgo.Dialer(west.Dial)))
	defer here.Close()
	for _, t := range must(mirrors.List(ctx, here)) {
		fmt.Println(t.Name, "is", t.State)
	}

	fmt.Println(mirrors.Set(ctx, here, "orders", mirrors.Draining), mirrors.AwaitPromotion(ctx, here, "orders"))
	r := must(here.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte("second")}).First())
	fmt.Println("written at offset", r.Offset)
	// Output:
	// orders is following
	// <nil> <nil>
	// written at offset 1
}
