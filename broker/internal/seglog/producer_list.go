// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"maps"
	"slices"
	"time"
)

// A ProducerState is what a log remembers of an idempotent producer, in short.
type ProducerState struct {
	ID               int64
	Epoch            int16
	LastSequence     int32 // of its last record, -1: none is remembered
	LastTimestamp    int64 // ms; of its last batch, -1: none is remembered
	CoordinatorEpoch int32 // of who has ended its last transaction, -1: none was
	TransactionStart int64 // offset at which its open transaction began, -1: none is
}

// Producers lists the producers that have written what the log remembers, by id.
func (l *Log) Producers() []ProducerState {
	l.mu.Lock()
	defer l.mu.Unlock()
	var all []ProducerState
	for _, id := range slices.Sorted(maps.Keys(l.producers.byID)) {
		p := l.producers.byID[id]
		s := ProducerState{ID: id, Epoch: p.epoch, LastSequence: -1, LastTimestamp: -1, CoordinatorEpoch: p.coordinator, TransactionStart: p.first}
		if n := len(p.batches); n > 0 {
			last := &p.batches[n-1]
			s.LastSequence, s.LastTimestamp = last.last, last.maxTimestamp
		} else if !p.transacts() {
			continue
		}
		all = append(all, s)
	}
	return all
}

// ExpireProducers forgets the producers that have been silent for ProducerExpiry, as an append does.
func (l *Log) ExpireProducers(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.producers.sweep(now.UnixMilli(), l.Tuning().ProducerExpiry.Milliseconds())
}
