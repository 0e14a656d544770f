// SPDX-License-Identifier: Apache-2.0

package table

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/millrace/millrace/internal/dsl/windowspec"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
)

// A count window store has three kinds of rows. A head holds the counters of a key, a piece holds an aggregate, and a
// timer says when a key's windows time out. These are the rows in key order, as store key -> value:
//
//	timer: 0 | time, the latest first, 8 bytes | key    -> 0
//	head:  1 | key                                      -> 1 | size, step, unit, count, oldest, timer, start: varints
//	piece: 2 | key | number 8 bytes                     -> 2 | start varint | 0, 1 or 2 | value
//
// A commit writes the rows in this order, so a crash during a commit loses only the later kinds. A timer may then have
// nothing to do, and a head may lack its newest pieces, but no head lacks its timer. A piece that no head accounts for
// is overwritten when its key gets to that piece.
const (
	countTimer = iota
	countHead
	countPiece
)

// A countKey is the key of a row.
type countKey[K any] struct {
	kind byte
	at   int64 // the time of a timer, or the number of a piece
	key  K
	bare bool // a scan bound without a key
}

// A countRow is a row's value.
type countRow[A any] struct {
	// The fields of a head. Windows are numbered from 0.
	count  int64 // records of the key
	oldest int64 // the first window that is not complete
	timer  int64 // the time of the key's timer, or 0 for none
	// Not stored: the piece that the key's last record changed.
	newest   statestore.Bookmark
	newestAt int64 // the number of that piece

	start int64 // the stream time of the first record of a piece, or in a head, of the newest window
	value opt.V[A]
}

func countKeySerde[K any](keys serde.Serde[K]) serde.Serde[countKey[K]] {
	return serde.Serde[countKey[K]]{
		Name: keys.Name,
		Append: func(dst []byte, p countKey[K]) (_ []byte, err error) {
			dst = append(dst, p.kind)
			if p.kind == countTimer {
				dst = binary.BigEndian.AppendUint64(dst, math.MaxInt64-uint64(p.at))
			}
			if p.bare {
				return dst, nil
			}
			if dst, err = keys.Append(dst, p.key); err == nil && p.kind == countPiece {
				dst = binary.BigEndian.AppendUint64(dst, uint64(p.at))
			}
			return dst, err
		},
		Decode: func(src []byte) (p countKey[K], err error) {
			if len(src) == 0 || src[0] > countPiece || src[0] != countHead && len(src) < 9 {
				return p, fmt.Errorf("key of a count window, %d bytes: %w", len(src), statestore.ErrDamaged)
			}
			p.kind = src[0]
			key := src[1:]
			switch p.kind {
			case countTimer:
				p.at, key = int64(math.MaxInt64-binary.BigEndian.Uint64(key)), key[8:]
			case countPiece:
				end := len(key) - 8
				p.at, key = int64(binary.BigEndian.Uint64(key[end:])), key[:end:end]
			}
			p.key, err = keys.Decode(key)
			return p, err
		},
	}
}

// countPrefetchers returns prefetchers for the head and for piece 0 of each key. Piece 0 is a good guess, because most
// uncached keys have had few records.
func countPrefetchers(open statestore.Core) []statestore.Prefetcher {
	s := statestore.KeyValueCoreOf(open)
	return []statestore.Prefetcher{s.PrefetcherOf([]byte{countHead}, nil), s.PrefetcherOf([]byte{countPiece}, make([]byte, 8))}
}

// Whether a piece has a value.
const (
	noValue = iota
	someValue
	nullValue // the null of its type
)

// countRowSerde returns the serde of the rows. Decoding fails if the store was written for other windows.
func countRowSerde[A any](values serde.Serde[A], name string, spec windowspec.Count, unit int64) serde.Serde[countRow[A]] {
	rule := [3]int64{spec.Size(), spec.Step(), unit}
	return serde.Serde[countRow[A]]{
		Name: fmt.Sprintf("count(%s)", values.Name),
		Append: func(dst []byte, r countRow[A]) ([]byte, error) {
			switch {
			case r.count > 0:
				dst = append(dst, countHead)
				for _, n := range [...]int64{rule[0], rule[1], rule[2], r.count, r.oldest, r.timer, r.start} {
					dst = binary.AppendVarint(dst, n)
				}
				return dst, nil
			case r.timer > 0:
				return append(dst, countTimer), nil
			}
			dst = binary.AppendVarint(append(dst, countPiece), r.start)
			switch {
			case !r.value.OK:
				return append(dst, noValue), nil
			case values.IsNull != nil && values.IsNull(r.value.Value):
				return append(dst, nullValue), nil
			}
			return values.Append(append(dst, someValue), r.value.Value)
		},
		Decode: func(src []byte) (r countRow[A], err error) {
			kind, rest, err := cutByte(src)
			if err != nil {
				return r, err
			}
			switch kind {
			case countTimer:
				r.timer = 1
				return r, damagedUnless(len(rest) == 0)
			case countHead:
				var kept [3]int64
				for _, n := range [...]*int64{&kept[0], &kept[1], &kept[2], &r.count, &r.oldest, &r.timer, &r.start} {
					if rest, err = cutVarint(rest, n); err != nil {
						return r, err
					}
				}
				if kept != rule {
					err = fmt.Errorf("store %q was written for windows of %d records every %d, in panes of %d, and is now used for %v, in panes of %d: "+
						"give the aggregation another name, or reset the application", name, kept[0], kept[1], kept[2], spec, unit)
				} else {
					err = damagedUnless(len(rest) == 0 && r.valid(spec))
				}
				return r, err
			}
			if rest, err = cutVarint(rest, &r.start); err != nil {
				return r, err
			}
			if kind != countPiece || r.start < 0 || r.start > maxCountNumber {
				return r, damagedUnless(false)
			}
			return decodePiece(r, rest, values)
		},
	}
}

// maxCountNumber limits the numbers in a row, so that their sums do not overflow.
const maxCountNumber = 1 << 60

// valid reports whether a decoded head is plausible: a key has no more open windows than can overlap.
func (r countRow[A]) valid(spec windowspec.Count) bool {
	for _, n := range [...]int64{r.oldest, r.timer, r.start} {
		if n < 0 || n > maxCountNumber {
			return false
		}
	}
	begun := r.count / spec.Step()
	return r.count > 0 && r.count < maxCountNumber && r.oldest <= begun+1 && begun-r.oldest <= spec.Size()/spec.Step()
}

func damagedUnless(valid bool) error {
	if !valid {
		return fmt.Errorf("row of count windows: %w", statestore.ErrDamaged)
	}
	return nil
}

func decodePiece[A any](r countRow[A], src []byte, values serde.Serde[A]) (_ countRow[A], err error) {
	has, rest, err := cutByte(src)
	switch {
	case err != nil:
		return r, err
	case has == someValue:
		r.value.OK = true
		r.value.Value, err = values.Decode(rest)
	case has == nullValue:
		r.value.OK = true
		r.value.Value, err = values.Decode(nil)
	default:
		err = damagedUnless(has == noValue && len(rest) == 0)
	}
	return r, err
}

var errShortRow = errors.New("row of count windows is too short")

func cutByte(src []byte) (byte, []byte, error) {
	if len(src) == 0 {
		return 0, nil, errShortRow
	}
	return src[0], src[1:], nil
}

func cutVarint(src []byte, n *int64) ([]byte, error) {
	v, size := binary.Varint(src)
	if size <= 0 {
		return nil, errShortRow
	}
	*n = v
	return src[size:], nil
}
