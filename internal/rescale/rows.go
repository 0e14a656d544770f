// SPDX-License-Identifier: Apache-2.0

package rescale

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/engine/layout"
	"github.com/millrace/millrace/internal/engine/taskstore"
	"github.com/millrace/millrace/internal/engine/topicadmin"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/opt"
)

// A rowMover writes the records of a changelog to their new partitions, one old partition after the other.
type rowMover struct {
	store    layout.Store
	format   format
	hash     layout.Hash
	from, to int32                  // the old and new partition counts
	left     func(key []byte) int32 // for subscriptions: returns the new partition of a left row
	grown    bool                   // partitions were added to the source earlier
	times    times
	write    topicadmin.Writer

	clocks map[int]clock // the merged clock records, indexed like times.inherited
	number uint64        // of the next numbered row

	// State of the current old partition:
	partition     int32
	commit        int64                // the number of the last commit in the changelog
	clock         opt.V[clock]         // the last clock record
	sent, resumed int64                // the old task emitted closed windows up to m.sent; new tasks start at m.resumed
	gone          int64                // see lastGone
	numbered      map[string]*plan.Raw // the undeleted rows, if format.numbered is set
	strays        map[string]bool      // undeleted rows that are not in the partition of their key
}

// maxStrays limits the misplaced rows that are remembered in case a later record deletes them.
const maxStrays = 100_000

func newRowMover(j *journal, changelog string, write topicadmin.Writer) *rowMover {
	s := j.Layout.Stores[slices.IndexFunc(j.Layout.Stores, func(s layout.Store) bool { return s.Changelog == changelog })]
	m := &rowMover{
		store: s, format: formats[s.Rows.Format], hash: j.Layout.Hash(s.Place), write: write, clocks: map[int]clock{},
		from: j.Layout.Sources[s.Place.Like].Partitions, to: j.After[s.Place.Like], times: j.timesOf(s.Place.Like),
	}
	m.grown = j.Before[s.Place.Like].Partitions > m.from || j.Layout.Grown[s.Place.Like] != nil
	if s.Rows.Foreign != nil {
		m.left = j.partitionerFor(s.Rows.Foreign.Answers)
	}
	return m
}

// begin starts an old partition.
func (m *rowMover) begin(partition int32) {
	m.partition, m.commit, m.clock = partition, 0, opt.None[clock]()
	m.numbered, m.strays = map[string]*plan.Raw{}, map[string]bool{}
	m.sent, m.resumed = m.times.old[partition].Observed(m.store.Rows.Sent), m.times.inheritedBy(partition).Observed(m.store.Rows.Sent)
	m.gone = m.lastGone()
}

// move handles the next record of the current old partition.
func (m *rowMover) move(r *plan.Raw) error {
	m.commit, r.Headers = max(m.commit, taskstore.CommitNumber(r.Headers)), nil // the headers hold the offsets of the old task
	switch {
	case m.format.timeAt > 0 && string(r.Key) == clockKey:
		if m.clock.Value, m.clock.OK = parseClock(r.Value); !m.clock.OK {
			return m.damaged(r)
		}
	case m.format.numbered != nil && r.Value == nil:
		delete(m.numbered, string(r.Key))
	case m.format.numbered != nil:
		m.numbered[string(r.Key)] = &plan.Raw{Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value), Timestamp: r.Timestamp, Offset: r.Offset}
	default:
		return m.place(r)
	}
	return nil
}

func (m *rowMover) place(r *plan.Raw) error {
	keyOf := m.format.numbered
	if keyOf == nil {
		keyOf = layout.RowKeys[m.store.Rows.Format]
	}
	key, ok := keyOf(r)
	if !ok || m.format.adapt != nil && !m.format.adapt(m, r) {
		return m.damaged(r)
	}
	home := key != nil && m.hash.Of(key, m.from) == m.partition
	if withdrawal, all := m.withdrawal(r); withdrawal != nil && home {
		if err := m.write(m.hash.Of(key, m.to), withdrawal); err != nil || all {
			return err
		}
	}
	switch {
	case m.wasSent(r), m.isGone(r):
	case home:
		return m.write(m.hash.Of(key, m.to), r)
	case m.format.anywhere || m.from == m.to:
		return m.write(m.partition%m.to, r)
	case r.Value == nil:
		delete(m.strays, string(r.Key))
	default:
		if m.strays[string(r.Key)] = true; len(m.strays) > maxStrays {
			return m.misplaced()
		}
	}
	return nil
}

// wasSent reports whether a row is a closed window that the old task has emitted, and a new task would emit again.
func (m *rowMover) wasSent(r *plan.Raw) bool {
	if m.store.Rows.DoneAfter == 0 {
		return false
	}
	done := int64(binary.BigEndian.Uint64(r.Key[len(r.Key)-m.format.timeAt:])) + m.store.Rows.DoneAfter
	return m.resumed < done && done <= m.sent
}

// end finishes the current old partition.
func (m *rowMover) end() error {
	for _, key := range slices.Sorted(maps.Keys(m.numbered)) {
		if err := m.place(m.numbered[key]); err != nil {
			return err
		}
	}
	if len(m.strays) > 0 {
		return m.misplaced()
	}
	if n := m.times.old[m.partition].Number(); n > 0 && m.commit > n {
		return permanentf("the application has ended in the middle of a commit of store %q: start it, and stop it gracefully", m.store.Name)
	}
	if m.clock.OK {
		class := int(m.partition) % len(m.times.inherited)
		if other, ok := m.clocks[class]; ok {
			m.clock.Value = m.clock.Value.merge(other)
		}
		m.clocks[class] = m.clock.Value
	}
	return nil
}

// finish writes the clock records, in which window and session stores keep their time, after the last old partition.
func (m *rowMover) finish() error {
	for n := range m.to {
		if c, ok := m.clocks[int(n)%len(m.times.inherited)]; ok {
			if err := m.write(n, c.record()); err != nil {
				return err
			}
		}
	}
	return nil
}

func (m *rowMover) damaged(r *plan.Raw) error {
	return permanentf("record %s-%d@%d is not a row of the format %q", m.store.Changelog, m.partition, r.Offset, m.store.Rows.Format)
}

func (m *rowMover) misplaced() error {
	cause := fmt.Sprintf("if the producers of %q hash keys differently, name their --partitioner", m.store.Place.Like)
	if m.grown {
		cause += "; if the application ran while they used another number of partitions, keys have rows in two tasks: " +
			"reset it (millrace app reset --force), and rescale with --rewrite-inputs before it starts"
	}
	if m.store.Rows.OwnKeys {
		cause = "only stores with the keys of their records can be moved; " + cause
	}
	return permanentf("store %q has the row %.80q in partition %d of %d, where %s does not put its key: %s",
		m.store.Name, slices.Min(slices.Collect(maps.Keys(m.strays))), m.partition, m.from, m.hash.By, cause)
}
