// SPDX-License-Identifier: Apache-2.0

package table

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/dsl/windowspec"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
)

// A new sliding window is a copy of the window before it. In two cases the table has no row to copy, so a second store,
// which is never emitted, has one:
//
//   - The window before has closed, and lacks records that came too late for it but not for the new window. So such a
//     record writes a stand-in: the result that a window at the latest closed start would have with the record.
//   - The window before has records, but the aggregator has deleted its result.

// The first byte of a hidden row. The encoded result follows hiddenStandIn.
const (
	hiddenDeleted = iota
	hiddenStandIn
)

// addHiddenRows registers the store of the hidden rows of the named aggregation.
func addHiddenRows[K any](g *plan.Graph, aggregation string, keys serde.Serde[K], spec windowspec.Time) *plan.Store {
	name := g.FreeName(aggregation + "-hidden-rows")
	w := statestore.WindowOptions{Size: spec.SizeMs(), Retention: spec.LengthMs(), Needed: neededBySliding(spec), Listed: true}
	return g.AddStore(&plan.Store{
		Name: name, Site: plan.Site(), Rows: plan.Rows{Suffix: keys.Suffix}, Java: plan.Java{Optional: true}, Prefetchers: plan.NoPrefetchers,
		Open: func(base statestore.BackingStore, opt statestore.Options) statestore.Core {
			return statestore.CoreOf(statestore.OpenWindow(name, keys, serde.Bytes, w, base, opt))
		},
	})
}

// hiddenRows is the store of hidden rows in one task.
type hiddenRows[K, A any] struct {
	store   *statestore.WindowStore[K, []byte]
	results serde.Serde[A]
	deleted []statestore.Row[A] // the windows without a result that the last call of load has found, the latest first
}

// load finds the hidden rows of key that matter to a record at t, and returns the last stand-in that starts by then.
func (h *hiddenRows[K, A]) load(key K, from, t int64) (standIn opt.V[statestore.Row[A]], _ error) {
	var encoded []byte
	h.deleted = h.deleted[:0]
	err := h.store.Walk(key, from, t+1, statestore.Backward, func(w statestore.Row[[]byte], _ bool) bool {
		switch row := (statestore.Row[A]{Start: w.Start, Timestamp: w.Timestamp}); {
		case len(w.Value) == 0 || w.Value[0] == hiddenDeleted:
			h.deleted = append(h.deleted, row)
		case w.Start <= t:
			standIn, encoded = opt.Some(row), w.Value[1:]
		}
		return !standIn.OK
	})
	if err == nil && standIn.OK {
		if standIn.Value.Value, err = h.results.Decode(encoded); err != nil {
			err = fmt.Errorf("store %q: decode a result: %w", h.store.Name(), err)
		}
	}
	return standIn, err
}

func (h *hiddenRows[K, A]) isDeleted(start int64) bool {
	_, found := slices.BinarySearchFunc(h.deleted, start, func(w statestore.Row[A], start int64) int { return cmp.Compare(start, w.Start) })
	return found
}

// withDeleted adds the windows without a result to rows, which are in order.
func (h *hiddenRows[K, A]) withDeleted(rows []statestore.Row[A]) []statestore.Row[A] {
	if len(h.deleted) == 0 {
		return rows
	}
	rows = append(slices.DeleteFunc(rows, func(w statestore.Row[A]) bool { return h.isDeleted(w.Start) }), h.deleted...)
	slices.SortFunc(rows, byStart)
	return rows
}

func byStart[A any](a, b statestore.Row[A]) int { return cmp.Compare(a.Start, b.Start) }

// deletes reports whether a result leaves its window without a row.
func (h *hiddenRows[K, A]) deletes(result opt.V[A]) bool {
	return !result.OK || h.results.IsNull != nil && h.results.IsNull(result.Value)
}

// put stores a stand-in, or a window without a result.
func (h *hiddenRows[K, A]) put(key K, start int64, result opt.V[A], ts int64) (err error) {
	row := []byte{hiddenDeleted}
	if !h.deletes(result) {
		if row, err = h.results.Append([]byte{hiddenStandIn}, result.Value); err != nil {
			return fmt.Errorf("store %q: encode a result: %w", h.store.Name(), err)
		}
	}
	_, err = h.store.Put(key, start, row, ts)
	return err
}
