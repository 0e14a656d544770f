// SPDX-License-Identifier: Apache-2.0

package agg_test

import (
	"encoding/json"
	"math"
	"strconv"
	"testing"

	"github.com/millrace/millrace/agg"
)

func wantJSON(t *testing.T, result json.Marshaler, like any) {
	t.Helper()
	got, err := result.MarshalJSON()
	if want, wantErr := json.Marshal(like); string(got) != string(want) || (err == nil) != (wantErr == nil) {
		t.Errorf("got %s, %v; want %s, %v", got, err, want, wantErr)
	}
}

func TestResultsAreWrittenAsPackageJSONWould(t *testing.T) {
	shown := []float64{1, 0.5, 0, 1e-9, 0.999, 0.5, 0.05, 0.99, 0.9, 0.25}
	for _, x := range []float64{0, -1.5, 1e-7, 1e21, math.Inf(1)} {
		m := agg.Mean{Sum: x, Count: 3}
		wantJSON(t, m, struct {
			Mean  float64 `json:"mean"`
			Sum   float64 `json:"sum"`
			Count int     `json:"count"`
		}{m.Value(), x, 3})
		g, quantiles := agg.Quantiles(func(x float64) float64 { return x }, shown...), map[string]float64{}
		d := g.Add(g.Add(g.Init(), x), 2*x)
		for i := 0; d.Count() > 0 && i < len(shown); i++ {
			quantiles[strconv.FormatFloat(shown[i], 'f', -1, 64)] = d.Quantile(shown[i])
		}
		wantJSON(t, d, map[string]any{"count": d.Count(), "quantiles": quantiles})
	}
}
