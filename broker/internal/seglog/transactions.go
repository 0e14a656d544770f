// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"cmp"
	"slices"
	"sort"
	"sync"

	"github.com/millrace/millrace/internal/debug/mutant"
	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

// transactions tracks the transactions that a read_committed consumer must not read past: open ones, and ended ones
// whose marker is not yet below the high watermark.
type transactions struct {
	mu    sync.Mutex
	spans []span // guarded by mu: sorted by first offset
}

// A span is a transaction of one producer.
type span struct {
	producer int64
	first    int64
	marker   int64 // the offset of its marker; -1 while the transaction is open
	before   int64 // the value of [Log.AppendedBytes] before its first batch
}

// begin adds a transaction, which must begin after all others.
func (t *transactions) begin(s span) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.spans = append(t.spans, s)
}

// end notes where the marker of a producer's open transaction is.
func (t *transactions) end(producer, marker int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range t.spans {
		if s := &t.spans[i]; s.producer == producer && s.marker < 0 {
			s.marker = marker
			return
		}
	}
}

// earliest returns the first offset of the oldest open transaction, capped at the argument end.
func (t *transactions) earliest(end int64) int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range t.spans {
		if t.spans[i].marker < 0 {
			return min(t.spans[i].first, end)
		}
	}
	return end
}

// Stable returns the last stable offset: all transactions below it have a marker below hw, the high watermark. It is hw
// if no transaction is pending. hw must never decrease between calls. The second result is the value that
// [Log.AppendedBytes] had at the last stable offset, or -1 if that offset is hw.
func (l *Log) Stable(hw int64) (offset, before int64) {
	t := &l.transactions
	t.mu.Lock()
	defer t.mu.Unlock()
	t.spans = slices.DeleteFunc(t.spans, func(s span) bool { return s.marker >= 0 && s.marker < hw })
	if len(t.spans) == 0 || t.spans[0].first >= hw || mutant.On(mutant.ReadOpenTransactions) {
		return hw, -1
	}
	return max(t.spans[0].first, l.start.Load()), t.spans[0].before
}

// An OpenTransaction is one that no marker has ended yet.
type OpenTransaction struct {
	ProducerID    int64
	ProducerEpoch int16
	First         int64 // offset of its first record
}

// OpenTransactions lists the open transactions by their first offsets.
func (l *Log) OpenTransactions() []OpenTransaction {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.producers.open()
}

// An Aborted is an aborted transaction. It covers the producer's records from First to Last, the offset of its marker.
type Aborted struct{ ProducerID, First, Last int64 }

// Aborted lists the aborted transactions that may have records in [from, to), sorted by first offset. Open transactions
// are not included, so the range must not extend beyond [Log.Stable].
func (l *Log) Aborted(from, to int64) ([]Aborted, error) {
	if from >= to || mutant.On(mutant.ForgetAborted) {
		return nil, nil
	}
	var found []Aborted
	err := l.eachFrom(from, func(s *segment) (done bool, err error) {
		if s.base >= to {
			open, err := s.openAt()
			if err != nil || open >= to {
				return true, err // all transactions that end from here on began after the range
			}
		}
		x, err := s.index()
		if err != nil {
			return true, err
		}
		i := sort.Search(len(x.aborted), func(i int) bool { return x.aborted[i].Last >= from })
		for _, a := range x.aborted[i:] {
			if a.First < to {
				found = append(found, a)
			}
		}
		return false, nil
	})
	slices.SortFunc(found, func(a, b Aborted) int {
		return cmp.Or(cmp.Compare(a.First, b.First), cmp.Compare(a.Last, b.Last))
	})
	return found, err
}

// openAt returns the first offset of the oldest transaction that was open at the start of the segment. If none was
// open, it returns the segment's base offset.
func (s *segment) openAt() (int64, error) {
	if open := s.open.Load(); open >= 0 {
		return open, nil
	}
	x, err := s.index()
	if err != nil {
		return 0, err
	}
	open := max(0, s.base-x.lead)
	s.open.Store(open)
	return open, nil
}

// An abortTracker reports, for batches visited in offset order, whether their transaction was aborted.
type abortTracker struct {
	aborted []Aborted       // sorted by first offset
	until   map[int64]int64 // by producer: the end of its latest aborted transaction so far
}

func (o *abortTracker) isAborted(h *recordbatch.Header) bool {
	if !h.Transactional() {
		return false
	}
	for len(o.aborted) > 0 && o.aborted[0].First <= h.LastOffset() {
		a := o.aborted[0]
		if o.aborted = o.aborted[1:]; o.until == nil {
			o.until = make(map[int64]int64)
		}
		o.until[a.ProducerID] = a.Last
	}
	last, ok := o.until[h.ProducerID]
	return ok && h.BaseOffset <= last
}
