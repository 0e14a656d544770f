// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

// A Marker ends the transaction of a producer in one log.
type Marker struct {
	ProducerID       int64
	ProducerEpoch    int16
	CoordinatorEpoch int32
	Commit           bool

	// Before makes it safe to repeat a marker. Unless Before is 0, the marker is written only if the producer has an
	// open transaction that began before this offset.
	Before int64
	// Ticket guards against a delayed marker. It is an earlier result of [Log.Ticket], and the marker is rejected if
	// the log has received another marker for the producer since then. 0 disables the check.
	Ticket uint32
}

// A control batch has one record. Its key holds the marker type, and its value the epoch of the coordinator that wrote
// it:
//
//	key    version int16 = 0 | type int16: 0 abort, 1 commit
//	value  version int16 = 0 | coordinator epoch int32
//
// If the transaction began in an earlier segment, a record header holds the transaction's first offset, so that the
// segment's index can be rebuilt from the segment alone.
const (
	controlAbort  = 0
	controlCommit = 1
	controlFirst  = "first" // name of the record header

	maxControlBatch = 1 << 10 // longer control batches are not markers
)

// EndTransaction appends a marker. ended is false if m.Before prevented the write. On an error the log is unchanged.
// Errors: [ErrInvalidProducerEpoch], [ErrCoordinatorFenced], [ErrUnverified], and the disk and closed-log errors of
// [Log.AppendBatch].
func (l *Log) EndTransaction(m Marker, epoch int32, now time.Time) (a Appended, ended bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if ends, err := l.ends(&m); !ends {
		return Appended{LastOffset: l.end.Load() - 1}, false, err
	}
	a, err = l.appendMarker(&m, l.producers.openSince(m.ProducerID), epoch, now)
	if err != nil {
		return Appended{}, false, fmt.Errorf("end transaction: %w", err)
	}
	return a, true, nil
}

func (l *Log) appendMarker(m *Marker, first int64, epoch int32, now time.Time) (Appended, error) {
	if err := l.writable(); err != nil {
		return Appended{}, err
	}
	h := m.header()
	s, err := l.activeFor(&h, now.UnixMilli()) // the marker may be the first batch of a new segment
	if err != nil {
		return Appended{}, err
	}
	batch := m.encode(&h, first, first >= 0 && first < s.base, now.UnixMilli())
	return l.append(&Batch{Header: h, bytes: batch}, s, epoch, now)
}

// header returns the control batch's header, with an upper bound as its Length.
func (m *Marker) header() recordbatch.Header {
	return recordbatch.Header{
		Length: recordbatch.HeaderSize + 64, LeaderEpoch: -1, Attributes: recordbatch.AttrTransactional | recordbatch.AttrControl,
		ProducerID: m.ProducerID, ProducerEpoch: m.ProducerEpoch, BaseSequence: -1, Records: 1,
	}
}

// encode builds the control batch and completes its batch header in h. The argument first is the transaction's first
// offset. It is stored in a record header if withFirst is set.
func (m *Marker) encode(h *recordbatch.Header, first int64, withFirst bool, nowMs int64) []byte {
	be := binary.BigEndian
	kind := uint16(controlAbort)
	if m.Commit {
		kind = controlCommit
	}
	r := Record{Timestamp: nowMs, Key: be.AppendUint16([]byte{0, 0}, kind), Value: be.AppendUint32([]byte{0, 0}, uint32(m.CoordinatorEpoch))}
	if withFirst {
		r.Headers = []RecordHeader{{Key: controlFirst, Value: be.AppendUint64(nil, uint64(first))}}
	}
	rec := appendRecord(nil, &r, nowMs, 0)
	b := binary.AppendVarint(make([]byte, recordbatch.HeaderSize, recordbatch.HeaderSize+len(rec)+1), int64(len(rec)))
	b = append(b, rec...)
	h.BaseTimestamp, h.MaxTimestamp = nowMs, nowMs
	h.Seal(b)
	return b
}

// Ends is a dry run of [Log.EndTransaction]. It reports whether m would be written, and returns the error with which m
// would be rejected.
func (l *Log) Ends(m Marker) (bool, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ends(&m)
}

func (l *Log) ends(m *Marker) (bool, error) {
	if m.Ticket != 0 && m.Ticket != l.producers.ticket(m.ProducerID) {
		return false, fmt.Errorf("%w: producer %d has received another marker in the meantime", ErrUnverified, m.ProducerID)
	}
	first := l.producers.openSince(m.ProducerID)
	if m.Before != 0 && (first < 0 || first >= m.Before) {
		return false, nil
	}
	err := l.producers.checkMarker(m)
	return err == nil, err
}

// Ticket returns a number that changes with each marker of a producer, while the log is open.
func (l *Log) Ticket(producerID int64) uint32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.producers.ticket(producerID)
}

// ParseMarker reads a control batch. It returns false if the batch is not a transaction marker.
func ParseMarker(h *recordbatch.Header, batch []byte) (Marker, bool) {
	e, err := parseMarker(h, batch)
	return e.Marker, err == nil
}

// A storedMarker is a marker as read from the log.
type storedMarker struct {
	Marker
	first int64 // first offset of the transaction, or -1 if the marker lacks it
}

var errNoMarker = errors.New("no marker")

// parseMarker reads a control batch. It returns errNoMarker for control batches that are not transaction markers.
func parseMarker(h *recordbatch.Header, batch []byte) (storedMarker, error) {
	be := binary.BigEndian
	e := storedMarker{Marker: Marker{ProducerID: h.ProducerID, ProducerEpoch: h.ProducerEpoch, CoordinatorEpoch: -1}, first: -1}
	err := errNoMarker
	failed := EachRecord(batch, func(r Record) error {
		if len(r.Key) < 4 || be.Uint16(r.Key[2:]) > controlCommit {
			return errNoMarker
		}
		err = nil
		e.Commit = be.Uint16(r.Key[2:]) == controlCommit
		if len(r.Value) >= 6 {
			e.CoordinatorEpoch = int32(be.Uint32(r.Value[2:]))
		}
		for _, t := range r.Headers {
			if t.Key == controlFirst && len(t.Value) == 8 {
				e.first = int64(be.Uint64(t.Value))
			}
		}
		return errFound // only the first record matters
	})
	if failed != nil && !errors.Is(failed, errFound) {
		return e, errNoMarker
	}
	return e, err
}

// marker parses a control batch. h and pos are the results of [walker.next] for that batch.
func (w *walker) marker(h *recordbatch.Header, pos int64) (storedMarker, error) {
	if h.Length > maxControlBatch {
		return storedMarker{}, errNoMarker
	}
	batch := make([]byte, h.Length)
	if err := readFull(w.seg.file(), batch, pos); err != nil {
		return storedMarker{}, &CorruptError{File: w.seg.path, Position: pos, Offset: h.BaseOffset, Cause: err}
	}
	return parseMarker(h, batch)
}
