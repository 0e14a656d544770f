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

// keptBatches is how many of a producer's last batches are remembered. A producer has at most this many in flight.
const keptBatches = 5

// producers holds the state of idempotent producers, by producer id. It is guarded by Log.mu.
type producers struct {
	byID  map[int64]*producer
	swept int64 // ms: when idle producers were last dropped

	recent   *producer // the last result of find
	recentID int64
}

// find returns the producer with the given id, or nil. It caches the result, because consecutive batches usually have
// the same producer.
func (ps *producers) find(id int64) *producer {
	if ps.recent == nil || ps.recentID != id {
		ps.recent, ps.recentID = ps.byID[id], id
	}
	return ps.recent
}

// A producer holds one producer's epoch and its last batches, oldest first. The list of batches is empty if the log has
// rejected all that the producer sent.
type producer struct {
	epoch    int16
	rejected int32 // if there are no batches: the lowest rejected sequence
	lastSeen int64 // wall-clock ms; 0: not seen since the log was opened
	batches  []batchEntry

	first       int64  // first offset of its open transaction; -1 if none is open
	coordinator int32  // epoch of the coordinator that ended its last transaction; -1 if none did
	ended       uint32 // the number of its transactions that have ended since the log was opened
}

func newProducer(epoch int16, nowMs int64) *producer {
	return &producer{epoch: epoch, lastSeen: nowMs, first: -1, coordinator: -1}
}

// A batchEntry holds the fields of a batch that duplicate detection needs.
type batchEntry struct {
	first, last  int32 // sequences; first > last if they wrap
	lastOffset   int64
	maxTimestamp int64 // ms
}

// sequenceAfter returns the sequence n after s. Sequences wrap from MaxInt32 to 0.
func sequenceAfter(s, n int32) int32 { return int32((int64(s) + int64(n)) & math.MaxInt32) }

// sequenceDistance returns b minus a, allowing for wraparound.
func sequenceDistance(a, b int32) int32 { return int32((int64(b) - int64(a)) & math.MaxInt32) }

func newProducers() producers {
	return producers{byID: map[int64]*producer{}}
}

// notAfter reports whether sequence a is b or comes before it.
func notAfter(a, b int32) bool { return sequenceDistance(a, b) < math.MaxInt32/2 }

// check validates a data batch before it is written. If the batch may be appended, both results are nil. If it is a
// duplicate, check returns the entry of the original. Otherwise it returns the error to reject the batch with. The
// first batch of a transaction needs a ticket: see [Batch].
func (ps *producers) check(b *Batch) (*batchEntry, error) {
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
	// A higher epoch also begins a new transaction. The marker that ends the open one may still be on its way.
	begins := !open || h.ProducerEpoch > p.epoch
	switch {
	case begins && h.Transactional() && b.Ticket != Trusted && b.Ticket != ps.ticket(h.ProducerID):
		// This takes precedence over a sequence error, because the verification may show that the producer is fenced.
		return nil, fmt.Errorf("%w: producer %d", ErrUnverified, h.ProducerID)
	case err != nil:
		return nil, err
	case open && (!h.Transactional() || h.ProducerEpoch != p.epoch):
		return nil, fmt.Errorf("%w: producer %d has a transaction of epoch %d open, from offset %d on", ErrTransactionState, h.ProducerID, p.epoch, p.first)
	}
	return nil, nil
}

// ticket returns a number that changes whenever a transaction of the producer ends.
func (ps *producers) ticket(id int64) uint32 {
	if p := ps.byID[id]; p != nil {
		return p.ended%(Trusted-1) + 1
	}
	return 1
}

// checkMarker returns an error if m must not be appended.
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

// end applies a marker that is in the log. nowMs is 0 during recovery.
func (ps *producers) end(m *Marker, nowMs int64) {
	p := ps.byID[m.ProducerID]
	if p == nil {
		p = newProducer(m.ProducerEpoch, nowMs)
		ps.byID[m.ProducerID] = p
	}
	if m.ProducerEpoch > p.epoch { // its next batch begins with sequence 0
		p.epoch, p.batches, p.rejected = m.ProducerEpoch, p.batches[:0], 0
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

// checkSequence checks the epoch and sequences of a batch. A batch that is older than the remembered ones is rejected
// as out of order. It is not treated as a duplicate, because a low sequence does not prove that the batch was written.
//
// An unknown producer, new or expired, may begin with any sequence (KIP-360). It must not skip a rejected batch,
// though, because that batch could then never be written in order.
func (ps *producers) checkSequence(h *recordbatch.Header) (*batchEntry, error) {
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
		if notAfter(first, p.rejected) {
			return nil, nil
		}
		return nil, fmt.Errorf("%w: producer %d epoch %d sends sequences %d to %d, but %d was rejected and has not been resent",
			ErrOutOfOrderSequence, h.ProducerID, h.ProducerEpoch, first, last, p.rejected)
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

// reject records a rejected batch if its producer has no batch in the log. The producer's later batches are then
// rejected until it resends this one. This state is not stored, because after a broker restart a producer resends all
// unacknowledged batches in order.
func (ps *producers) reject(h *recordbatch.Header, nowMs int64) {
	if h.ProducerID < 0 || h.ProducerEpoch < 0 || h.BaseSequence < 0 {
		return
	}
	p := ps.find(h.ProducerID)
	switch {
	case p == nil:
		p = newProducer(h.ProducerEpoch, nowMs)
		p.rejected = h.BaseSequence
		ps.byID[h.ProducerID] = p
	case len(p.batches) > 0 || h.ProducerEpoch < p.epoch:
	case h.ProducerEpoch > p.epoch || notAfter(h.BaseSequence, p.rejected):
		p.epoch, p.rejected, p.lastSeen = h.ProducerEpoch, h.BaseSequence, nowMs
	}
}

// update applies a data batch that is in the log, and reports whether it begins a transaction. nowMs is 0 during
// recovery.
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
		p.batches = make([]batchEntry, 0, keptBatches)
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
	p.batches = append(p.batches, batchEntry{
		first: h.BaseSequence, last: sequenceAfter(h.BaseSequence, h.LastOffsetDelta),
		lastOffset: h.LastOffset(), maxTimestamp: h.MaxTimestamp,
	})
	return begins
}

// sweep forgets producers that were idle for expiryMs. It runs at most once per tenth of expiryMs. For producers found
// by replaying the log, the idle time counts from the first sweep.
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
