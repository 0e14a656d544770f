// SPDX-License-Identifier: Apache-2.0

package aggregates_test

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/internal/dsl/exactsum"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/topic"
)

var prices = topic.Of[string, float64]("prices")

func price(x float64) float64 { return x }

func exactSums(d *testdriver.Driver, name string) int {
	return len(d.All(state.KeyValue[[]byte, exactsum.Sum](name + "-exact")))
}

func TestSumsOfGroupsRecoverFromRowsThatWereCorrected(t *testing.T) {
	for _, wrong := range []float64{math.NaN(), math.Inf(1), math.Inf(-1), 1e20, -1e300, 0.1} {
		top := processor.NewTopology("sums")
		all := kstream.From(top, prices).ToTable("rows").GroupBy("all", func(string, float64) string { return "all" })
		all.Aggregate("sum", agg.Sum(price))
		all.Aggregate("versions", agg.Sum(price), ktable.Versioned(time.Hour))
		all.Aggregate("mean", agg.Average(price))
		d := testdriver.New(t, top)
		for _, r := range []processor.Record[string, float64]{{Key: "a", Value: 20}, {Key: "b", Value: wrong}, {Key: "b", Value: 22}} {
			d.Pipe(prices, r)
			d.Commit()
		}
		sum, _ := d.Get(state.KeyValue[string, float64]("sum"), "all")
		latest, _ := d.Get(state.KeyValue[string, float64]("versions"), "all")
		mean, _ := d.Get(state.KeyValue[string, agg.Mean]("mean"), "all")
		if sum != 42 || latest != 42 || mean.Value() != 21 || exactSums(d, "sum") != 0 {
			t.Errorf("after %v the sums are %v and %v, the mean %v; %d exact sums stay", wrong, sum, latest, mean.Value(), exactSums(d, "sum"))
		}
	}
}

func TestASumOfFloat32GoesOnCountingAndExpires(t *testing.T) {
	top := processor.NewTopology("sums")
	kstream.From(top, prices).GroupByKey().Aggregate("sum", agg.Sum(func(x float64) float32 { return float32(x) }), ktable.Expire(time.Hour))
	d := testdriver.New(t, top)
	for _, x := range []float64{1 << 24, 1, 1, 1, 1, 0.5} {
		d.Pipe(prices, processor.Record[string, float64]{Key: "a", Value: x, Timestamp: 1})
	}
	if sum, _ := d.Get(state.KeyValue[string, float32]("sum"), "a"); sum != 1<<24+4 || exactSums(d, "sum") != 1 {
		t.Errorf("the sum is %f", sum)
	}
	d.Pipe(prices, processor.Record[string, float64]{Key: "b", Value: 1, Timestamp: 2 * time.Hour.Milliseconds()})
	if n := exactSums(d, "sum"); n != 0 {
		t.Errorf("%d exact sums outlive their rows", n)
	}
}

func TestAnOverflowMeetsTheErrorPolicy(t *testing.T) {
	top := processor.NewTopology("sums")
	kstream.From(top, prices).GroupByKey().Aggregate("sum", agg.Sum(price))
	d, large := testdriver.New(t, top), processor.Record[string, float64]{Key: "a", Value: 1e308}
	d.Pipe(prices, large)
	if err := d.TryPipe(prices, large); err == nil || !strings.Contains(err.Error(), "beyond the range") {
		t.Errorf("got %v, want an overflow", err)
	}
}
