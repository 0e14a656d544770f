// SPDX-License-Identifier: Apache-2.0

package taskstore

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// A Store is an open state store and its place in its changelog.
type Store struct {
	Core statestore.Core
	// Header has the store's format and changelog position, as of the last commit or restored batch.
	Header    statestore.Header
	Changelog *kafkaio.Dest
	// SentSum is the checksum of the last record appended, if the changelog has no topic id.
	SentSum uint64
	// Flushed is when the store was last made durable.
	Flushed time.Time
	// FromStandby reports that a standby replica has read the changelog up to Header.Position. The header on disk may
	// be older.
	FromStandby bool
	// Spilled reports that, at the last commit, the index of an operator's buffered rows no longer fit in memory. See
	// [plan.Buffer.Spilled].
	Spilled bool

	backing statestore.BackingStore
	last    LastCommit // the last commit header among the restored records
}

// Name returns the store's name.
func (st *Store) Name() string { return st.Core.Name() }

// Partition returns the store's partition of its changelog.
func (st *Store) Partition() kafkaio.Partition {
	return kafkaio.Partition{Topic: st.Header.Changelog, Num: st.Header.Partition}
}

// Flush makes the store's committed writes durable.
func (st *Store) Flush() error {
	if err := st.Core.Flush(); err != nil {
		return fmt.Errorf("flush store %q: %w", st.Name(), err)
	}
	return nil
}

// Apply writes changelog records to the store. next is the position after them. Apply uses changes as a scratch
// buffer, and returns it for the next call.
func (st *Store) Apply(changes []statestore.Change, recs []plan.Raw, next kafkaio.Position) ([]statestore.Change, error) {
	changes = slices.Grow(changes[:0], len(recs))
	for i := range recs {
		changes = append(changes, statestore.Change{Key: recs[i].Key, Value: recs[i].Value, Timestamp: recs[i].Timestamp})
		st.last.Note(recs[i].Headers)
	}
	st.Header.Position = next.Offset
	if len(recs) > 0 && st.Header.ChangelogID == [16]byte{} {
		last := kafkaio.WitnessOf(&recs[len(recs)-1])
		st.Header.LastOffset, st.Header.LastSum = last.Offset, last.Sum
	}
	if next.Epoch >= 0 {
		st.Header.LeaderEpoch = next.Epoch
	}
	st.Header.AppliedAt = time.Now().UnixMilli()
	if err := st.Core.Restore(changes, st.Header); err != nil {
		return changes, fmt.Errorf("restore store %q: %w", st.Name(), err)
	}
	return changes, nil
}

// ReleaseRecords lets the caller free the fetch buffer of the applied records. It copies the bytes that st still
// references.
func (st *Store) ReleaseRecords() { st.last.encoded = bytes.Clone(st.last.encoded) }
