// SPDX-License-Identifier: Apache-2.0

package windows

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/query"
	"github.com/millrace/millrace/window"
)

func TestQueriesTellTheEndOfALongDayOfACogroup(t *testing.T) {
	must := func(err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	day := time.Date(2024, 10, 27, 0, 0, 0, 0, zone("Europe/Berlin"))
	want := row{"a", day.UnixMilli(), day.Add(25 * time.Hour).UnixMilli()}
	top := processor.NewTopology("app")
	table := kstream.From(top, input).GroupByKey().Cogroup(everything.AddOwned, agg.InPlace(everything.Own)).
		Windowed(window.Days(day.Location())).Aggregate("days", everything.Init).EmitEvery("held", time.Hour)
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	in, err := millrace.Start(ctx, top, millrace.Config{Partitions: 1, Engine: processor.Config{Logger: slog.New(slog.DiscardHandler)}})
	must(err)
	defer func() { must(in.Close(ctx)) }()
	client, err := in.NewClient()
	must(err)
	defer client.Close()
	must(client.ProduceSync(ctx, &kgo.Record{Topic: "input", Key: []byte("a"), Value: []byte{7: 5}, Timestamp: time.UnixMilli(want.end - 1)}).FirstErr())

	var got row
	for r, err := range query.Windows(in.App, table).All(ctx, query.After("input", 0, 0)) {
		must(err)
		got = rowOf(r.Key)
	}
	if got != want {
		t.Errorf("got %v, want %v", got, want)
	}
	console, err := query.JSON(in.App, "days")
	must(err)
	r, _, err := console.Get(ctx, query.Selection{})
	if err != nil || r.Key.End != want.end || string(r.Value) != `{"top":[5]}` {
		t.Errorf("in JSON: %s until %d, %v; want the value 5 until %d", r.Value, r.Key.End, err, want.end)
	}
}
