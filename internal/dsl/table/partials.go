// SPDX-License-Identifier: Apache-2.0

package table

import (
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/dsl/windowspec"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/pointers"
	"github.com/millrace/millrace/window"
)

// maxPartialBytes limits the size of a partial aggregate. A larger one could cost more than the records it replaces.
const maxPartialBytes = 256

// allowShortcuts lets the tasks upstream of n, an aggregation over time windows, save work if the finished topology
// shows that nobody sees single updates. They may commit less often while no window closes, and may send one partial
// aggregate in place of several records: see [plan.Partials]. hasLate is true if late records go to a stream of their
// own.
func allowShortcuts(n *plan.Node, spec windowspec.Time, updater Updater, results serdecore.Untyped, o Options, hasLate bool) {
	if spec.IsSliding() {
		return
	}
	if updater.MergePartial != nil && pointers.None(updater.Result.Reflect()) && results.Link() == nil {
		n.Partials = &plan.Partials{Values: results, Add: updater.Next}
	}
	if o.Emit == window.OnCommit || hasLate {
		return
	}
	n.NextClose = spec.NextClose
	result := updater.Result.Reflect()
	mayFailToEncode := o.Values != nil && hasFloats(result) // JSON has no NaN, and a failure would stop the writer
	if n.Partials != nil && updater.Merge != nil && result.Size() <= maxPartialBytes && !mayFailToEncode {
		n.Partials.Slice = spec.Slice
	}
}

// hasFloats reports whether a type without pointers contains a floating-point number.
func hasFloats(t reflect.Type) bool {
	if t.Kind() == reflect.Array {
		return hasFloats(t.Elem())
	}
	if t.Kind() == reflect.Struct {
		return slices.ContainsFunc(slices.Collect(t.Fields()), func(f reflect.StructField) bool { return hasFloats(f.Type) })
	}
	return t.Kind() == reflect.Float32 || t.Kind() == reflect.Float64
}

// recordsIn returns the number of input records that r stands for.
func recordsIn(r *flow.Record) int {
	if p, ok := r.Old.(*flow.Partial); ok {
		return p.Records
	}
	return 1
}

// isPartial reports whether the value of r is a partial aggregate.
func isPartial(r *flow.Record) bool {
	_, ok := r.Old.(*flow.Partial)
	return ok
}

// updateFor returns the function that adds r to a result. The flag lent means that others may hold that result.
func (s *Updater) updateFor(r *flow.Record, lent bool) UpdateFunc {
	if isPartial(r) {
		return s.MergePartial
	}
	return s.updateFunc(lent)
}
