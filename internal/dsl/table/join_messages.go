// SPDX-License-Identifier: Apache-2.0

package table

import (
	"encoding/binary"
	"fmt"

	"github.com/millrace/millrace/internal/dsl/rowcodec"
	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
)

// An instruction is the action that a foreign-key join's subscription requests. The numbers are written to the topic.
type instruction byte

const (
	subscribe           instruction = 1 + iota // subscribe, and respond if the other table has a row
	subscribeAndRespond                        // subscribe, and respond in any case
	unsubscribe
	withdraw // unsubscribe, and respond
)

// A subscription is a message from a row of the left table to the row of its foreign key in the other table. The
// foreign key is the record's key, and the record's value is:
//
//	instruction, 1 byte | partition, int32 | key of the left row
type subscription struct {
	instruction instruction
	partition   int32  // of the left row; responses go there
	key         []byte // valid while the record is processed
}

var errSubscription = fmt.Errorf("subscription of a foreign-key join: %w", statestore.ErrDamaged)

var subscriptionType = statestore.TypeOf[subscription]()

var subscriptionSerde = serdeconv.Erase(serde.Serde[subscription]{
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

// rawBytes encodes bytes unchanged. A decoded slice is valid while its record is processed.
var rawBytes = serdeconv.Borrowed()

// A response carries the other table's row to a left row. The record's key is the left row's encoded key. In the value,
// package rowcodec encodes the foreign key and the row. A response to a withdrawal has neither.
//
//	foreign key | row | 1 if it only confirms
type response[V any] struct {
	partition int32 // the destination; not encoded
	withdrawn bool  // the left row has no subscription any more
	// confirms says that the subscription found no row, and that no result changes. Only a join that keeps
	// [EarlierRows] sends such a response. It discards the older versions of the left row, so that later responses
	// cannot see them, whatever their timestamps.
	confirms bool
	foreign  []byte // the encoded foreign key; valid while the record is processed
	row      opt.V[V]
}

var errResponse = fmt.Errorf("response of a foreign-key join: %w", statestore.ErrDamaged)

// responseSerde returns the serde of responses. The serde values encodes their rows.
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
