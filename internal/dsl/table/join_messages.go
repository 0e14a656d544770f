// SPDX-License-Identifier: Apache-2.0

package table

import (
	"encoding/binary"
	"fmt"

	"github.com/millrace/millrace/internal/dsl/rowcodec"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
)

// An instruction is what a subscription asks for. The numbers are those in the topic.
type instruction byte

const (
	subscribe           instruction = 1 + iota // and answer if there is a row
	subscribeAndRespond                        // and answer whether or not there is a row
	unsubscribe
	withdraw // unsubscribe, and answer
)

// A subscription of the row with that encoded key to the foreign key that is the record's key:
//
//	order, 1 byte | home, int32 | key
type subscription struct {
	instruction instruction
	partition   int32  // the partition of the row, where answers go
	key         []byte // valid while the record is processed
}

var errSubscription = fmt.Errorf("subscription of a join: %w", state.ErrDamaged)

var subscriptionType = state.TypeOf[subscription]()

var subscriptionSerde = serde.Erase(serde.Serde[subscription]{
	Name: "subscription",
	Append: func(dst []byte, s subscription) ([]byte, error) {
		return append(binary.BigEndian.AppendUint32(append(dst, byte(s.instruction)), uint32(s.partition)), s.key...), nil
	},
	Decode: func(src []byte) (subscription, error) {
		if len(src) < 5 || src[0] < byte(subscribe) || src[0] > byte(withdraw) {
			return subscription{}, errSubscription
		}
		return subscription{instruction(src[0]), int32(binary.BigEndian.Uint32(src[1:])), src[5:]}, nil
	},
})

// rawBytes passes bytes on as they are. What it decodes is valid while the record is processed.
var rawBytes = serde.Borrowed()

// An response is the row of the other table for the left row whose encoded key is the record's key. Its parts are
// those of package packed; an answer to a withdrawal has neither:
//
//	foreign key | row | 1 if it only confirms
type response[V any] struct {
	partition int32 // the partition that it goes to; not encoded
	withdrawn bool  // the left row has no subscription any more
	// confirms says that the subscription has found no row, and that no result changes. In an ordered join, later answers must
	// not meet an earlier left row than the one that has subscribed, whatever their times.
	confirms bool
	foreign  []byte // the encoded foreign key; valid while the record is processed
	row      opt.V[V]
}

var errResponse = fmt.Errorf("answer of a join: %w", state.ErrDamaged)

// responseSerde encodes answers whose rows have the encoding values.
func responseSerde[V any](values serde.Serde[V]) serde.Serde[response[V]] {
	return serde.Serde[response[V]]{
		Name: fmt.Sprintf("answer(%s)", values.Name),
		Append: func(dst []byte, a response[V]) ([]byte, error) {
			dst, err := rowcodec.AppendValue(rowcodec.AppendBytes(dst, a.foreign, !a.withdrawn), values, a.row)
			if a.confirms {
				dst = append(dst, 1)
			}
			return dst, err
		},
		Decode: func(src []byte) (response[V], error) {
			r := rowcodec.Reader{Rest: src, Damaged: errResponse}
			foreign, ok := r.Bytes()
			row, err := rowcodec.Value(&r, values)
			confirms := string(r.Rest) == "\x01"
			if err == nil && len(r.Rest) > 0 && !confirms {
				err = errResponse
			}
			return response[V]{withdrawn: !ok, confirms: confirms, foreign: foreign, row: row}, err
		},
	}
}
