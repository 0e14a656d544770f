// SPDX-License-Identifier: Apache-2.0

package ktable

import (
	"encoding/binary"
	"fmt"

	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
)

// An order is what a subscription asks for. The numbers are those in the topic.
type order byte

const (
	subscribe       order = 1 + iota // and answer if there is a row
	subscribeAnyhow                  // and answer whether or not there is a row
	unsubscribe
	withdraw // unsubscribe, and answer
)

// A subscription of the row with that encoded key to the foreign key that is the record's key:
//
//	order, 1 byte | key
type subscription struct {
	do  order
	key []byte // valid while the record is processed
}

var errSubscription = fmt.Errorf("subscription of a join: %w", state.ErrDamaged)

var subscriptionSerde = serde.Serde[subscription]{
	Name: "subscription",
	Append: func(dst []byte, s subscription) ([]byte, error) {
		return append(append(dst, byte(s.do)), s.key...), nil
	},
	Decode: func(src []byte) (subscription, error) {
		if len(src) == 0 || src[0] < byte(subscribe) || src[0] > byte(withdraw) {
			return subscription{}, errSubscription
		}
		return subscription{order(src[0]), src[1:]}, nil
	},
}

// rawBytes passes bytes on as they are. What it decodes is valid while the record is processed.
var rawBytes = serde.Serde[[]byte]{
	Name:   serde.Bytes.Name,
	Append: serde.Bytes.Append,
	Decode: func(src []byte) ([]byte, error) { return src, nil },
}

// An answerOf is the row of the other table for the left row whose encoded key is the record's key:
//
//	flags, 1 byte | length of the foreign key, uint32 | foreign key | row
//
// The row is there if the flags say so. An unknown flag is an error.
type answerOf[V any] struct {
	withdrawn bool   // the left row has no subscription any more
	foreign   []byte // the encoded foreign key; valid while the record is processed
	row       opt.V[V]
}

const (
	hasRow = 1 << iota
	rowIsNull
	isWithdrawn
	answerFlags = hasRow | rowIsNull | isWithdrawn
)

var errAnswer = fmt.Errorf("answer of a join: %w", state.ErrDamaged)

// answerSerde encodes answers whose rows have the encoding values.
func answerSerde[V any](values serde.Serde[V]) serde.Serde[answerOf[V]] {
	return serde.Serde[answerOf[V]]{
		Name: fmt.Sprintf("answer(%s)", values.Name),
		Append: func(dst []byte, a answerOf[V]) ([]byte, error) {
			flags := rowFlags(a.row, values, hasRow, rowIsNull)
			if a.withdrawn {
				flags |= isWithdrawn
			}
			dst = append(binary.BigEndian.AppendUint32(append(dst, flags), uint32(len(a.foreign))), a.foreign...)
			if flags&(hasRow|rowIsNull) == hasRow {
				return values.Append(dst, a.row.Value)
			}
			return dst, nil
		},
		Decode: func(src []byte) (a answerOf[V], err error) {
			if len(src) == 0 || src[0] > answerFlags {
				return a, errAnswer
			}
			flags, rest := src[0], []byte(nil)
			a.withdrawn = flags&isWithdrawn != 0
			if a.foreign, rest, err = cutSized(src[1:], errAnswer); err != nil {
				return a, err
			}
			if flags&(hasRow|rowIsNull) != hasRow {
				if len(rest) > 0 {
					return a, errAnswer
				}
				rest = nil
			}
			if flags&hasRow != 0 {
				a.row, err = decodeRow(values, rest)
			}
			return a, err
		},
	}
}

// rowFlags says whether there is a row, and whether it is the null of its type, which has no bytes.
func rowFlags[V any](row opt.V[V], values serde.Serde[V], has, null byte) byte {
	switch {
	case !row.OK:
		return 0
	case values.IsNull != nil && values.IsNull(row.Value):
		return has | null
	}
	return has
}

// decodeRow decodes a value; nil is the null of its type.
func decodeRow[V any](values serde.Serde[V], b []byte) (opt.V[V], error) {
	v, err := values.Decode(b)
	return opt.V[V]{Value: v, OK: err == nil}, err
}

// cutSized cuts off bytes that follow their length. damaged is the error of too few.
func cutSized(b []byte, damaged error) (sized, rest []byte, err error) {
	if len(b) < 4 || uint64(binary.BigEndian.Uint32(b)) > uint64(len(b)-4) {
		return nil, nil, damaged
	}
	n := 4 + int(binary.BigEndian.Uint32(b))
	return b[4:n:n], b[n:], nil
}
