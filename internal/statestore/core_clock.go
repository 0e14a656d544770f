// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"

	"github.com/millrace/millrace/internal/statestore/keyenc"
)

// marks are the time metadata of a store whose rows expire. They are stored as one extra record, in the backing store
// and in the changelog. A row's time is the start of its window, or the end of its session.
type marks struct {
	observed int64  // highest time seen; NoTime at first
	reach    int64  // upper bound of the times of all rows; NoTime if there never was a row
	seq      uint32 // number of the next row, in stores where rows may share key and start
}

// noteRestored updates m for a restored row with time t and sequence number seq.
func (m *marks) noteRestored(t int64, seq uint32) {
	m.reach, m.seq = max(m.reach, t), max(m.seq, seq+1)
}

const (
	marksLen   = 8 + 8 + 4
	marksBytes = 1 + stampLen + marksLen // size of their record in a write buffer
)

var noMarks = marks{observed: NoTime, reach: NoTime}

// append appends the value that is stored under marksKey: the timestamp of the record, then m.
func (m marks) append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint64(dst, uint64(m.stamp()))
	dst = binary.BigEndian.AppendUint64(dst, uint64(m.observed))
	dst = binary.BigEndian.AppendUint64(dst, uint64(m.reach))
	return binary.BigEndian.AppendUint32(dst, m.seq)
}

// parseMarks reads the bytes that append writes.
func parseMarks(body []byte) (marks, error) {
	if len(body) != stampLen+marksLen {
		return noMarks, fmt.Errorf("observed time of %d bytes: %w", len(body), ErrDamaged)
	}
	b := body[stampLen:]
	return marks{
		observed: int64(binary.BigEndian.Uint64(b)),
		reach:    int64(binary.BigEndian.Uint64(b[8:])),
		seq:      binary.BigEndian.Uint32(b[16:]),
	}, nil
}

// withObserved returns m with its observed time filled in, if that is missing. A changelog written by Kafka Streams has
// no observed time, so the time of the latest row is used.
func (m marks) withObserved() marks {
	if m.observed == NoTime {
		m.observed = m.reach
	}
	return m
}

// stamp returns the timestamp of the record that holds m. It is close to the timestamps of the newest rows, so that the
// changelog's retention does not delete this record before those rows.
func (m marks) stamp() int64 { return max(m.observed, 0) }

var (
	// marksKey is the stored key of the marks. It sorts before all row keys, which are longer.
	marksKey = []byte{0}
	firstRow = []byte{0, 0}
	// marksRecord is the changelog key of the marks. It is shorter than any row key.
	marksRecord = []byte("clock")
)

// A rowLayout is the key layout of a store whose rows have a time.
type rowLayout interface {
	layout
	// Time returns the time of a row from its stored key.
	Time(key []byte) int64
	// Head appends the common prefix of the keys of time t.
	Head(dst []byte, t int64) []byte
	// Seq returns the number of a row among those with the same key and time, 0 if there is only one.
	Seq(key []byte) uint32
	// Rest returns the number that orders rows with the same key and time: the sequence number of a duplicate, or the
	// start of a session.
	Rest(key []byte) int64
	// Key returns the part of a row's key that all rows of a key share.
	Key(key []byte) []byte
	// Least returns the length of the shortest possible key.
	Least() int
}

// A clock tracks the highest event time that a store has observed, and decides from it which rows have expired. It does
// not read the wall clock.
type clock struct {
	rows      rowLayout
	retention int64 // ms; 0: rows never expire
	needed    int64 // ms for which the store's operator still reads a row; 0: until it expires
	segment   int64 // ms; expired rows are removed from the backing store in time spans of this length

	limit func(int64) int64 // adjusts each observed time: see [Timed.LimitTime]; may be nil

	loaded    bool  // the marks have been read from the store
	now       marks // the current marks
	sealed    marks // as of the last Seal, which is the start of a commit
	committed marks // as of the last Commit
	// A store may keep rows from expiring until its method Release has passed them to the operator, to be emitted.
	released int64         // rows after this time do not expire; math.MaxInt64 if no row waits for Release
	waiting  *releaseIndex // index of the rows that wait for Release; nil if none do
	written  marks         // the marks that the committed part of the changelog holds
	floor    int64         // rows up to and including this time have expired
	refused  int64         // number of changes rejected because their row had expired
	err      error         // a read error from a method that cannot return it; Seal returns it

	restored  marks // the marks computed from the rows of a restore
	discarded int64 // see keyRowCache.discardedUpTo
	inherited int64 // upper bound of the times of rows that existed at the start or were restored
}

func newClock(rows rowLayout, retention, segment int64) *clock {
	return &clock{
		rows: rows, retention: retention, segment: segment, released: math.MaxInt64,
		now: noMarks, floor: NoTime, restored: noMarks, discarded: never,
	}
}

// keptFor returns how long rows are kept, in ms: the greater of its arguments, or 0 (forever) if retention is 0.
func keptFor(retention, needed int64) int64 {
	if retention <= 0 {
		return 0
	}
	return max(retention, needed)
}

// floorOf returns the time up to which rows have expired.
func (k *clock) floorOf(observed int64) int64 {
	if k.retention <= 0 || observed < NoTime+k.retention {
		return NoTime
	}
	return min(observed-k.retention, k.released)
}

// unneeded returns the time up to which the operator needs no rows: they have expired, or are kept only for interactive
// queries. It goes back 1.5 times k.needed, because in a sliding window an out-of-order record can look back that far.
func (k *clock) unneeded() int64 {
	span := k.needed + k.needed/2
	if span <= 0 || k.now.observed < NoTime+span {
		return k.floor
	}
	return max(k.floor, min(k.now.observed-span, k.released))
}

// set replaces the current marks.
func (k *clock) set(m marks) {
	k.now = m
	k.floor = k.floorOf(m.observed)
}

// at returns a copy of the clock's configuration with the marks m. It is safe for concurrent use.
func (k *clock) at(m marks) *clock {
	c := newClock(k.rows, k.retention, k.segment)
	c.set(m)
	return c
}

func (k *clock) observe(t int64) {
	if t > k.now.observed && k.limit != nil {
		t = k.limit(t)
	}
	if t > k.now.observed {
		k.now.observed = t
		k.floor = k.floorOf(t)
	}
}

// admit observes the time t of a changed row. It reports whether the change may be made: false if the
// row has expired.
func (k *clock) admit(t int64) bool {
	k.observe(t)
	if t <= k.floor {
		k.refused++
		return false
	}
	k.now.reach = max(k.now.reach, t)
	return true
}

// keepFrom returns the first stored key to keep, which is the start of a segment. All rows before it have expired. It
// returns nil if no row has expired.
func (k *clock) keepFrom(observed int64) []byte {
	floor := k.floorOf(observed)
	if floor == NoTime {
		return nil
	}
	return k.rows.Head(nil, keyenc.SegmentOf(floor+1, k.segment)*k.segment)
}

// ensureClock reads the clock's marks before the first use of the store.
func (s *core) ensureClock() error {
	if s.clock.loaded && s.clock.err == nil {
		return nil
	}
	return s.readClock()
}

func (s *core) readClock() error {
	k := s.clock
	if s.fold != nil {
		return s.failed(ErrRestoring)
	}
	m, err := s.readMarks(s.buffers)
	if err != nil {
		return s.failed(err)
	}
	m = m.withObserved()
	early := k.now.observed // a time that Observe has set while the marks could not be read
	k.sealed, k.committed, k.written, k.inherited = m, m, m, m.reach
	k.set(m)
	k.observe(early)
	k.loaded, k.err = true, nil
	if s.keyCache != nil {
		s.keyCache.forget(m.reach)
	}
	return nil
}

// readMarks returns the marks of the newest buffer, or of the backing store.
func (s *stack) readMarks(buffers []*WriteBuffer) (marks, error) {
	body, ok, err := lookup(nil, buffers, s.base, s.hash(marksKey), marksKey)
	if err != nil || !ok {
		return noMarks, err
	}
	return parseMarks(body)
}

// live narrows a time range to the times that unexpired rows can have. ok is false if the result is empty.
func (k *clock) live(from, to int64) (lo, hi int64, ok bool) {
	if k.floor != NoTime {
		from = max(from, k.floor+1)
	}
	to = min(to, k.now.reach)
	return from, to, k.now.reach != NoTime && from <= to
}

// maxSegments limits the ranges of a scan for one key. A scan over more segments reads one range and
// skips the other keys.
const maxSegments = 8

// segments returns the numbers of the segments from time lo to hi. It returns false if there are over maxSegments.
func (k *clock) segments(lo, hi int64) ([]int64, bool) {
	first, last := keyenc.SegmentOf(lo, k.segment), keyenc.SegmentOf(hi, k.segment)
	if uint64(last-first) >= maxSegments {
		return nil, false
	}
	var list []int64
	for n := first; n <= last; n++ {
		list = append(list, n)
	}
	return list, true
}

// expired reports whether the row with the given stored key has a time up to floor.
func (k *clock) expired(key []byte, floor int64) bool { return expiredRow(k.rows, key, floor) }

func expiredRow(rows rowLayout, key []byte, floor int64) bool {
	return !bytes.Equal(key, marksKey) && (len(key) < rows.Least() || rows.Time(key) <= floor)
}
