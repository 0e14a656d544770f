// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"cmp"
	"slices"

	"github.com/millrace/millrace/internal/dsl/rowcodec"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
)

// lastRecords remembers the last record of each partial aggregate of a [combiner].
//
// Suppress emits a window with the headers of its last record, which may come from any task. So each partial aggregate
// takes over the headers of its own last record, and that record's position in event-time order. The aggregate with a
// window's last record is then also the last one to be merged into that window.
type lastRecords struct {
	task    plan.Combining // has the positions, numbered like records
	records []lastRecord   // by the index of the partial aggregate
	taken   int64          // records so far
}

// A lastRecord is the last record of a partial aggregate.
type lastRecord struct {
	partial int
	number  int64  // its value of lastRecords.taken
	headers []byte // encoded, because the sink only borrows them; empty if there are none
}

const (
	maxCombinedHeaders = 1 << 10 // in bytes, so that no partial aggregate is too large for its topic
	lastRecordBytes    = 128     // the memory of a lastRecord and of its position, without headers
)

// areLarge reports whether headers are too large for a partial aggregate.
func areLarge(headers []processor.Header) bool {
	size := 0
	for _, h := range headers {
		size += len(h.Key) + len(h.Value)
	}
	return size > maxCombinedHeaders
}

// set makes the current record the last one of a partial aggregate. It returns by how many bytes l has grown.
func (l *lastRecords) set(partial int, headers []processor.Header) (grown int64) {
	if partial == len(l.records) {
		l.records, grown = append(l.records, lastRecord{partial: partial}), lastRecordBytes
	}
	l.task.Mark(partial)
	l.taken++
	r := &l.records[partial]
	before := cap(r.headers)
	if r.number, r.headers = l.taken, r.headers[:0]; len(headers) > 0 {
		r.headers = rowcodec.AppendHeaders(r.headers, headers)
	}
	return grown + int64(cap(r.headers)-before)
}

// drain calls write for each partial aggregate, at the position of its last record, and forgets the records. It goes by
// their order, because the positions that a task writes must not decrease.
func (l *lastRecords) drain(write func(partial int, headers []processor.Header) error) error {
	defer func() { l.records = slices.Delete(l.records, 0, len(l.records)) }()
	slices.SortFunc(l.records, func(a, b lastRecord) int { return cmp.Compare(a.number, b.number) })
	var r lastRecord
	writeOne := func() error { return write(r.partial, r.decodeHeaders()) }
	for _, r = range l.records {
		if err := l.task.AtMark(r.partial, writeOne); err != nil {
			return err
		}
	}
	return nil
}

func (r *lastRecord) decodeHeaders() []processor.Header {
	if len(r.headers) == 0 {
		return nil
	}
	return (&rowcodec.Reader{Rest: r.headers}).Headers()
}
