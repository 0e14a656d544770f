// SPDX-License-Identifier: Apache-2.0

package rescale

import (
	"bytes"
	"encoding/binary"

	"github.com/millrace/millrace/internal/engine/layout"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// A new task that inherits keys from several old ones resumes at the earliest of their times. For the keys of the
// others, windows come back that were emitted or had expired. The row of such a window can be left out, but a slice
// counts for later windows too. And if only some slices are left, the window has a wrong result. So these windows are
// withdrawn by a row of their own. A sliding window needs no withdrawal: it is gone if its own row is left out.

// lastGone returns the start of the last window of the current old partition that must not come back, or NoTime.
func (m *rowMover) lastGone() int64 {
	s := m.store.Rows.Slices
	if s == nil || m.to%m.from == 0 || m.sent == plan.NoTime {
		return plan.NoTime
	}
	gone := m.sent - s.SizeMs
	if observed := m.times.old[m.partition].Observed(m.store.Name); observed != plan.NoTime && (m.store.Rows.DoneAfter == 0 || m.sent == m.resumed) {
		gone = min(gone, observed-s.KeptMs)
	}
	if gone < 0 {
		return plan.NoTime
	}
	return gone / s.AdvanceMs * s.AdvanceMs
}

// isGone reports whether r is a row of sliding windows that are all gone.
func (m *rowMover) isGone(r *plan.Raw) bool {
	return m.gone != plan.NoTime && m.store.Rows.Slices.Sliding && int64(binary.BigEndian.Uint64(r.Key[len(r.Key)-layout.WindowEnd:])) <= m.gone
}

// withdrawal returns the row that withdraws those windows of a slice that are gone, or nil if r is no such slice. all
// is true if the slice has no other windows.
func (m *rowMover) withdrawal(r *plan.Raw) (_ *plan.Raw, all bool) {
	if m.gone == plan.NoTime || m.store.Rows.Slices.Sliding {
		return nil, false
	}
	e, at, advance := binary.BigEndian, len(r.Key)-layout.WindowEnd, m.store.Rows.Slices.AdvanceMs
	last, seq := int64(e.Uint64(r.Key[at:])), e.Uint32(r.Key[at+8:])
	first, upTo := last-int64(seq&^statestore.Withdrawn)*advance, min(last, m.gone)
	if seq == 0 || first > upTo {
		return nil, false
	}
	key := e.AppendUint32(e.AppendUint64(bytes.Clone(r.Key[:at]), uint64(upTo)), statestore.Withdrawn|uint32((upTo-first)/advance))
	return &plan.Raw{Key: key, Value: r.Value, Timestamp: r.Timestamp, Offset: r.Offset}, upTo == last
}
