// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/dsl/table"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
)

// FromTable returns the stream of a table's changes, like KTable.toStream of Kafka Streams. Each record has the new
// value of a row, or none if the row was deleted.
func FromTable[K, V any](t *ktable.KTable[K, V]) *KStream[K, opt.V[V]] {
	changes := (*table.Table)(t).Changes()
	out := changes.Then(plan.TableChanges, "", changes.With(statestore.TypeOf[opt.V[V]]()), func(_ plan.Env, _ *plan.Node, next flow.Entry) flow.Entry {
		row := new(opt.V[V])
		return func(r flow.Record) error {
			*row = flow.Row[V](r.Value)
			r.Value, r.Old = row, nil
			return next(r)
		}
	})
	out.Keys, out.Node.Use = changes.Keys, plan.Use{PassesValues: true, BorrowsKeys: true, BorrowsHeaders: true}
	return streamAt[K, opt.V[V]](out)
}
