// SPDX-License-Identifier: Apache-2.0

package takeover

import "sync/atomic"

const (
	waiting  = "waiting"
	checking = "checking"
	adopting = "adopting"
	done     = "done"
)

// Progress is how far a take-over is.
type Progress struct {
	// Phase is "waiting", "checking", "adopting" or "done"; "" if the instance has found nothing of Kafka Streams.
	Phase string
	// Records were read to be checked or copied.
	Records int64
}

// A Meter shows a take-over to other goroutines.
type Meter struct {
	phase   atomic.Value
	records atomic.Int64
}

// Progress returns a snapshot.
func (m *Meter) Progress() Progress {
	phase, _ := m.phase.Load().(string)
	return Progress{phase, m.records.Load()}
}
