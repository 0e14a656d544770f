// SPDX-License-Identifier: Apache-2.0

package trialrun

import (
	"bytes"
	"encoding/binary"
	"errors"
	"sync/atomic"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/statestore/keyenc"
)

// An offsetMap gives copied records their original offsets back. A copy has no gaps for deleted records or transaction
// markers, so the map stores the distance between the two offsets wherever it changes.
type offsetMap struct {
	gaps   statestore.BackingStore // nil if no operator can see offsets
	writes statestore.Writes
	failed atomic.Pointer[error]
}

func partitionKey(topic string, partition int32) []byte {
	return binary.BigEndian.AppendUint32(keyenc.AppendEscaped(nil, []byte(topic)), uint32(partition))
}

// add notes the original offset of the next record that is copied to a partition.
func (m *offsetMap) add(part *inputPart, offset int64) error {
	if shift := offset - part.copied; shift != part.shift && m.gaps != nil {
		part.shift = shift
		m.writes.Put(keyenc.AppendTime(partitionKey(part.Topic, part.Num), part.copied), keyenc.AppendTime(nil, shift))
	}
	if part.copied++; m.writes.Len() < 10_000 {
		return nil
	}
	return m.flush()
}

func (m *offsetMap) flush() error {
	if m.writes.Len() == 0 {
		return nil
	}
	defer m.writes.Reset()
	return m.gaps.Apply(&m.writes, statestore.Header{})
}

// original implements [plan.Trial.OriginalOffset].
func (m *offsetMap) original(topic string, partition int32, offset int64) int64 {
	lower := partitionKey(topic, partition)
	it, err := m.gaps.Iterate(lower, keyenc.AppendTime(bytes.Clone(lower), offset+1), statestore.Backward)
	if err == nil {
		if it.Next() {
			offset += keyenc.Time(it.Value())
		}
		err = errors.Join(it.Err(), it.Close())
	}
	if err != nil {
		m.failed.Store(&err)
	}
	return offset
}

// failure returns the error of a call of the method original, if there was one.
func (m *offsetMap) failure() error {
	if err := m.failed.Load(); err != nil {
		return *err
	}
	return nil
}
