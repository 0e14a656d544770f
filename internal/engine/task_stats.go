// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/engine/taskstore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// noteDrops publishes the task's counts of dropped records, and of late records passed to other operators.
func (t *assignedTask) noteDrops() {
	if n := t.task.Drops().Total(); n != t.dropCount {
		drops := t.task.Drops().ByOperator()
		t.dropped.Store(&drops)
		t.dropCount = n
		t.app.dropLog.note(t)
	}
	if n := t.task.Drops().LateRouted(); n != t.lateCount {
		taken := t.task.Drops().LateRoutedByOperator()
		t.lateTaken.Store(&taken)
		t.lateCount = n
	}
}

// noteStateBytes publishes the memory of a task's stores.
func (t *assignedTask) noteStateBytes() {
	dirty, cached := t.task.StateBytes()
	t.stateDirty.Store(dirty)
	t.stateCached.Store(cached)
}

// noteSpills counts the task's Suppress and EmitEvery buffers whose index no longer fits in memory. It logs each buffer
// for which that has changed since the last commit.
func (t *assignedTask) noteSpills() {
	n := int64(0)
	for _, st := range t.stores.All {
		b, ok := st.Core.(plan.Buffer)
		was := st.Spilled
		switch st.Spilled = ok && b.Spilled(); {
		case st.Spilled && !was:
			t.app.log.Warn("the emit order of a buffer no longer fits in memory and spills to the store, which is slower: a higher MemoryLimit avoids that",
				"task", t.id, "store", st.Name(), "limit", t.app.memory.limit)
		case was && !st.Spilled:
			t.app.log.Info("the emit order of a buffer is in memory again", "task", t.id, "store", st.Name())
		}
		if st.Spilled {
			n++
		}
	}
	t.spilled.Store(n)
}

// missCounts is the sum of the [statestore.Misses] of a task's stores. The worker writes it at each commit.
type missCounts struct{ filtered, batched, single, packed, long atomic.Int64 }

func (m *missCounts) note(stores []*taskstore.Store) {
	var sum statestore.Misses
	for _, st := range stores {
		n := st.Core.Misses()
		sum.Filtered += n.Filtered
		sum.Batched += n.Batched
		sum.Single += n.Single
		sum.Packed += n.Packed
		sum.Long += n.Long
	}
	m.filtered.Store(sum.Filtered)
	m.batched.Store(sum.Batched)
	m.single.Store(sum.Single)
	m.packed.Store(sum.Packed)
	m.long.Store(sum.Long)
}

func (m *missCounts) load() statestore.Misses {
	return statestore.Misses{Filtered: m.filtered.Load(), Batched: m.batched.Load(), Single: m.single.Load(), Packed: m.packed.Load(), Long: m.long.Load()}
}

const (
	farAhead     = time.Hour        // more than producers' clocks plausibly differ
	warnInterval = 10 * time.Minute // between repeated warnings of one task or operator
)

// warnFutureTime warns if the task's stream time is far ahead of the wall clock. Until the wall clock catches up, the
// task's windows drop all current records as late.
func (t *assignedTask) warnFutureTime(now time.Time) {
	at := t.task.StreamTime()
	if at == plan.NoTime || at-now.UnixMilli() < farAhead.Milliseconds() || now.Sub(t.warned) < warnInterval {
		return
	}
	t.warned = now
	t.app.log.Warn("stream time is far ahead of the wall clock because of a record's timestamp: windows treat earlier records as late; Config.MaxAhead prevents this",
		"task", t.id, "stream_time", time.UnixMilli(at).UTC(), "records", t.processed.Load())
}
