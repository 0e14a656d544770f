// SPDX-License-Identifier: Apache-2.0

package agg

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"slices"

	"github.com/millrace/millrace/internal/encoding/lossless"
	"github.com/millrace/millrace/serde"
)

// Top keeps the n values with the highest scores. n must be from 1 to 100,000. Values with equal scores are ordered by
// their encoded bytes, so the result does not depend on the order of the records. A NaN is the lowest score. Null
// values are skipped.
//
// Top discards all other values, so it cannot remove one. For the groups of a table use [TopRows], and to
// rank sums use [TopBy].
func Top[V any, N Number](n int, score func(V) N) Mergeable[V, Ranking[V]] {
	k, err := newRanker(n, score)
	add := func(r Ranking[V], v V) Ranking[V] { return k.trim(k.add(r, v, 1)) }
	k.bounded = true
	return Of(zero[Ranking[V]], add, InPlace(Ranking[V].clone)).checked("Top", score != nil, err).
		Merge(func(a, b Ranking[V]) Ranking[V] { return k.trim(k.merge(a, b)) })
}

// TopRows is [Top] for the groups of a table, whose rows change. When a top row loses score or is deleted, the next row
// moves up. The aggregate therefore holds all rows of its group, and is written whole at each commit in which it has
// changed.
func TopRows[V any, N Number](n int, score func(V) N) Full[V, Ranking[V]] {
	k, err := newRanker(n, score)
	add := func(r Ranking[V], v V) Ranking[V] { return k.add(r, v, 1) }
	return Of(zero[Ranking[V]], add, InPlace(Ranking[V].clone)).checked("TopRows", score != nil, err).
		Merge(k.merge).
		Remove(func(r Ranking[V], v V) Ranking[V] { return k.add(r, v, -1) })
}

const (
	maxTop    = 100_000
	placeSize = 8
)

// A ranker updates rankings.
type ranker[V any] struct {
	n       int64
	bounded bool // only the first n values are kept
	place   func(V) uint64
	values  *serde.Serde[V]
}

func newRanker[V any, N Number](n int, score func(V) N) (*ranker[V], error) {
	values, err := serdeOf[V]()
	return &ranker[V]{n: int64(n), values: values, place: func(v V) uint64 { return ^ascending(score(v)) }}, cmp.Or(checkTop(n), err)
}

func checkTop(n int) error {
	if n < 1 || n > maxTop {
		return fmt.Errorf("n is %d, want 1 to %d", n, maxTop)
	}
	return nil
}

// ascending maps the numbers of one type to unsigned ones in the same order.
func ascending[N Number](x N) uint64 {
	const sign = 1 << 63
	switch one, f := N(1), float64(x); {
	case -one > 0: // unsigned
		return uint64(x)
	case one/2 == 0: // signed
		return uint64(x) ^ sign
	case math.IsNaN(f):
		return 0
	case f < 0:
		return ^math.Float64bits(f)
	default:
		return math.Float64bits(f) | sign
	}
}

// fromAscending is the inverse of ascending.
func fromAscending[N Number](x uint64) N {
	const sign = 1 << 63
	switch one := N(1); {
	case -one > 0:
		return N(x)
	case one/2 == 0:
		return N(int64(x ^ sign))
	case x&sign == 0:
		return N(math.Float64frombits(^x))
	default:
		return N(math.Float64frombits(x ^ sign))
	}
}

func (k *ranker[V]) add(r Ranking[V], v V, count int64) Ranking[V] {
	needWhole(r.summary != nil)
	r.n = k.n
	if isNull(k.values, v) {
		return r
	}
	place := k.place(v)
	if k.bounded && r.rows.size() >= k.n && place > binary.BigEndian.Uint64(r.rows.last()) {
		return r
	}
	s := newScratch()
	s.bytes = binary.BigEndian.AppendUint64(s.bytes, place)
	key, before := s.encode(k.values, v), r.rows.size()
	if r.rows = r.rows.add(key, count); r.rows.size() == before {
		r.rows = removeWithOtherNotes(r.rows, key)
	}
	s.free()
	return r
}

// removeWithOtherNotes removes the row that equals key if both are compared without notes. Notes are a prefix in which
// package lossless keeps details such as time zones. A row that an earlier release ranked lacks them, while the same
// row in its table may have them.
func removeWithOtherNotes(rows *bag, key []byte) *bag {
	_, value, _ := lossless.Cut(key[placeSize:]) // cannot fail: key was just encoded
	for it := range rows.all {
		if !bytes.HasPrefix(it.key, key[:placeSize]) {
			continue
		}
		if _, other, err := lossless.Cut(it.key[placeSize:]); err == nil && bytes.Equal(other, value) {
			return rows.add(bytes.Clone(it.key), -1)
		}
	}
	return rows
}

func (k *ranker[V]) merge(a, b Ranking[V]) Ranking[V] {
	needWhole(a.summary != nil || b.summary != nil)
	return Ranking[V]{n: k.n, rows: a.rows.merge(b.rows)}
}

func (k *ranker[V]) trim(r Ranking[V]) Ranking[V] {
	for r.rows.size() > k.n {
		r.rows = r.rows.add(r.rows.last(), k.n-r.rows.size())
	}
	return r
}

// A Ranking is the result of [Top] and [TopRows].
type Ranking[V any] struct {
	n       int64
	rows    *bag           // each key is: sortable score, 8 bytes | encoded value
	summary *topSummary[V] // set if it was read from JSON
}

type topSummary[V any] struct {
	Top []V `json:"top"`
}

// Values returns at most n values, the highest score first.
func (r Ranking[V]) Values() []V {
	if r.summary != nil {
		return slices.Clone(r.summary.Top)
	}
	values, _ := serdeOf[V]() // without an encoding there are no rows
	best := make([]V, 0, min(r.n, r.rows.size()))
	for it := range r.rows.all {
		if len(best) == cap(best) {
			break
		}
		v, err := values.Decode(it.key[placeSize:])
		if err != nil {
			panic(fmt.Errorf("%s cannot decode its own output: %w", values.Name, err))
		}
		for range min(it.count, int64(cap(best)-len(best))) {
			best = append(best, v)
		}
	}
	return best
}

func (Ranking[V]) summarized() {}

func (r Ranking[V]) clone() Ranking[V] { return Ranking[V]{r.n, r.rows.clone(), r.summary} }

// MarshalJSON returns {"top":[...]} with the values of [Ranking.Values].
func (r Ranking[V]) MarshalJSON() ([]byte, error) { return json.Marshal(topSummary[V]{r.Values()}) }

// UnmarshalJSON reads only the top values. The result does not accept further values.
func (r *Ranking[V]) UnmarshalJSON(src []byte) error {
	*r = Ranking[V]{summary: new(topSummary[V])}
	return json.Unmarshal(src, r.summary)
}

// MarshalBinary returns the whole aggregate, as it is stored.
func (r Ranking[V]) MarshalBinary() ([]byte, error) {
	if r.summary != nil {
		return r.MarshalJSON()
	}
	return r.rows.appendTo(binary.AppendUvarint([]byte{formatItems}, uint64(r.n))), nil
}

// UnmarshalBinary reads the output of MarshalBinary.
func (r *Ranking[V]) UnmarshalBinary(src []byte) error {
	format, rest := cutFormat(src)
	if format == formatSummary {
		return r.UnmarshalJSON(src)
	}
	n, rest, err := readNumber(rest)
	if format != formatItems || err != nil || n > maxTop {
		return errDamaged
	}
	values, err := serdeOf[V]()
	if err != nil {
		return err
	}
	// Each value is encoded again, because a removal finds it by its bytes, and those change if V has gained a field.
	var buf []byte
	rows, err := readBag(rest, func(key []byte) ([]byte, error) {
		if len(key) < placeSize {
			return nil, errDamaged
		}
		v, err := values.Decode(key[placeSize:])
		if err == nil {
			buf, err = values.Append(append(buf[:0], key[:placeSize]...), v)
		}
		return buf, err
	})
	*r = Ranking[V]{n: n, rows: rows}
	return err
}
