// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"context"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/state"
)

// MapValuesParallel is like [KStream.TryMapValues], for a CPU-heavy function that needs more cores than there are
// partitions. Each task spreads its keys over the given number of goroutines, which receive records in batches. The
// calls of one key run one after another, and all results are emitted in input order.
//
// ctx has no deadline, and is canceled when the task is dropped. The operator's error policy handles errors and panics.
// f must not modify what key and value point to.
func (s *KStream[K, V]) MapValuesParallel[V2 any](goroutines int, f func(ctx context.Context, key K, value V) (V2, error)) *KStream[K, V2] {
	flow.Check(s.end().T, checkConcurrent("MapValuesParallel", goroutines, f == nil))
	return streamAt[K, V2](flow.Concurrent(*s.end(), "map-values-parallel", parallelCalls(goroutines), f))
}

// ProcessParallel is [KStream.MapValuesParallel] with state: f also receives its key's row in the given store. *row is
// empty if the key has none. The value that f leaves in *row is stored, and an empty value deletes the row. If f fails,
// the row is unchanged. Maps, slices and pointers in a row belong to the store, so modify a copy.
//
// No other operator may use the store. It is an ordinary key-value store, so the number of goroutines may change
// between runs. Records with a null key are dropped and counted.
func (g *Grouped[K, V]) ProcessParallel[S, V2 any](rows state.KV[K, S], goroutines int, f func(ctx context.Context, key K, value V, row *opt.V[S]) (V2, error)) *KStream[K, V2] {
	flow.Check(g.end().T, checkConcurrent("ProcessParallel", goroutines, f == nil))
	return streamAt[K, V2](flow.ConcurrentRows(*g.end(), "process-parallel", parallelCalls(goroutines), rows, f))
}

func parallelCalls(goroutines int) plan.Calls {
	return plan.Calls{Limit: goroutines, Batched: true, ByKey: true, InOrder: true}
}
