// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"maps"
	"slices"
	"time"
)

// A ProducerState summarizes the log's state for an idempotent producer.
type ProducerState struct {
	ID               int64
	Epoch            int16
	LastSequence     int32 // the sequence of its last record; -1 if unknown
	LastTimestamp    int64 // the timestamp of its last batch, in ms; -1 if unknown
	CoordinatorEpoch int32 // the epoch of the coordinator that ended its last transaction; -1 if none did
	TransactionStart int64 // first offset of its open transaction; -1 if none is open
}

// Producers lists the known producers that have written to the log, sorted by id.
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
		} else if !p.hasTransacted() {
			continue
		}
		all = append(all, s)
	}
	return all
}

// ExpireProducers forgets the producers that have been idle for [Config.ProducerExpiry]. Appends do so too, so only an
// idle log needs this call.
func (l *Log) ExpireProducers(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.producers.sweep(now.UnixMilli(), l.Tuning().ProducerExpiry.Milliseconds())
}
