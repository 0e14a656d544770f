// SPDX-License-Identifier: Apache-2.0

package operators

import (
	"context"

	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/state"
)

func concurrentOperations() []operation {
	call := func(_ context.Context, _ string, v int64) (string, error) { return text(v), nil }
	return []operation{
		{"map-values-async", inOrder, func(in inputs) texts { return in.clicks.MapValuesAsync(4, call) }, one(same)},
		{"map-values-parallel", inOrder, func(in inputs) texts { return in.clicks.MapValuesParallel(4, call) }, one(same)},
		{"process-parallel", inOrder, func(in inputs) texts {
			return in.clicks.GroupByKey().ProcessParallel(state.KeyValue[string, int64]("parallel-sums"), 4,
				func(_ context.Context, _ string, v int64, row *opt.V[int64]) (string, error) {
					*row = opt.Some(row.Value + v)
					return text(row.Value), nil
				})
		}, running(func(_ string, values []int64) string { return text(sum(values)) })},
	}
}
