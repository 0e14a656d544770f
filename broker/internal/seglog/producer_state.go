// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/millrace/millrace/internal/debug/mutant"
	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

// keptBatches is how many batches a producer may have in flight, and so how many
// of its last ones can come a second time.
const keptBatches = 5

// producers is what the log knows of idempotent producers, by producer id. It
// belongs to the appender.
type producers struct {
	byID  map[int64]*producer
	swept int64 // ms: when the silent ones were last dropped

	recent   *producer // what find has returned last
	recentID int64
}

// find returns the producer of a batch, nil if it is not known. Most batches follow one of the same producer.
func (ps *producers) find(id int64) *producer {
	if ps.recent == nil || ps.recentID != id {
		ps.recent, ps.recentID = ps.byID[id], id
	}
	return ps.recent
}

// A producer is one producer's epoch and its last batches, oldest first. There are
// none while all that it has sent was refused.
type producer struct {
	epoch    int16
	refused  int32 // without batches: the lowest sequence that was refused
	lastSeen int64 // ms of wall time; 0: not since the log was opened
	batches  []sequenced

	first       int64  // offset at which its open transaction began, -1: none is open
	coordinator int32  // epoch of the coordinator that has ended its last transaction, -1: none was
	ended       uint32 // transactions that were ended since the log was opened
}

func newProducer(epoch int16, nowMs int64) *producer {
	return &producer{epoch: epoch, lastSeen: nowMs, first: -1, coordinator: -1}
}

// sequenced is what is remembered of one batch.
type sequenced struct {
	first, last  int32 // sequences; first > last where they wrap
	lastOffset   int64
	maxTimestamp int64 // ms
}

// sequenceAfter is the sequence n steps after s: they run from 0 to MaxInt32 and
// then on from 0.
func sequenceAfter(s, n int32) int32 { return int32((int64(s) + int64(n)) & math.MaxInt32) }

// sequenceDistance is how many steps lead from a to b.
func sequenceDistance(a, b int32) int32 { return int32((int64(b) - int64(a)) & math.MaxInt32) }

func newProducers() producers {
	return producers{byID: map[int64]*producer{}}
}

// notAfter reports whether sequence a is b or comes before it.
func notAfter(a, b int32) bool { return sequenceDistance(a, b) < math.MaxInt32/2 }

// check decides on a batch of records before it is written: it may be appended (nil, nil),
// it is one of the last batches again (its entry), or it must be refused. The first of a
// transaction needs a ticket: see [Batch].
func (ps *producers) check(b *Batch) (*sequenced, error) {
	h := &b.Header
	if h.ProducerID < 0 || h.Control() {
		return nil, nil
	}
	original, err := ps.checkSequence(h)
	if original != nil || errors.Is(err, ErrInvalidProducerEpoch) {
		return original, err
	}
	p := ps.find(h.ProducerID)
	open := p != nil && p.first >= 0
	begins := !open || h.ProducerEpoch > p.epoch // the marker of the open one may be on its way
	switch {
	case begins && h.Transactional() && b.Ticket != Trusted && b.Ticket != ps.ticket(h.ProducerID):
		return nil, fmt.Errorf("%w: producer %d", ErrUnverified, h.ProducerID) // it may be fenced, which says more
	case err != nil:
		return nil, err
	case open && (!h.Transactional() || h.ProducerEpoch != p.epoch):
		return nil, fmt.Errorf("%w: producer %d has a transaction of epoch %d open, from offset %d on", ErrTransactionState, h.ProducerID, p.epoch, p.first)
	}
	return nil, nil
}

// ticket changes with each transaction of a producer that is ended.
func (ps *producers) ticket(id int64) uint32 {
	if p := ps.byID[id]; p != nil {
		return p.ended%(Trusted-1) + 1
	}
	return 1
}

// checkMarker tells whether a marker may be appended.
func (ps *producers) checkMarker(m *Marker) error {
	p := ps.byID[m.ProducerID]
	switch {
	case p == nil:
	case m.ProducerEpoch < p.epoch:
		return fmt.Errorf("%w: producer %d has epoch %d, its marker %d", ErrInvalidProducerEpoch, m.ProducerID, p.epoch, m.ProducerEpoch)
	case m.CoordinatorEpoch < p.coordinator:
		return fmt.Errorf("%w: producer %d had a marker of epoch %d, this one is of %d", ErrCoordinatorFenced, m.ProducerID, p.coordinator, m.CoordinatorEpoch)
	}
	return nil
}

// openSince is the offset at which the open transaction of a producer began, -1 if there is none.
func (ps *producers) openSince(id int64) int64 {
	if p := ps.byID[id]; p != nil {
		return p.first
	}
	return -1
}

// end takes note of a marker that is in the log; nowMs is 0 in a replay.
func (ps *producers) end(m *Marker, nowMs int64) {
	p := ps.byID[m.ProducerID]
	if p == nil {
		p = newProducer(m.ProducerEpoch, nowMs)
		ps.byID[m.ProducerID] = p
	}
	if m.ProducerEpoch > p.epoch { // what it sends next begins with sequence 0
		p.epoch, p.batches, p.refused = m.ProducerEpoch, p.batches[:0], 0
	}
	p.first, p.lastSeen = -1, nowMs
	p.coordinator = max(p.coordinator, m.CoordinatorEpoch, 0)
	p.ended++
}

// open lists the open transactions by their first offsets.
func (ps *producers) open() []OpenTransaction {
	var open []OpenTransaction
	for id, p := range ps.byID {
		if p.first >= 0 {
			open = append(open, OpenTransaction{ProducerID: id, ProducerEpoch: p.epoch, First: p.first})
		}
	}
	slices.SortFunc(open, func(a, b OpenTransaction) int { return cmp.Compare(a.First, b.First) })
	return open
}

// checkSequence decides by the sequences of a batch. An older
// batch is refused as out of order too: that its sequences are below the newest
// does not say that it was written.
//
// A producer that is not known, be it new or forgotten, may begin with any sequence
// (KIP-360), but not after a batch that was refused: that one would lose its place.
func (ps *producers) checkSequence(h *recordbatch.Header) (*sequenced, error) {
	p := ps.find(h.ProducerID)
	if h.ProducerID < 0 || p == nil {
		return nil, nil
	}
	switch {
	case h.ProducerEpoch < p.epoch:
		return nil, fmt.Errorf("%w: producer %d has epoch %d, the batch %d",
			ErrInvalidProducerEpoch, h.ProducerID, p.epoch, h.ProducerEpoch)
	case h.ProducerEpoch > p.epoch:
		if h.BaseSequence != 0 && h.BaseSequence != noSequence {
			return nil, fmt.Errorf("%w: producer %d begins epoch %d with sequence %d",
				ErrOutOfOrderSequence, h.ProducerID, h.ProducerEpoch, h.BaseSequence)
		}
		return nil, nil
	}
	if h.BaseSequence == noSequence {
		return nil, nil
	}
	first, last := h.BaseSequence, sequenceAfter(h.BaseSequence, h.LastOffsetDelta)
	if len(p.batches) == 0 {
		if notAfter(first, p.refused) {
			return nil, nil
		}
		return nil, fmt.Errorf("%w: producer %d epoch %d sends sequences %d to %d, but %d was rejected and has not been resent",
			ErrOutOfOrderSequence, h.ProducerID, h.ProducerEpoch, first, last, p.refused)
	}
	for i := range p.batches {
		if p.batches[i].first == first && p.batches[i].last == last {
			return &p.batches[i], nil
		}
	}
	newest := p.batches[len(p.batches)-1].last
	if first == sequenceAfter(newest, 1) {
		return nil, nil
	}
	return nil, fmt.Errorf("%w: producer %d epoch %d sends sequences %d to %d after %d",
		ErrOutOfOrderSequence, h.ProducerID, h.ProducerEpoch, first, last, newest)
}

// refuse takes note of a batch that does not get into the log, if its producer has
// none there: those that it has sent after it must wait until it comes again. The
// note is not in snapshots: after a restart a producer sends all again, in order.
func (ps *producers) refuse(h *recordbatch.Header, nowMs int64) {
	if h.ProducerID < 0 || h.ProducerEpoch < 0 || h.BaseSequence < 0 {
		return
	}
	p := ps.find(h.ProducerID)
	switch {
	case p == nil:
		p = newProducer(h.ProducerEpoch, nowMs)
		p.refused = h.BaseSequence
		ps.byID[h.ProducerID] = p
	case len(p.batches) > 0 || h.ProducerEpoch < p.epoch:
	case h.ProducerEpoch > p.epoch || notAfter(h.BaseSequence, p.refused):
		p.epoch, p.refused, p.lastSeen = h.ProducerEpoch, h.BaseSequence, nowMs
	}
}

// update takes note of a batch of records that is in the log; nowMs is 0 in a replay. It tells whether a
// transaction begins with it.
func (ps *producers) update(h *recordbatch.Header, nowMs int64) (begins bool) {
	if h.ProducerID < 0 || h.Control() {
		return false
	}
	p := ps.find(h.ProducerID)
	if p == nil {
		p = newProducer(h.ProducerEpoch, nowMs)
		ps.byID[h.ProducerID] = p
	}
	if p.batches == nil {
		p.batches = make([]sequenced, 0, keptBatches)
	}
	if p.epoch != h.ProducerEpoch {
		p.epoch, p.batches = h.ProducerEpoch, p.batches[:0]
	}
	if begins = h.Transactional() && p.first < 0; begins {
		p.first = h.BaseOffset
	}
	if p.lastSeen = nowMs; h.BaseSequence == noSequence {
		return begins
	}
	if len(p.batches) == keptBatches || len(p.batches) == keptBatches-1 && mutant.On(mutant.ForgetFifthBatch) {
		p.batches = append(p.batches[:0], p.batches[1:]...)
	}
	p.batches = append(p.batches, sequenced{
		first: h.BaseSequence, last: sequenceAfter(h.BaseSequence, h.LastOffsetDelta),
		lastOffset: h.LastOffset(), maxTimestamp: h.MaxTimestamp,
	})
	return begins
}

// sweep forgets producers that were silent for the expiry, at most every tenth of
// it. The time of those found by a replay is not known: it counts from here.
func (ps *producers) sweep(nowMs, expiryMs int64) {
	if nowMs-ps.swept < expiryMs/10 && nowMs >= ps.swept {
		return
	}
	ps.swept, ps.recent = nowMs, nil
	for id, p := range ps.byID {
		if p.lastSeen == 0 {
			p.lastSeen = nowMs
		}
		if nowMs-p.lastSeen >= expiryMs && p.first < 0 {
			delete(ps.byID, id)
		}
	}
}
