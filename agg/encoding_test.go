// SPDX-License-Identifier: Apache-2.0

package agg_test

import (
	"bytes"
	"encoding"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/serde"
)

type failer interface{ Fatal(...any) }

func through[A any](t failer, s serde.Serde[A], a A) A {
	b, err := s.Encode(a)
	if err == nil {
		a, err = s.Decode(b)
	}
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// stored returns a as a store gives it back.
func stored[A any](t failer, a A) A {
	s, err := serde.For[A]()
	if err != nil {
		t.Fatal(err)
	}
	return through(t, s, a)
}

func asJSON(v any) string {
	b, err := json.Marshal(v)
	if err != nil {
		return err.Error()
	}
	return string(b)
}

type report struct {
	Mean     agg.Mean
	Top      agg.Ranking[int64]
	Distinct agg.Distinct
	Estimate agg.Estimate
	Spread   agg.Distribution
}

func reportOf(v ...int64) report {
	return report{
		fold(agg.Average(self), v...), fold(agg.Top(2, self), v...), fold(agg.DistinctCount(self), v...),
		fold(agg.ApproxDistinctCount(self), v...), fold(agg.Quantiles(self, 0.5), v...),
	}
}

func TestResultsSurviveJSONAndStoresAsFields(t *testing.T) {
	for want, r := range map[string]report{
		`{"Mean":{"mean":2,"sum":6,"count":3},"Top":{"top":[6,0]},"Distinct":{"count":2},"Estimate":{"count":2},"Spread":{"count":3,"quantiles":{"0.5":0}}}`: reportOf(0, 6, 0),
		`{"Mean":{"mean":0,"sum":0,"count":0},"Top":{"top":[]},"Distinct":{"count":0},"Estimate":{"count":0},"Spread":{"count":0,"quantiles":{}}}`:           reportOf(),
	} {
		read := through(t, serde.JSON[report](), r)
		for _, r := range []report{r, stored(t, r), read, stored(t, read)} {
			if got := asJSON(r); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}
	}
}

func TestAResultFromJSONTakesNoValues(t *testing.T) {
	defer func() {
		if got := fmt.Sprint(recover()); !strings.Contains(got, "holds its result only") {
			t.Errorf("Add panics with %s, want the reason", got)
		}
	}()
	agg.DistinctCount(self).Add(through(t, serde.JSON[report](), reportOf(1)).Distinct, 1)
}

func TestARankedRowIsRemovedAfterItsTypeHasGotAField(t *testing.T) {
	type wider struct {
		Product, Shop string
		Amount        int64
	}
	b, _ := fold(agg.TopRows(1, Order.Total), Order{"tea", 5}, Order{"cup", 9}).MarshalBinary()
	var r agg.Ranking[wider]
	if err := r.UnmarshalBinary(b); err != nil {
		t.Fatal(err)
	}
	r = agg.TopRows(1, func(w wider) int64 { return w.Amount }).Subtract(r, wider{"cup", "", 9})
	if got := r.Values(); got[0].Product != "tea" {
		t.Errorf("got %v, want tea", got)
	}
}

type binaryValue interface {
	encoding.BinaryMarshaler
	encoding.BinaryUnmarshaler
}

func (r *report) parts() []binaryValue {
	return []binaryValue{&r.Top, &r.Distinct, &r.Estimate, &r.Spread}
}

func leadersOf(v ...int64) []binaryValue {
	tenths := func(x int64) float64 { return float64(x) / 10 }
	return []binaryValue{new(fold(agg.TopBy(2, driver, self), v...)), new(fold(agg.TopBy(2, driver, tenths), v...))}
}

func manyValues() []int64 {
	values := make([]int64, 200)
	for i := range values {
		values[i] = int64(i)
	}
	return values
}

func TestStoredBytesStayAsTheyAre(t *testing.T) {
	few, many := reportOf(5, 5), reportOf(manyValues()...)
	parts := append(append(few.parts(), &many.Estimate), leadersOf(5, 5)...)
	for i, want := range []string{
		"010202107ffffffffffffffa0000000000000005",
		"0102080000000000000005",
		"01db32b6e04f53b37c",
		"01013fe0000000000000020400030050",
		"02a1016d0152015101b8029204ff6c01800181024202ff5b0182027701ff9701",
		"0102020c033130357ffffffffffffff5",
		"0102020c03313035400fffffffffffff",
	} {
		b, _ := parts[i].MarshalBinary()
		if got := hex.EncodeToString(b[:min(len(b), 32)]); got != want {
			t.Errorf("%T begins with %s, want %s", parts[i], got, want)
		}
	}
}

func FuzzStoredAggregates(f *testing.F) {
	for _, r := range []report{reportOf(), reportOf(-1, 5, 5), reportOf(manyValues()...)} {
		for _, p := range r.parts() {
			b, _ := p.MarshalBinary()
			f.Add(b)
		}
	}
	for _, p := range leadersOf(-1, 1, 121, 5) {
		b, _ := p.MarshalBinary()
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, src []byte) {
		for _, p := range append(new(report).parts(), leadersOf()...) {
			if p.UnmarshalBinary(src) != nil {
				continue
			}
			first, _ := p.MarshalBinary()
			shown, err := asJSON(p), p.UnmarshalBinary(first)
			if second, _ := p.MarshalBinary(); err != nil || !bytes.Equal(first, second) || asJSON(p) != shown {
				t.Fatalf("%T: %x comes back as %x, %v", p, first, second, err)
			}
		}
	})
}
