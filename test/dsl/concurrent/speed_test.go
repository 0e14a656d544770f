// SPDX-License-Identifier: Apache-2.0

package concurrent

import (
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"testing"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/kafkaio/kafkaiotest"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
)

// BenchmarkOnePartition runs a function of so many rounds over 1000 keys, on a cluster in memory.
func BenchmarkOnePartition(b *testing.B) {
	for _, rounds := range []int{0, 4000} {
		f := func(_ context.Context, _ string, v int64) (int64, error) {
			for range rounds {
				v = mix(v, 1)
			}
			return v, nil
		}
		run := func(name string, step func(stream) stream) {
			b.Run(fmt.Sprintf("%s/%d", name, rounds), func(b *testing.B) { benchmark(b, step) })
		}
		run("TryMapValues", func(s stream) stream {
			return s.TryMapValues(func(v int64) (int64, error) { return f(b.Context(), "", v) })
		})
		run("MapValuesParallel", func(s stream) stream { return s.MapValuesParallel(2, f) })
		run("ProcessParallel", func(s stream) stream { return withRows(s, 2, f) })
		run("MapValuesAsync", func(s stream) stream { return s.MapValuesAsync(64, f) })
	}
}

func benchmark(b *testing.B, step func(stream) stream) {
	c := kafkaiotest.New("cluster")
	defer c.Wait()
	c.Create("in", 1, nil)
	value, _ := in.ValueSerde().Encode(1)
	for i := range b.N {
		c.Append("in", 0, plan.Raw{Key: []byte(strconv.Itoa(i % 1000)), Value: value})
	}
	top, left, done := processor.NewTopology("app"), b.N, make(chan struct{})
	step(kstream.From(top, in)).Foreach(func(record) {
		if left--; left == 0 {
			close(done)
		}
	})
	p, err := plan.GraphOf(top).Build()
	if err != nil {
		b.Fatal(err)
	}
	b.ReportAllocs()
	b.ResetTimer()
	app, err := engine.Start(b.Context(), p, engine.Config{Connect: c.Connect, Guarantee: engine.AtLeastOnce, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		b.Fatal(err)
	}
	select {
	case <-done:
	case <-app.Done():
	}
	b.StopTimer()
	if err := app.Close(b.Context()); err != nil {
		b.Fatal(err)
	}
}
