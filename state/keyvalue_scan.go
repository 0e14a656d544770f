// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"cmp"
	"fmt"
	"iter"
	"math"

	"github.com/millrace/millrace/internal/keyorder"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
)

// All scans the whole store; see Range.
func (s *KeyValueStore[K, V]) All(o Order) *Scan[K, V] {
	return s.Range(opt.None[K](), opt.None[K](), o)
}

// Range scans the keys between from and to, both included. An absent bound leaves that end open.
// Numbers, times and strings are in their natural order, other keys in the order of their encodings. Where
// that is not the order of the keys, as in JSON and for most structs, bounds end the scan with [ErrUnordered]. Windowed keys compare
// by key, then window. Where one such key continues another with zero bytes and their rows are stored over 16,384 rows out of
// order, the scan ends with ErrUnordered before it skips a row; Prefix reads them in the stored order.
//
// The scan sees the store as it is
// at this call, not what is changed later, through the same store either. It must be closed unless it
// is read to its end: the base on disk cannot close before.
//
// A scan passes the keys that were removed between its bounds. Where that has cost much and the rows fit an eighth of the
// cache, the store of a [KV] keeps them in order in memory, and scans read only those.
func (s *KeyValueStore[K, V]) Range(from, to opt.V[K], o Order) *Scan[K, V] {
	return s.rangeOf(0, from, to, o)
}

// First is Range for at most n entries. Range begins by copying all keys between its bounds that have changed since the
// last commit, so a step that often reads the head of a long queue uses First.
func (s *KeyValueStore[K, V]) First(n int, from, to opt.V[K], o Order) *Scan[K, V] {
	if n < 1 {
		return s.scan(&rowScan[V]{})
	}
	return s.rangeOf(n, from, to, o)
}

func (s *KeyValueStore[K, V]) rangeOf(most int, from, to opt.V[K], o Order) *Scan[K, V] {
	sp, err := s.span(from, to, o)
	if err != nil {
		rows := &rowScan[V]{name: s.c.name}
		rows.fail(err)
		return s.scan(rows)
	}
	if sp.most = most; most > 0 && sp.sorter != nil {
		sp.most = min(most, math.MaxInt-keyorder.MaxHeld) + keyorder.MaxHeld
	}
	rows := s.c.openRange(sp, o)
	rows.sorted.Sorter, rows.sorted.left = sp.sorter, cmp.Or(most, math.MaxInt)
	if sp.sorter != nil {
		sp.sorter.Rescan = rescan(func(sp span) *rowScan[V] { return s.c.openScan(sp, o) })
	}
	return s.scan(rows)
}

// span returns the span of the keys between from and to.
func (s *KeyValueStore[K, V]) span(from, to opt.V[K], o Order) (span, error) {
	first, last, err := encodeBounds(s.keys, from, to)
	if err != nil {
		return span{}, err
	}
	keys, err := s.order().Between(first, last)
	sp := keySpan(keys, s.keys.Suffix, first, last)
	sp.sorter = s.order().Sorter(first, last, o == Backward)
	return sp, err
}

// Prefix scans the keys whose encodings begin with prefix, in order of their encodings. See Range.
func (s *KeyValueStore[K, V]) Prefix(prefix []byte, o Order) *Scan[K, V] {
	return s.scan(s.c.openRange(prefixSpan(prefix), o))
}

func prefixSpan(prefix []byte) span {
	return span{ranges: []keyRange{{bytes.Clone(prefix), successor(bytes.Clone(prefix))}}}
}

func (s *KeyValueStore[K, V]) scan(rows *rowScan[V]) *Scan[K, V] {
	return &Scan[K, V]{keyScan: keyScan[K, V]{rows: rows}, keys: s.keys}
}

// A Scan reads entries of a store in the order of [KeyValueStore.Range]. It belongs to one goroutine.
//
//	sc := store.All(state.Forward)
//	defer sc.Close()
//	for sc.Next() {
//		use(sc.Key(), sc.Value())
//	}
//	return sc.Err()
type Scan[K, V any] struct {
	keyScan[K, V]
	keys serde.Serde[K]
}

// Next moves to the next entry. It returns false at the end or after an error, which Err returns; the
// scan has then freed its resources.
func (sc *Scan[K, V]) Next() bool {
	if !sc.rows.nextByKey() {
		return false
	}
	var err error
	if sc.key, err = sc.keys.Decode(sc.rows.key); err != nil {
		sc.rows.fail(fmt.Errorf("decode key %x: %w", sc.rows.key, err))
	}
	return err == nil
}

// Seq returns the scan for a range clause, which closes it at its end. Check Err afterwards.
func (sc *Scan[K, V]) Seq() iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		defer sc.Close()
		for sc.Next() && yield(sc.key, sc.rows.value) {
		}
	}
}
