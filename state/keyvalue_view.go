// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"

	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
)

// A View reads what is committed in a key-value store: the base and the committed layers. It takes no
// lock of the store, and any number of goroutines may use it beside the worker. After the base is
// closed its methods return [ErrClosed].
type View[K, V any] struct {
	s *KeyValueStore[K, V] // only fields that never change, and stack.view
}

// Committed returns the committed view. Any goroutine may call it.
func (s *KeyValueStore[K, V]) Committed() View[K, V] { return View[K, V]{s} }

// Get returns the value of key as of the last Commit. ok is false if there is none.
func (v View[K, V]) Get(key K) (value V, timestamp int64, ok bool, err error) {
	b, err := v.s.keys.Encode(key)
	if err == nil && b == nil {
		err = serde.ErrNull
	}
	if err != nil {
		return value, 0, false, v.s.c.failed(fmt.Errorf("encode key: %w", err))
	}
	body, ok, err := lookup(nil, v.s.c.committedView().layers, v.s.c.base, v.s.c.hash(b), b)
	if err != nil || !ok {
		return value, 0, false, v.s.c.failed(err)
	}
	value, timestamp, err = decodeBody(v.s.c.values, body)
	return value, timestamp, err == nil, v.s.c.failed(err)
}

// All scans everything that is committed; see Range.
func (v View[K, V]) All(o Order) *Scan[K, V] { return v.Range(opt.None[K](), opt.None[K](), o) }

// Range is [KeyValueStore.Range] over what is committed: all of one commit, and nothing of the next.
func (v View[K, V]) Range(from, to opt.V[K], o Order) *Scan[K, V] {
	s := v.s
	rows := s.c.openView(o, func(marks) (span, error) { return s.span(from, to, o) })
	if rows.sorted.Sorter != nil {
		rows.sorted.Rescan = rescan(func(sp span) *rowScan[V] { return s.c.openView(o, func(marks) (span, error) { return sp, nil }) })
	}
	return s.scan(rows)
}

// Resume scans forward from a key, or from the start, to continue an earlier Resume. Unlike Range, it works with every encoding.
func (v View[K, V]) Resume(at opt.V[K]) *Scan[K, V] {
	s := v.s
	return s.scan(s.c.openView(Forward, func(marks) (span, error) {
		first, _, err := encodeBounds(s.keys, at, opt.None[K]())
		return keySpan(s.order().Order, 0, first, nil), err
	}))
}
