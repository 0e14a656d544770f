// SPDX-License-Identifier: Apache-2.0

package agg

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"encoding/json/jsontext"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/DataDog/sketches-go/ddsketch/mapping"
)

// Quantiles keeps the distribution of the numbers that f returns in a DDSketch, which gives any quantile within 1% of
// its true value. NaNs and infinities are skipped. shown lists the quantiles in the result's JSON, each from 0 to 1.
// Default: 0.5, 0.9 and 0.99.
//
// The aggregate's size depends on the range of the numbers, not on their count: at most 116 counters per power of ten.
func Quantiles[V any, N Number](f func(V) N, shown ...float64) Full[V, Distribution] {
	if shown = slices.Clone(shown); len(shown) == 0 {
		shown = []float64{0.5, 0.9, 0.99}
	}
	by := func(n int64) func(Distribution, V) Distribution {
		return func(d Distribution, v V) Distribution {
			d.shown = shown
			return d.add(float64(f(v)), n)
		}
	}
	merge := func(a, b Distribution) Distribution {
		needWhole(a.summary != nil || b.summary != nil)
		return Distribution{bins: a.bins.merge(b.bins), shown: shown}
	}
	return Of(zero[Distribution], by(1), InPlace(Distribution.clone)).checked("Quantiles", f != nil, checkQuantiles(shown...)).
		Merge(merge).Remove(by(-1))
}

func checkQuantiles(quantiles ...float64) error {
	for _, q := range quantiles {
		if !(q >= 0 && q <= 1) {
			return fmt.Errorf("the quantile %v is not between 0 and 1", q)
		}
	}
	return nil
}

// A Distribution is the result of [Quantiles].
type Distribution struct {
	// The DDSketch library maps numbers to bins. The counters are in a bag, because the library's sketch cannot remove
	// a value, and can only be copied whole.
	bins    *bag // each key is a result of binOf, in 4 bytes
	shown   []float64
	summary *quantileSummary // set if it was read from JSON
}

type quantileSummary struct {
	Count     int64              `json:"count"`
	Quantiles map[string]float64 `json:"quantiles"`
}

var binning, _ = mapping.NewLogarithmicMapping(0.01) // fails only for an accuracy outside of (0, 1)

// Bins are numbered in the order of their values.
const (
	binOfZero = 1 << 17
	toOne     = 1 << 16 // the distance from binOfZero to the bin of 1, and to the bin of -1
)

func binOf(x float64) uint32 {
	size := min(math.Abs(x), binning.MaxIndexableValue())
	switch {
	case size <= binning.MinIndexableValue():
		return binOfZero
	case x < 0:
		return uint32(binOfZero - toOne - binning.Index(size))
	}
	return uint32(binOfZero + toOne + binning.Index(size))
}

func valueOf(bin uint32) float64 {
	switch {
	case bin == binOfZero:
		return 0
	case bin < binOfZero:
		return -binning.Value(binOfZero - toOne - int(bin))
	}
	return binning.Value(int(bin) - binOfZero - toOne)
}

// Count returns the number of values.
func (d Distribution) Count() int64 {
	if d.summary != nil {
		return d.summary.Count
	}
	return d.bins.size()
}

// Quantile returns the q-quantile, within 1%: the smallest value that is at least as large as the fraction q of all
// values. So 0.5 gives the median, and 1 the maximum. It returns NaN if there are no values, if q is not between 0 and
// 1, or if d was read from JSON that does not contain q.
func (d Distribution) Quantile(q float64) float64 {
	if d.summary != nil {
		if x, ok := d.summary.Quantiles[quantileName(q)]; ok {
			return x
		}
	} else if checkQuantiles(q) == nil && d.Count() > 0 {
		index := max(int64(math.Ceil(q*float64(d.Count())*(1-1e-15)))-1, 0) // 0.07*100 is a little more than 7
		return valueOf(binary.BigEndian.Uint32(d.bins.nth(min(index, d.Count()-1))))
	}
	return math.NaN()
}

func quantileName(q float64) string { return strconv.FormatFloat(q, 'f', -1, 64) }

func (Distribution) summarized() {}

func (d Distribution) clone() Distribution { return Distribution{d.bins.clone(), d.shown, d.summary} }

func (d Distribution) add(x float64, n int64) Distribution {
	needWhole(d.summary != nil)
	if finite(x) {
		s := newScratch()
		s.bytes = binary.BigEndian.AppendUint32(s.bytes, binOf(x))
		d.bins = d.bins.add(s.bytes, n)
		s.free()
	}
	return d
}

// MarshalJSON returns {"count":200,"quantiles":{"0.5":12.06,"0.99":80.6}}. Without values there are no quantiles.
func (d Distribution) MarshalJSON() ([]byte, error) {
	if d.summary != nil {
		return json.Marshal(d.summary)
	}
	shown := append(make([]float64, 0, 8), d.shown...)
	slices.Sort(shown) // which also sorts their names
	text := append(beginJSON(d.Count(), 16+32*len(shown)), `,"quantiles":{`...)
	for _, q := range slices.Compact(shown) {
		if x := d.Quantile(q); finite(x) {
			text = strconv.AppendFloat(append(text, '"'), q, 'f', -1, 64)
			text = append(jsontext.AppendFloat(append(text, `":`...), x, 64), ',')
		}
	}
	return append(bytes.TrimSuffix(text, []byte(",")), "}}"...), nil
}

// UnmarshalJSON reads only the count and the listed quantiles. The result does not accept further values.
func (d *Distribution) UnmarshalJSON(src []byte) error {
	*d = Distribution{summary: new(quantileSummary)}
	return json.Unmarshal(src, d.summary)
}

// MarshalBinary returns the whole aggregate, as it is stored.
func (d Distribution) MarshalBinary() ([]byte, error) {
	if d.summary != nil {
		return d.MarshalJSON()
	}
	dst := binary.AppendUvarint(append(make([]byte, 0, 64), formatItems), uint64(len(d.shown)))
	for _, q := range d.shown {
		dst = binary.BigEndian.AppendUint64(dst, math.Float64bits(q))
	}
	return d.bins.appendTo(dst), nil
}

// UnmarshalBinary reads the output of MarshalBinary.
func (d *Distribution) UnmarshalBinary(src []byte) error {
	format, rest := cutFormat(src)
	if format == formatSummary {
		return d.UnmarshalJSON(src)
	}
	n, rest, err := readNumber(rest)
	if format != formatItems || err != nil || n > int64(len(rest)/8) {
		return errDamaged
	}
	*d = Distribution{shown: make([]float64, n)}
	for i := range d.shown {
		d.shown[i], rest = math.Float64frombits(binary.BigEndian.Uint64(rest)), rest[8:]
	}
	d.bins, err = readBag(rest, func(bin []byte) ([]byte, error) {
		if len(bin) != 4 {
			return nil, errDamaged
		}
		return bin, nil
	})
	return err
}
