// SPDX-License-Identifier: Apache-2.0

package connect_test

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/connect"
)

// Countdown is a source. Its position is the next number.
type Countdown struct {
	From int `connect:"from" default:"3" doc:"The first number."`
}

func (c Countdown) Read(_ context.Context, _ *connect.Task, out connect.Output) error {
	part, at := connect.PartOf("rocket", "one"), struct{ Next int }{c.From}
	_, err := out.Position(part, &at)
	for err == nil && at.Next > 0 {
		if err = out.Send(connect.Record{Value: fmt.Append(nil, at.Next)}); err == nil {
			at.Next--
			err = out.Mark(part, at)
		}
	}
	return err
}

// Printer is a sink that is its own writer.
type Printer struct{}

func (p Printer) Open(context.Context, *connect.Task) (connect.Writer, error) { return p, nil }
func (Printer) Flush(context.Context) error                                   { return nil }
func (Printer) Close() error                                                  { return nil }

func (Printer) Write(_ context.Context, records []connect.Record) error {
	for _, r := range records {
		fmt.Println(r.Topic, string(r.Value))
	}
	return nil
}

// A source and a sink of one's own, in a worker.
func Example() {
	ctx, quiet := context.Background(), slog.New(slog.DiscardHandler)
	b, err := broker.Open(ctx, broker.Config{Logger: quiet})
	if err != nil {
		panic(err)
	}
	defer b.Close()

	w, err := connect.Start(ctx, connect.Config{
		Brokers: b.Bootstrap(), ClientOptions: []kgo.Opt{kgo.Dialer(b.Dial)}, Logger: quiet,
		Plugins: connect.Plugins{{Name: "countdown", Value: Countdown{}}, {Name: "printer", Value: Printer{}}},
		Connectors: map[string]map[string]string{
			"in":  {"connector.class": "countdown", "topic": "launch"},
			"out": {"connector.class": "printer", "topics": "launch"},
		},
	})
	if err != nil {
		panic(err)
	}
	defer w.Close()
	if err := w.Drain(ctx); err != nil {
		panic(err)
	}
	// Output:
	// launch 3
	// launch 2
	// launch 1
}
