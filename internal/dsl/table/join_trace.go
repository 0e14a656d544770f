// SPDX-License-Identifier: Apache-2.0

package table

import (
	"bytes"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/encoding/serdecore"
)

// The messages of a foreign-key join carry the key of the left row in its encoding. This file lets a trace of that key
// follow them to the other table's partition and back.

// aboutSubscriptions returns the [plan.Node.About] of subscriptions. keys is the serde of the left table.
func aboutSubscriptions(keys serdecore.Untyped) func(key, value any) (shown, other any) {
	return func(key, value any) (shown, other any) { return key, leftKey(&keys, value.(*subscription).key) }
}

// aboutResponses is aboutSubscriptions for responses.
func aboutResponses(keys serdecore.Untyped) func(key, value any) (shown, other any) {
	return func(key, _ any) (shown, other any) {
		if left := leftKey(&keys, *key.(*[]byte)); left != nil {
			return left, nil
		}
		return key, nil
	}
}

// leftKey returns a pointer to the decoded key, or nil if it cannot be decoded.
func leftKey(keys *serdecore.Untyped, encoded []byte) any {
	key := keys.Type.New()
	if keys.Decode(key, bytes.Clone(encoded)) != nil { // a serde may retain its input
		return nil
	}
	return key
}

// TracedValue implements [plan.Wrapper].
func (s *subscription) TracedValue() any {
	if s.instruction == subscribe || s.instruction == subscribeAndRespond {
		return "(subscribes to this foreign key)"
	}
	return "(unsubscribes from this foreign key)"
}

// TracedValue implements [plan.Wrapper].
func (a *response[V]) TracedValue() any { return flow.Pointer(&a.row) }
