// SPDX-License-Identifier: Apache-2.0

package agg

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
)

// TopBy sums the amounts for each key, and ranks the n keys with the highest sums. n must be from 1 to 100,000. K is any
// type that can be a key: see [serde.ForKey].
//
//	agg.TopBy(5, func(r Ride) string { return r.Driver }, func(r Ride) int64 { return r.Cents })
//
// The result is exact, and does not depend on the order of the values. Keys with equal sums are ordered by their
// encoded bytes, so strings ascend. A sum of floats is the exact sum, rounded once. Null keys, NaNs and infinities are
// skipped. A sum that overflows N is an error, as in [Sum].
//
// With k keys, a value costs O(log k). The aggregate holds the sum of every key, and is written whole at each commit in
// which it has changed. It takes about 11 bytes per key, and up to 40 with floats, plus the key itself.
func TopBy[V, K any, N Number](n int, key func(V) K, amount func(V) N) Full[V, Leaders[K, N]] {
	keys, err := keySerdeOf[K]()
	plus := plusOf[N]()
	by := func(count int64) func(Leaders[K, N], V) Leaders[K, N] {
		return func(l Leaders[K, N], v V) Leaders[K, N] {
			needWhole(l.summary != nil)
			l.n = int64(n)
			if k, x := key(v), amount(v); !isNull(keys, k) && finite(float64(x)) {
				s := newScratch()
				l.totals = l.totals.add(total{key: s.encode(keys, k), place: ^ascending(x), count: count}, plus)
				s.free()
			}
			return l
		}
	}
	merge := func(a, b Leaders[K, N]) Leaders[K, N] {
		needWhole(a.summary != nil || b.summary != nil)
		return Leaders[K, N]{n: int64(n), totals: a.totals.merge(b.totals, plus)}
	}
	return Of(zero[Leaders[K, N]], by(1), InPlace(Leaders[K, N].clone)).
		checked("TopBy", key != nil && amount != nil, cmp.Or(checkTop(n), err)).
		Merge(merge).Remove(by(-1))
}

// plusOf returns the arithmetic of sums of type N.
func plusOf[N Number]() plusFunc {
	t := reflect.TypeFor[N]()
	if t.Kind() == reflect.Float32 || t.Kind() == reflect.Float64 {
		return floatPlus(t.Bits())
	}
	return func(a, b total) (uint64, []byte) {
		var x N
		if a.count > 0 {
			x = fromAscending[N](^a.place)
		}
		operation := plus[N]
		if b.count < 0 {
			operation = minus[N]
		}
		sum, wrapped := operation(x, fromAscending[N](^b.place))
		if wrapped {
			panic(overflowError("TopBy", t))
		}
		return ^ascending(sum), nil
	}
}

// Leaders is the result of [TopBy].
type Leaders[K any, N Number] struct {
	n       int64
	totals  totals
	summary *topSummary[Leader[K, N]] // set if it was read from JSON
}

// A Leader is a key with the sum of its amounts.
type Leader[K any, N Number] struct {
	Key K `json:"key"`
	Sum N `json:"sum"`
}

// Values returns at most n keys with their sums, the highest sum first.
func (l Leaders[K, N]) Values() []Leader[K, N] {
	if l.summary != nil {
		return slices.Clone(l.summary.Top)
	}
	keys, _ := keySerdeOf[K]() // without an encoding there are no totals
	best := make([]Leader[K, N], 0, min(l.n, l.totals.ranked.size()))
	for it := range l.totals.ranked.all {
		if len(best) == cap(best) {
			break
		}
		key, err := keys.Decode(bytes.Clone(it.key[placeSize:]))
		if err != nil {
			panic(fmt.Errorf("%s cannot decode its own output: %w", keys.Name, err))
		}
		best = append(best, Leader[K, N]{key, fromAscending[N](^binary.BigEndian.Uint64(it.key))})
	}
	return best
}

func (Leaders[K, N]) summarized() {}

func (l Leaders[K, N]) clone() Leaders[K, N] { return Leaders[K, N]{l.n, l.totals.clone(), l.summary} }

// MarshalJSON returns {"top":[{"key":"ann","sum":12}]} with the result of [Leaders.Values].
func (l Leaders[K, N]) MarshalJSON() ([]byte, error) {
	return json.Marshal(topSummary[Leader[K, N]]{l.Values()})
}

// UnmarshalJSON reads only the leading keys and their sums. The result does not accept further values.
func (l *Leaders[K, N]) UnmarshalJSON(src []byte) error {
	*l = Leaders[K, N]{summary: new(topSummary[Leader[K, N]])}
	return json.Unmarshal(src, l.summary)
}

// MarshalBinary returns the whole aggregate, as it is stored.
func (l Leaders[K, N]) MarshalBinary() ([]byte, error) {
	if l.summary != nil {
		return l.MarshalJSON()
	}
	return l.totals.byKey.appendTo(binary.AppendUvarint([]byte{formatItems}, uint64(l.n))), nil
}

// UnmarshalBinary reads the output of MarshalBinary.
func (l *Leaders[K, N]) UnmarshalBinary(src []byte) error {
	format, rest := cutFormat(src)
	if format == formatSummary {
		return l.UnmarshalJSON(src)
	}
	n, rest, err := readNumber(rest)
	if format != formatItems || err != nil || n > maxTop {
		return errDamaged
	}
	keys, err := keySerdeOf[K]()
	if err != nil {
		return err
	}
	*l = Leaders[K, N]{n: n}
	l.totals, err = readTotals(rest, func(t total) error {
		if sum := fromAscending[N](^t.place); ascending(sum) != ^t.place || !finite(float64(sum)) {
			return errDamaged
		}
		_, err := keys.Decode(t.key)
		return err
	})
	return err
}
