// SPDX-License-Identifier: Apache-2.0

package takeover

import "sync/atomic"

const (
	waiting  = "waiting"
	checking = "checking"
	adopting = "adopting"
	done     = "done"
)

// Progress reports how far a takeover from Kafka Streams has got.
type Progress struct {
	// Phase is "waiting", "checking", "adopting" or "done". It is "" if the instance has found no trace of Kafka
	// Streams.
	Phase string
	// Records is the number of records read so far, for checking or copying.
	Records int64
}

// A Meter publishes the progress of a takeover to other goroutines.
type Meter struct {
	phase   atomic.Value
	records atomic.Int64
}

// Progress returns a snapshot.
func (m *Meter) Progress() Progress {
	phase, _ := m.phase.Load().(string)
	return Progress{phase, m.records.Load()}
}
