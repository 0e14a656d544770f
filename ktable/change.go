// SPDX-License-Identifier: Apache-2.0

package ktable

import (
	"encoding/binary"
	"fmt"

	"github.com/millrace/millrace/internal/flow"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
)

// A change of a row in a repartition topic:
//
//	flags | length of old, uint32 | old | new
//
// The length and the values are there if the flags say so. Integers are big endian. An unknown flag is an error, so that
// a later layout can have one.
const (
	hasOld = 1 << iota
	hasNew
	oldIsNull // the null of its type, which has no bytes
	newIsNull
	changeFlags = hasOld | hasNew | oldIsNull | newIsNull
)

var errChange = fmt.Errorf("change of a row: %w", state.ErrDamaged)

// changeSerde encodes changes of rows whose values have the encoding values.
func changeSerde[V any](values serde.Serde[V]) serde.Serde[flow.Change[V]] {
	s := changes[V]{values}
	return serde.Serde[flow.Change[V]]{Name: fmt.Sprintf("change(%s)", values.Name), Append: s.append, Decode: s.decode}
}

type changes[V any] struct{ values serde.Serde[V] }

func (s changes[V]) append(dst []byte, c flow.Change[V]) ([]byte, error) {
	at, flags := len(dst), rowFlags(c.Old, s.values, hasOld, oldIsNull)|rowFlags(c.New, s.values, hasNew, newIsNull)
	dst = append(dst, flags)
	if flags&(hasOld|oldIsNull) == hasOld {
		var err error
		if dst, err = s.values.Append(append(dst, 0, 0, 0, 0), c.Old.Value); err != nil {
			return dst, err
		}
		binary.BigEndian.PutUint32(dst[at+1:], uint32(len(dst)-at-5))
	}
	if flags&(hasNew|newIsNull) == hasNew {
		return s.values.Append(dst, c.New.Value)
	}
	return dst, nil
}

func (s changes[V]) decode(src []byte) (c flow.Change[V], err error) {
	if len(src) == 0 || src[0] > changeFlags {
		return c, errChange
	}
	flags, rest := src[0], src[1:]
	if flags&hasOld != 0 {
		var old []byte
		if flags&oldIsNull == 0 {
			if old, rest, err = cutSized(rest, errChange); err != nil {
				return c, err
			}
		}
		if c.Old, err = decodeRow(s.values, old); err != nil {
			return c, err
		}
	}
	if flags&(hasNew|newIsNull) != hasNew {
		if len(rest) > 0 {
			return c, errChange
		}
		rest = nil
	}
	if flags&hasNew != 0 {
		c.New, err = decodeRow(s.values, rest)
	}
	return c, err
}
