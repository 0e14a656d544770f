// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// entryOf returns the entry of a child of the node here, for records of the given types. If the child is a
// [plan.Delayed], the entry copies each record and holds it on a delayedEdge.
func entryOf(here Place, out any, types Types) (self Entry) {
	d, ok := out.(plan.Delayed)
	if !ok {
		return out.(Entry)
	}
	edge := &delayedEdge{next: d.Entry.(Entry), types: types}
	return func(r Record) error {
		if here.Diverts() {
			return here.TraceSend(r, self)
		}
		h := edge.pool.Get()
		if h.edge == nil {
			*h = delayedRecord{edge: edge, key: types.Key.New(), value: types.Value.New(), old: types.Value.New()}
		}
		h.record = r
		h.record.Key, h.record.Value, h.record.Old = Keep(types.Key, h.key, r.Key), Keep(types.Value, h.value, r.Value), Keep(types.Value, h.old, r.Old)
		return d.Hold(h)
	}
}

// Keep copies *p to *place, and returns place. It returns nil for a nil p.
func Keep(t *statestore.Type, place, p any) any {
	if p == nil {
		return nil
	}
	t.Copy(place, p)
	return place
}

// A delayedEdge runs parallel to a concurrent operator. Its records wait, so as not to overtake that operator's.
type delayedEdge struct {
	next  Entry
	types Types
	pool  plan.Spares[delayedRecord]
}

// A delayedRecord is a record that waits on a delayedEdge, with buffers for the copies of its key and values.
type delayedRecord struct {
	edge            *delayedEdge
	record          Record
	key, value, old any
}

// Forward implements [plan.Held].
func (h *delayedRecord) Forward() error {
	defer h.free()
	return h.edge.next(h.record)
}

func (h *delayedRecord) free() {
	types := h.edge.types
	types.Key.Clear(h.key)
	types.Value.Clear(h.value)
	types.Value.Clear(h.old)
	h.record = Record{}
	h.edge.pool.Put(h)
}
