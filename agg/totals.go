// SPDX-License-Identifier: Apache-2.0

package agg

import (
	"bytes"
	"encoding/binary"

	"github.com/millrace/millrace/internal/dsl/exactsum"
)

// totals is the state of [TopBy], without its types: a sum for each key, in two orders. Only byKey is stored.
type totals struct {
	byKey  *bag // each key is: length varint | key | place, 8 bytes | exact; its count is the number of values
	ranked *bag // each key is: place, 8 bytes | key
}

// A total is the sum of some amounts of one key.
type total struct {
	key   []byte // encoded
	place uint64 // the complement of ascending(sum), so the highest sum has the first place
	exact []byte // an encoded [exactsum.Sum] if the sum in place is rounded, else empty
	count int64  // the number of amounts; negative if they are to be removed
}

// A plusFunc returns the fields place and exact for the sum of two totals, or for their difference if b.count is
// negative. If a.count is 0, it ignores a. It panics on overflow.
type plusFunc func(a, b total) (place uint64, exact []byte)

func (t total) appendPrefix(dst []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(t.key))), t.key...)
}

func (t total) appendByKey(dst []byte) []byte {
	return append(binary.BigEndian.AppendUint64(t.appendPrefix(dst), t.place), t.exact...)
}

func (t total) appendRanked(dst []byte) []byte {
	return append(binary.BigEndian.AppendUint64(dst, t.place), t.key...)
}

// totalOf decodes an item of totals.byKey. The result points into the item.
func totalOf(it item) (total, bool) {
	length, rest, err := readNumber(it.key)
	if err != nil || length > int64(len(rest)-placeSize) {
		return total{}, false
	}
	return total{rest[:length], binary.BigEndian.Uint64(rest[length:]), rest[length+placeSize:], it.count}, true
}

func (ts totals) clone() totals { return totals{ts.byKey.clone(), ts.ranked.clone()} }

// add adds t to the total of its key. A key whose last amount is removed leaves the ranking.
func (ts totals) add(t total, plus plusFunc) totals {
	s := newScratch()
	defer s.free()
	s.bytes = t.appendPrefix(s.bytes)
	var was total
	if it, ok := ts.byKey.withPrefix(s.bytes); ok {
		was, _ = totalOf(it)
		was.key = t.key // the item changes below
	}
	now := total{key: t.key, count: was.count + t.count}
	if now.count > 0 {
		now.place, now.exact = plus(was, t)
	}
	for _, change := range [...]struct {
		total
		sign int64
	}{{was, -1}, {now, 1}} {
		if change.count > 0 {
			s.bytes = change.appendByKey(s.bytes[:0])
			ts.byKey = ts.byKey.add(s.bytes, change.sign*change.count)
			ts.ranked = ts.ranked.add(change.appendRanked(s.bytes[:0]), change.sign)
		}
	}
	return ts
}

// merge adds the smaller of two sets of totals to the larger one. It may modify ts, but not other.
func (ts totals) merge(other totals, plus plusFunc) totals {
	if ts.byKey.distinct() < other.byKey.distinct() {
		ts, other = other.clone(), ts
	}
	for it := range other.byKey.all {
		t, _ := totalOf(it)
		ts = ts.add(t, plus)
	}
	return ts
}

// readTotals decodes the items of totals.byKey. The function check validates the key and the place of each total.
func readTotals(src []byte, check func(total) error) (ts totals, err error) {
	if ts.byKey, err = readBag(src, func(key []byte) ([]byte, error) { return key, nil }); err != nil {
		return totals{}, err
	}
	var buf, last []byte
	for it := range ts.byKey.all {
		t, ok := totalOf(it)
		if ok && len(t.exact) > 0 {
			_, err = exactsum.Serde.Decode(t.exact)
		}
		buf = t.appendPrefix(buf[:0])
		if !ok || err != nil || !bytes.HasPrefix(it.key, buf) || bytes.HasPrefix(last, buf) { // one item per key
			return totals{}, errDamaged
		}
		if err := check(t); err != nil {
			return totals{}, err
		}
		buf, last = t.appendRanked(buf[:0]), it.key
		ts.ranked = ts.ranked.add(buf, 1)
	}
	return ts, nil
}

// floatPlus returns the arithmetic of floats of 32 or 64 bits, which rounds only the result.
func floatPlus(bits int) plusFunc {
	return func(a, b total) (place uint64, exact []byte) {
		sum := a.exactSum()
		if b.count < 0 {
			sum.Remove(fromAscending[float64](^b.place))
		} else {
			sum.Merge(b.exactSum())
		}
		if place = ^ascending(sum.Rounded(bits)); !sum.Redundant() {
			exact, _ = exactsum.Serde.Append(make([]byte, 0, 48), sum) // never fails
		}
		return place, exact
	}
}

// exactSum returns the sum of a total of floats.
func (t total) exactSum() (sum exactsum.Sum) {
	if len(t.exact) > 0 {
		sum, _ = exactsum.Serde.Decode(t.exact) // readTotals has checked it
	}
	if t.count > 0 {
		sum.Resume(fromAscending[float64](^t.place))
	}
	return sum
}
