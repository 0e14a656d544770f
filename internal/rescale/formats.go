// SPDX-License-Identifier: Apache-2.0

package rescale

import (
	"encoding/binary"
	"math"

	"github.com/millrace/millrace/internal/dsl/retryqueue"
	"github.com/millrace/millrace/internal/dsl/rowcodec"
	"github.com/millrace/millrace/internal/engine/layout"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// A format describes how to move the records of one kind of changelog. docs/reference/store.md describes the records.
type format struct {
	// adapt rewrites the parts of a row that refer to its old partition. It returns false if the row is damaged.
	adapt func(*rowMover, *plan.Raw) bool
	// timeAt is where a row's time starts, in bytes from the end of its key; 0: the store has no time, and no [clock].
	timeAt int
	// numbered extracts the record key from a row's value. It is set if store keys end with a task's sequence number.
	numbered layout.RowKey
	// anywhere is true if a row is valid in any partition.
	anywhere bool
}

var formats = map[plan.RowFormat]format{
	plan.KeyValueRows:     {},
	plan.WindowRows:       {timeAt: layout.WindowEnd},
	plan.SliceRows:        {timeAt: layout.WindowEnd},
	plan.SessionRows:      {timeAt: layout.SessionEnd},
	plan.ListRows:         {},
	plan.HeldRows:         {},
	plan.CountRows:        {},
	plan.ExpiryRows:       {},
	plan.TimerRows:        {},
	plan.PatternRows:      {adapt: forgetOrigin},
	plan.UnmatchedRows:    {},
	plan.WaitingRows:      {numbered: waitingKey, adapt: renumber},
	plan.RetryRows:        {numbered: retryqueue.KeyOf, adapt: renumber, anywhere: true},
	plan.ThrottleRows:     {adapt: forgetOffset, timeAt: layout.WindowEnd},
	plan.DuplicateRows:    {adapt: forgetOffset, timeAt: layout.WindowEnd},
	plan.SubscriptionRows: {adapt: readdress},
}

func waitingKey(r *plan.Raw) ([]byte, bool) {
	c := rowcodec.Reader{Rest: r.Value, Damaged: statestore.ErrDamaged}
	c.Headers()
	return c.Bytes()
}

// renumber gives a row a new sequence number, so that rows from different old partitions do not collide.
func renumber(m *rowMover, r *plan.Raw) bool {
	if len(r.Key) < 8 {
		return false
	}
	binary.BigEndian.PutUint64(r.Key[len(r.Key)-8:], m.number)
	m.number++
	return true
}

// readdress updates a subscription of a foreign-key join, so that responses go to the new partition of its left row.
func readdress(m *rowMover, r *plan.Raw) bool {
	if len(r.Value) != 4 {
		return r.Value == nil
	}
	binary.BigEndian.PutUint32(r.Value, uint32(m.left(r.Key[4+binary.BigEndian.Uint32(r.Key):])))
	return true
}

// The operators of package dedup and of patterns store the offset of a record, to recognize it if it is reprocessed.
// In a new partition, new records have lower offsets. So forgetOffset and forgetOrigin clear the stored offsets.

func forgetOffset(_ *rowMover, r *plan.Raw) bool {
	if len(r.Value) != 24 {
		return r.Value == nil
	}
	binary.BigEndian.PutUint64(r.Value[8:], math.MaxUint64) // -1
	return true
}

func forgetOrigin(_ *rowMover, r *plan.Raw) bool {
	const early, partials = 1, 2
	switch {
	case r.Key[0] == early: // make the offset in the key negative (unknown), but keep the order of the keys
		if turned := binary.BigEndian.Uint64(r.Key[9:]); turned <= math.MaxInt64 {
			binary.BigEndian.PutUint64(r.Key[9:], turned+1<<62)
		}
	case r.Key[0] == partials && r.Value != nil:
		c := rowcodec.Reader{Rest: r.Value, Damaged: statestore.ErrDamaged}
		_, _, _ = c.Next(1), c.Varint(), c.Varint() // kind, timer, time of the last event
		head := r.Value[:len(r.Value)-len(c.Rest)]
		if c.Varint(); c.Err != nil {
			return false
		}
		r.Value = append(binary.AppendVarint(head, -1), c.Rest...) // fits in place: no varint is shorter
	}
	return true
}

// A clock is the extra record in which a window or session store keeps its time.
type clock struct {
	observed, reach int64
	seq             uint32
}

const clockKey = "clock"

func parseClock(b []byte) (clock, bool) {
	if len(b) != 20 {
		return clock{}, false
	}
	e := binary.BigEndian
	return clock{int64(e.Uint64(b)), int64(e.Uint64(b[8:])), e.Uint32(b[16:])}, true
}

// merge returns the clock for a store that combines the rows of two stores.
func (c clock) merge(other clock) clock {
	return clock{task.Earlier(c.observed, other.observed), max(c.reach, other.reach), max(c.seq, other.seq)}
}

func (c clock) record() *plan.Raw {
	e := binary.BigEndian
	value := e.AppendUint32(e.AppendUint64(e.AppendUint64(nil, uint64(c.observed)), uint64(c.reach)), c.seq)
	return &plan.Raw{Key: []byte(clockKey), Value: value, Timestamp: max(c.observed, 0)}
}
