// SPDX-License-Identifier: Apache-2.0

package agg

import (
	"encoding/json"
	"strconv"

	"github.com/millrace/millrace/serde"
)

// DistinctCount counts the distinct results of id exactly. T is any type that can be a key: see [serde.ForKey]. Null
// ids are skipped.
//
// The aggregate holds every id, and is written whole at each commit in which it has changed. For more than a few tens
// of thousands of ids per row, use [ApproxDistinctCount].
func DistinctCount[V, T any](id func(V) T) Full[V, Distinct] {
	ids, err := serde.ForKey[T]()
	by := func(n int64) func(Distinct, V) Distinct {
		return func(d Distinct, v V) Distinct {
			needWhole(d.summary != nil)
			if t := id(v); !isNull(&ids, t) {
				s := newScratch()
				d.ids = d.ids.add(s.encode(&ids, t), n)
				s.free()
			}
			return d
		}
	}
	return Of(zero[Distinct], by(1), InPlace(Distinct.clone)).checked("DistinctCount", id != nil, err).
		Merge(Distinct.merge).Remove(by(-1))
}

// A Distinct is the result of [DistinctCount].
type Distinct struct {
	ids     *bag
	summary *countSummary // set if it was read from JSON
}

type countSummary struct {
	Count int64 `json:"count"`
}

// beginJSON returns the start of a JSON object, with the member "count". The argument more is the spare capacity in
// bytes. Results are written with each record, and package json would take several times as long.
func beginJSON(count int64, more int) []byte {
	return strconv.AppendInt(append(make([]byte, 0, 24+more), `{"count":`...), count, 10)
}

// Count returns the number of distinct ids.
func (d Distinct) Count() int64 {
	if d.summary != nil {
		return d.summary.Count
	}
	return int64(d.ids.distinct())
}

func (Distinct) summarized() {}

func (d Distinct) clone() Distinct { return Distinct{d.ids.clone(), d.summary} }

func (d Distinct) merge(other Distinct) Distinct {
	needWhole(d.summary != nil || other.summary != nil)
	return Distinct{ids: d.ids.merge(other.ids)}
}

// MarshalJSON returns {"count":3}.
func (d Distinct) MarshalJSON() ([]byte, error) { return append(beginJSON(d.Count(), 1), '}'), nil }

// UnmarshalJSON reads only the count. The result does not accept further values.
func (d *Distinct) UnmarshalJSON(src []byte) error {
	*d = Distinct{summary: new(countSummary)}
	return json.Unmarshal(src, d.summary)
}

// MarshalBinary returns the whole aggregate, as it is stored.
func (d Distinct) MarshalBinary() ([]byte, error) {
	if d.summary != nil {
		return d.MarshalJSON()
	}
	return d.ids.appendTo([]byte{formatItems}), nil
}

// UnmarshalBinary reads the output of MarshalBinary.
func (d *Distinct) UnmarshalBinary(src []byte) error {
	switch format, rest := cutFormat(src); format {
	case formatSummary:
		return d.UnmarshalJSON(src)
	case formatItems:
		ids, err := readBag(rest, func(id []byte) ([]byte, error) { return id, nil })
		*d = Distinct{ids: ids}
		return err
	}
	return errDamaged
}
