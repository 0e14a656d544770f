// SPDX-License-Identifier: Apache-2.0

//go:build rocksdb && cgo

package rocksdb

import (
	"fmt"

	"github.com/millrace/millrace/state"
)

// Iterate implements [state.Base].
func (b *base) Iterate(lower, upper []byte, o state.Order) (state.Iterator, error) {
	if !b.db.gate.Enter() {
		return nil, state.ErrClosed
	}
	b.scans.Add(1)
	return &iterator{base: b, c: b.cursorFor(lower, upper), order: o}, nil
}

// iterator walks over the entries of one store.
type iterator struct {
	base         *base
	c            *cursor // nil after Close
	order        state.Order
	begun, valid bool
	// key and value are nil until they are asked for. A merge asks several times, and each call of the library costs.
	key, value []byte
}

func (i *iterator) Next() bool {
	if i.c == nil {
		return false
	}
	switch it := i.c.it; {
	case !i.begun && i.order == state.Backward:
		it.SeekToLast()
	case !i.begun:
		it.SeekToFirst()
	case !i.valid:
		return false
	case i.order == state.Backward:
		it.Prev()
	default:
		it.Next()
	}
	i.begun, i.valid, i.key, i.value = true, i.c.it.Valid(), nil, nil
	return i.valid
}

func (i *iterator) Key() []byte {
	if i.key == nil {
		i.key = i.c.it.Key().Data()
	}
	return i.key[1:]
}

func (i *iterator) Value() []byte {
	if i.value == nil {
		i.value = i.c.it.Value().Data()
	}
	return i.value
}

func (i *iterator) Err() error {
	if i.c == nil || i.valid { // an error ends the walk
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
