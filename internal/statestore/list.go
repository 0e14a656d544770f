// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"encoding/binary"
	"fmt"
	"math"
	"reflect"

	"github.com/millrace/millrace/internal/statestore/keyenc"
	"github.com/millrace/millrace/internal/statestore/slab"
	"github.com/millrace/millrace/serde"
)

// KindList is the [Core.Kind] of a [ListStore].
const KindList = "list"

// A ListStore holds a list of values for each key, each value with a timestamp. Values are added at the end and dropped
// from the front. Neither the caller nor a reader may modify a value after it is stored. It belongs to one worker.
//
// Each value of a list is a row, and these rows are numbered from 1. One extra row holds the ends of the list: its
// range of row numbers. Append, DropFront and Len read only that row. An empty list has no rows.
type ListStore[K, V any] struct {
	c    *listCore
	keys typedKeys[K]
	head []byte // the escaped key of the list that the current call works on
}

// A listCore is the [Core] of a [ListStore].
type listCore struct{ core }

// Kind implements [Core].
func (s *listCore) Kind() string { return KindList }

// Serdes implements [Core]: the names of the serdes of key and value.
func (s *listCore) Serdes() string { return s.keys.name + "," + s.values.name }

// listRow is a row of a list store: a value, or the ends of a list.
type listRow[V any] struct {
	value      V
	head, tail uint64 // the list has the row numbers [head, tail); both are 0 in the row of a value
}

// listLast is the number of the row that holds a list's head and tail. It sorts last, so a commit writes it after the
// values, and deletes it before them.
const listLast = math.MaxUint64

// OpenList opens the store with the given name on base, like [NewKeyValueCore].
func OpenList[K, V any](name string, keys serde.Serde[K], values serde.Serde[V], base BackingStore, opt Options) *ListStore[K, V] {
	c, rows := &listCore{}, CodecOf(listSerde(values))
	if slab.IsText(reflect.TypeFor[V]()) {
		rows.length = textLength // a row begins with its value
	}
	c.init(name, CodecOf(keys), rows, base, opt)
	return Typed[*ListStore[K, V]](c)
}

func (s *ListStore[K, V]) core() Core { return s.c }

func (*ListStore[K, V]) on(c Core) Store {
	lists, ok := c.(*listCore)
	if !ok || !lists.has(reflect.TypeFor[K](), reflect.TypeFor[listRow[V]]()) {
		return nil
	}
	return &ListStore[K, V]{c: lists, keys: typedKeys[K]{c: &lists.core}}
}

// Name implements [Store].
func (s *ListStore[K, V]) Name() string { return s.c.name }

// The first byte of an encoded row.
const (
	listValue = 0 // the value's bytes follow
	listNull  = 1 // the null of its type
	listEnds  = 2 // head uint64 | tail uint64 follow
)

func listSerde[V any](values serde.Serde[V]) serde.Serde[listRow[V]] {
	return serde.Serde[listRow[V]]{
		Name: values.Name,
		Append: func(dst []byte, r listRow[V]) ([]byte, error) {
			switch {
			case r.tail > 0:
				dst = binary.BigEndian.AppendUint64(append(dst, listEnds), r.head)
				return binary.BigEndian.AppendUint64(dst, r.tail), nil
			case values.IsNull != nil && values.IsNull(r.value):
				return append(dst, listNull), nil
			default:
				return values.Append(append(dst, listValue), r.value)
			}
		},
		Decode: func(b []byte) (r listRow[V], err error) {
			switch {
			case len(b) == 17 && b[0] == listEnds:
				r.head, r.tail = binary.BigEndian.Uint64(b[1:]), binary.BigEndian.Uint64(b[9:])
				if r.head == 0 || r.head >= r.tail {
					err = fmt.Errorf("list from %d to %d: %w", r.head, r.tail, ErrDamaged)
				}
			case len(b) == 1 && b[0] == listNull:
				r.value, err = values.Decode(nil)
			case len(b) > 0 && b[0] == listValue:
				r.value, err = values.Decode(b[1:])
			default:
				err = fmt.Errorf("row of a list, %d bytes: %w", len(b), ErrDamaged)
			}
			return r, err
		},
	}
}

// Append adds v at the end of the list of key. It reads only the ends of the list, if they are not in
// the cache.
func (s *ListStore[K, V]) Append(key K, v V, timestamp int64) error {
	ends, err := s.ends(key)
	if err != nil {
		return err
	}
	row := ends.Value
	if row.tail == 0 {
		row = listRow[V]{head: 1, tail: 1}
	}
	at := row.tail
	row.tail++
	s.set(ends, row, timestamp)
	s.seek(at)
	e, err := s.c.cellUnread(cellBlind)
	if err == nil {
		s.set(cellAt[listRow[V]](e), listRow[V]{value: v}, timestamp)
	}
	return err
}

// Len returns the number of values in the list of key.
func (s *ListStore[K, V]) Len(key K) (int, error) {
	ends, err := s.ends(key)
	if err != nil {
		return 0, err
	}
	return int(ends.Value.tail - ends.Value.head), nil
}

// At returns value i of the list of key, starting at 0. ok is false if there is none.
func (s *ListStore[K, V]) At(key K, i int) (v V, timestamp int64, ok bool, err error) {
	ends, err := s.ends(key)
	if err != nil || i < 0 || uint64(i) >= ends.Value.tail-ends.Value.head {
		return v, 0, false, err
	}
	c, err := s.value(ends.Value.head + uint64(i))
	if err != nil {
		return v, 0, false, err
	}
	return c.Value.value, c.Timestamp, true, nil
}

// Each calls fn for the values in the list of key, in order, until fn fails. Values that are not in the cache are read
// from the backing store in one call. fn must call no method of the store.
func (s *ListStore[K, V]) Each(key K, fn func(v V, timestamp int64) error) error {
	ends, err := s.ends(key)
	if err != nil {
		return err
	}
	row := ends.Value
	if _, err := s.c.readTogether(int(row.tail-row.head), func(i int) { s.seek(row.head + uint64(i)) }); err != nil {
		return err
	}
	for at := row.head; at < row.tail; at++ {
		c, err := s.value(at)
		if err != nil {
			return err
		}
		if err := fn(c.Value.value, c.Timestamp); err != nil {
			return err
		}
	}
	return nil
}

// DropFront removes the first n values of the list of key, or all if there are fewer, without reading
// them. The tombstones in the changelog have the timestamp of the last value that was added.
func (s *ListStore[K, V]) DropFront(key K, n int) error {
	ends, err := s.ends(key)
	if err != nil || n <= 0 || !ends.OK {
		return err
	}
	row, timestamp := ends.Value, ends.Timestamp
	from := row.head
	row.head += min(uint64(n), row.tail-row.head)
	if row.head == row.tail {
		s.c.unset((*entry)(&ends.cellHead), timestamp)
	} else {
		s.set(ends, row, timestamp)
	}
	for at := from; at < row.head; at++ {
		s.seek(at)
		c, err := s.c.cellUnread(cellBlind)
		if err != nil {
			return err
		}
		s.c.unset(c, timestamp)
	}
	return nil
}

// Clear removes the list of key.
func (s *ListStore[K, V]) Clear(key K) error {
	n, err := s.Len(key)
	if err != nil {
		return err
	}
	return s.DropFront(key, n)
}

// EachKey calls fn for each key that has a list, with its length, in order of the encoded keys, until
// fn fails. It reads all rows of the store.
func (s *ListStore[K, V]) EachKey(fn func(key K, n int) error) error {
	sc := s.c.openScan(span{ranges: []keyRange{{}}}, Forward)
	defer sc.close() //nolint:errcheck // the scan is at its end, or another error is returned
	for sc.next() {
		row := slab.As[listRow[V]](sc.value)
		if row.tail == 0 {
			continue
		}
		k, _, err := keyenc.ParseList(nil, sc.key)
		if err != nil {
			return s.c.failed(fmt.Errorf("key %x: %w: %w", sc.key, ErrDamaged, err))
		}
		key, err := s.keys.decode(k)
		if err != nil {
			return err
		}
		if err := fn(key, int(row.tail-row.head)); err != nil {
			return err
		}
	}
	return sc.err
}

// ends makes the list of key the current list, and returns the cell of the row that holds its ends.
func (s *ListStore[K, V]) ends(key K) (*Cell[listRow[V]], error) {
	b, err := s.keys.encode(key)
	if err != nil {
		return nil, err
	}
	s.head = keyenc.AppendEscaped(s.head[:0], b)
	c, err := s.row(listLast)
	if err == nil && c.OK && c.Value.tail == 0 {
		err = s.c.failed(fmt.Errorf("ends of list %x: %w", s.head, ErrDamaged))
	}
	return c, err
}

// row returns the cell of a row of the current list.
func (s *ListStore[K, V]) row(seq uint64) (*Cell[listRow[V]], error) {
	s.seek(seq)
	e, err := s.c.cell(s.c.keyBuf)
	return cellAt[listRow[V]](e), err
}

func (s *ListStore[K, V]) set(c *Cell[listRow[V]], row listRow[V], timestamp int64) {
	c.Value = row
	s.c.set((*entry)(&c.cellHead), timestamp)
}

// value returns the cell of a value of the current list.
func (s *ListStore[K, V]) value(seq uint64) (*Cell[listRow[V]], error) {
	c, err := s.row(seq)
	if err == nil && (!c.OK || c.Value.tail > 0) {
		err = s.c.failed(fmt.Errorf("list %x has no value %d: %w", s.head, seq, ErrDamaged))
	}
	return c, err
}

// seek puts the stored key of a row of the current list into s.c.keyBuf.
func (s *ListStore[K, V]) seek(seq uint64) {
	s.c.keyBuf = binary.BigEndian.AppendUint64(append(s.c.keyBuf[:0], s.head...), seq)
}
