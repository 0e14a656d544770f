// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"encoding/binary"
	"errors"
	"math"
	"sort"

	"github.com/millrace/millrace/internal/kafka/crc"
	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

// indexes are the two sparse indexes of a segment. Offsets are relative to the segment's base offset. Entries are only
// appended, so a copy of the slices stays valid during appends.
type indexes struct {
	offsets []offsetEntry
	times   []timeEntry
	aborted []Aborted // transactions whose abort marker is in the segment, in marker order
	// lead is how far back the segment's transactions reach: the number of offsets from the start of the oldest open
	// transaction to the segment's base offset. It is 0 if no transaction was open at the base offset.
	lead int64
}

// unknownLead is the value of indexes.lead in an index that was rebuilt from the segment alone. A transaction may then
// have begun at any earlier offset.
const unknownLead = math.MaxInt64

// An offsetEntry maps the relative base offset of a batch to its byte position.
type offsetEntry struct{ rel, pos int32 }

// A timeEntry records that ts is the segment's highest timestamp so far, first reached by the batch at the relative
// offset rel. All records before that batch are older.
type timeEntry struct {
	ts  int64 // ms
	rel int32
}

// floor returns the last entry whose batch begins at or before the relative offset rel. If there is none, it returns an
// entry for the segment's first batch.
func (x *indexes) floor(rel int64) offsetEntry {
	i := sort.Search(len(x.offsets), func(i int) bool { return int64(x.offsets[i].rel) > rel })
	if i == 0 {
		return offsetEntry{}
	}
	return x.offsets[i-1]
}

// floorBefore returns the last entry whose batch begins before both the byte position pos and the relative offset rel.
// If there is none, it returns an entry for the segment's first batch.
func (x *indexes) floorBefore(pos, rel int64) offsetEntry {
	i := sort.Search(len(x.offsets), func(i int) bool {
		return int64(x.offsets[i].pos) >= pos || int64(x.offsets[i].rel) >= rel
	})
	if i == 0 {
		return offsetEntry{}
	}
	return x.offsets[i-1]
}

// cut finds where a read that is limited to the byte position pos can end: at the last entry at or before pos. It
// returns false unless the index shows that pos comes before the read's other limit, the relative offset rel.
func (x *indexes) cut(pos, rel int64) (_ offsetEntry, ok bool) {
	i := sort.Search(len(x.offsets), func(i int) bool { return int64(x.offsets[i].pos) > pos })
	if i == 0 || i == len(x.offsets) || int64(x.offsets[i].rel) > rel {
		return offsetEntry{}, false
	}
	return x.offsets[i-1], true
}

// before returns the entry at which to start searching for the first record with timestamp ts or later. ok is false if
// the search must start at the segment's first batch.
func (x *indexes) before(ts int64) (_ timeEntry, ok bool) {
	i := sort.Search(len(x.times), func(i int) bool { return x.times[i].ts > ts })
	if i == 0 {
		return timeEntry{}, false
	}
	return x.times[i-1], true
}

// Both index files are entries followed by a trailer, big endian:
//
//	.index      relative offset int32 | position int32
//	.timeindex  timestamp int64 | relative offset int32
//	trailer     magic "MRIX" | version uint16 = 1 | entry size uint16 | entries uint32 | log bytes uint32 |
//	            CRC-32C uint32 of all before
//
// If the segment has aborted transactions, or its lead (see [indexes]) is not 0, the trailer of .index has version 2.
// The following then comes between the entries and the trailer:
//
//	each transaction  producer id int64 | first offset int64 | offset of the marker int64
//	after them        lead int64 | transaction count uint32
const (
	indexMagic      = "MRIX"
	indexVersion    = 1
	indexAborted    = 2
	indexTrailer    = 20
	offsetEntrySize = 8
	timeEntrySize   = 12
	abortedSize     = 24
	abortedTrailer  = 12
)

var errIndex = errors.New("malformed index")

func appendTrailer(b []byte, version uint16, entrySize, entries int, logBytes int64) []byte {
	be := binary.BigEndian
	b = append(b, indexMagic...)
	b = be.AppendUint16(b, version)
	b = be.AppendUint16(b, uint16(entrySize))
	b = be.AppendUint32(b, uint32(entries))
	b = be.AppendUint32(b, uint32(logBytes))
	return be.AppendUint32(b, crc.Sum(b))
}

// entriesOf checks the trailer of the index file b, given the length of the segment's log file in logBytes. It returns
// the bytes of the entries, and the bytes of the aborted transactions if there are any.
func entriesOf(b []byte, entrySize int, logBytes int64) (entries, aborted []byte, err error) {
	n := len(b) - indexTrailer
	if n < 0 {
		return nil, nil, errIndex
	}
	be, t := binary.BigEndian, b[n:]
	size, version := int(be.Uint32(t[8:]))*entrySize, be.Uint16(t[4:])
	if string(t[:4]) != indexMagic || int(be.Uint16(t[6:])) != entrySize || int64(be.Uint32(t[12:])) != logBytes ||
		be.Uint32(t[16:]) != crc.Sum(b[:len(b)-4]) ||
		size > n || (size == n) != (version == indexVersion) || version > indexAborted {
		return nil, nil, errIndex
	}
	return b[:size], b[size:n], nil
}

// appendAborted appends the aborted transactions and the lead to b.
func (x *indexes) appendAborted(b []byte) []byte {
	be := binary.BigEndian
	for _, a := range x.aborted {
		b = be.AppendUint64(b, uint64(a.ProducerID))
		b = be.AppendUint64(b, uint64(a.First))
		b = be.AppendUint64(b, uint64(a.Last))
	}
	b = be.AppendUint64(b, uint64(x.lead))
	return be.AppendUint32(b, uint32(len(x.aborted)))
}

// decodeAborted reads what appendAborted has written.
func (x *indexes) decodeAborted(b []byte) error {
	be := binary.BigEndian
	n := len(b) - abortedTrailer
	if n < 0 || n%abortedSize != 0 || int(be.Uint32(b[n+8:])) != n/abortedSize {
		return errIndex
	}
	x.lead = int64(be.Uint64(b[n:]))
	last := int64(-1)
	for b = b[:n]; len(b) > 0; b = b[abortedSize:] {
		a := Aborted{int64(be.Uint64(b)), int64(be.Uint64(b[8:])), int64(be.Uint64(b[16:]))}
		if a.Last <= last || a.First < 0 || a.First > a.Last {
			return errIndex
		}
		last = a.Last
		x.aborted = append(x.aborted, a)
	}
	if x.lead < 0 {
		return errIndex
	}
	return nil
}

// encode returns the contents of both index files. logBytes is the length of the segment's log file.
func (x *indexes) encode(logBytes int64) (offsets, times []byte) {
	be := binary.BigEndian
	offsets = make([]byte, 0, len(x.offsets)*offsetEntrySize+indexTrailer)
	for _, e := range x.offsets {
		offsets = be.AppendUint32(offsets, uint32(e.rel))
		offsets = be.AppendUint32(offsets, uint32(e.pos))
	}
	version := uint16(indexVersion)
	if len(x.aborted) > 0 || x.lead != 0 {
		offsets, version = x.appendAborted(offsets), indexAborted
	}
	times = make([]byte, 0, len(x.times)*timeEntrySize+indexTrailer)
	for _, e := range x.times {
		times = be.AppendUint64(times, uint64(e.ts))
		times = be.AppendUint32(times, uint32(e.rel))
	}
	return appendTrailer(offsets, version, offsetEntrySize, len(x.offsets), logBytes),
		appendTrailer(times, indexVersion, timeEntrySize, len(x.times), logBytes)
}

// decodeIndexes decodes both index files. It checks that the entries are ordered and within the log file, even if the
// CRC matches.
func decodeIndexes(offsets, times []byte, logBytes int64) (*indexes, error) {
	ob, ab, err := entriesOf(offsets, offsetEntrySize, logBytes)
	if err != nil {
		return nil, err
	}
	tb, more, err := entriesOf(times, timeEntrySize, logBytes)
	if err != nil || len(more) > 0 {
		return nil, errIndex
	}
	be := binary.BigEndian
	x := &indexes{
		offsets: make([]offsetEntry, 0, len(ob)/offsetEntrySize),
		times:   make([]timeEntry, 0, len(tb)/timeEntrySize),
	}
	last := offsetEntry{}
	for ; len(ob) > 0; ob = ob[offsetEntrySize:] {
		e := offsetEntry{int32(be.Uint32(ob)), int32(be.Uint32(ob[4:]))}
		if e.rel <= last.rel || e.pos <= last.pos || int64(e.pos) >= logBytes {
			return nil, errIndex
		}
		last = e
		x.offsets = append(x.offsets, e)
	}
	prev := timeEntry{math.MinInt64, -1}
	for ; len(tb) > 0; tb = tb[timeEntrySize:] {
		e := timeEntry{int64(be.Uint64(tb)), int32(be.Uint32(tb[8:]))}
		if len(x.times) > 0 && e.ts <= prev.ts || e.rel <= prev.rel {
			return nil, errIndex
		}
		prev = e
		x.times = append(x.times, e)
	}
	if logBytes > 0 != (len(x.times) > 0) {
		return nil, errIndex // every non-empty segment has a maximum timestamp
	}
	if len(ab) > 0 {
		err = x.decodeAborted(ab)
	}
	return x, err
}

// An indexer builds the indexes of a segment batch by batch.
type indexer struct {
	interval int64
	since    int64     // bytes since the last entry
	max      timeEntry // highest timestamp so far and its batch
	any      bool
	began    map[int64]int64 // by producer: where its open transaction began, if that was in this segment
}

// add indexes the batch at byte position pos and relative offset rel.
func (b *indexer) add(x *indexes, h *recordbatch.Header, rel int32, pos int64) {
	if b.since > b.interval {
		x.offsets = append(x.offsets, offsetEntry{rel, int32(pos)})
		b.flushTime(x)
		b.since = 0
	}
	b.since += int64(h.Length)
	if !b.any || h.MaxTimestamp > b.max.ts {
		b.max, b.any = timeEntry{h.MaxTimestamp, rel}, true
	}
	if h.Transactional() && !h.Control() {
		b.begin(h)
	}
}

func (b *indexer) begin(h *recordbatch.Header) {
	if _, open := b.began[h.ProducerID]; open {
		return
	}
	if b.began == nil {
		b.began = make(map[int64]int64)
	}
	b.began[h.ProducerID] = h.BaseOffset
}

// end records the transaction marker at offset. The method add must already have been called for the marker's batch.
func (b *indexer) end(x *indexes, e *storedMarker, offset int64) {
	first, open := b.began[e.ProducerID]
	delete(b.began, e.ProducerID)
	if e.first >= 0 {
		first, open = e.first, true
	}
	if open && !e.Commit {
		x.aborted = append(x.aborted, Aborted{e.ProducerID, first, offset})
	}
}

// flushTime adds an entry for the highest timestamp so far, unless the index has one. So the last entry of a finished
// segment holds the segment's highest timestamp.
func (b *indexer) flushTime(x *indexes) {
	if n := len(x.times); b.any && (n == 0 || x.times[n-1].ts < b.max.ts) {
		x.times = append(x.times, b.max)
	}
}
