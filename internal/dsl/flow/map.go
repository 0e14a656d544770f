// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"cmp"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// Map adds an operator that turns each record into one record. key and value are the types of the parts that f
// replaces, or nil for a part that stays. f writes the new parts through the pointers that it receives.
func (s Stream) Map(op string, key, value *statestore.Type, f func(r Record, key, value any)) Stream {
	types := Types{Key: cmp.Or(key, s.Key), Value: cmp.Or(value, s.Value)}
	out := s.ThenDirect(op, "", types, func(env plan.Env, n *plan.Node, next Entry) (self Entry) {
		here, newKey, newValue := PlaceOf(env, n), types.Key.New(), types.Value.New()
		return func(r Record) error {
			if here.Diverts() {
				return here.Trace(r, self)
			}
			here.Enter()
			if f(r, newKey, newValue); key != nil {
				r.Key = newKey
			}
			if value != nil {
				r.Value = newValue
			}
			return next(r)
		}
	})
	out.Node.Use = plan.Use{Forgets: true, BorrowsHeaders: true}
	if out.Rekeyed = out.Rekeyed || key != nil; key == nil {
		out.Keys = s.Keys
	}
	if value == nil {
		out.Values = s.Values
	}
	return out
}
