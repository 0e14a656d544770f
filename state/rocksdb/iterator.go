// SPDX-License-Identifier: Apache-2.0

//go:build rocksdb && cgo

package rocksdb

import (
	"fmt"

	"github.com/millrace/millrace/internal/statestore"
)

// Iterate implements [statestore.BackingStore].
func (b *base) Iterate(lower, upper []byte, o statestore.Order) (statestore.Iterator, error) {
	return b.iterate(dataKey, lower, upper, o)
}

// IterateIndex implements [statestore.BackingStore].
func (b *base) IterateIndex(lower, upper []byte, o statestore.Order) (statestore.Iterator, error) {
	return b.iterate(indexKey, lower, upper, o)
}

func (b *base) iterate(kind byte, lower, upper []byte, o statestore.Order) (statestore.Iterator, error) {
	if !b.db.gate.Enter() {
		return nil, statestore.ErrClosed
	}
	b.scans.Add(1)
	return &iterator{base: b, kind: kind, c: b.cursorFor(kind, lower, upper), order: o}, nil
}

// iterator walks over the entries of one store.
type iterator struct {
	base         *base
	kind         byte
	c            *cursor // nil after Close
	order        statestore.Order
	begun, valid bool
	key, value   []byte
}

func (i *iterator) Next() bool {
	if i.c == nil || i.begun && !i.valid {
		return false
	}
	i.key, i.value, i.valid = i.c.native.step(i.begun, i.order == statestore.Backward)
	i.begun = true
	return i.valid
}

func (i *iterator) Narrow(lower, upper []byte) {
	i.c.setBounds(i.kind, lower, upper)
	i.begun = false
}

func (i *iterator) Key() []byte { return i.key[1:] }

func (i *iterator) Value() []byte { return i.value }

func (i *iterator) Err() error {
	if i.c == nil || i.valid { // after an error, valid is false
		return nil
	}
	if err := i.c.it.Err(); err != nil {
		return fmt.Errorf("rocksdb iterate: %w", classify(err))
	}
	return nil
}

func (i *iterator) Close() error {
	if i.c == nil {
		return nil
	}
	err := i.Err()
	if err == nil {
		i.base.spare.keep(i.c)
	} else {
		i.c.destroy()
	}
	i.c, i.key, i.value = nil, nil, nil
	i.base.db.gate.Leave()
	return err
}
