// SPDX-License-Identifier: Apache-2.0

package task

import (
	"github.com/millrace/millrace/internal/plan"
)

// RescaledTimes holds the times that a task has committed. When the number of partitions changes, they are handed to
// the tasks that take over its keys.
type RescaledTimes struct {
	partition map[string]int64 // by topic
	stream    int64
	observed  map[uint64]int64 // nil: nothing was committed
}

// RescaledTimesOf reads a task's offset metadata, given by topic, as the task would at its start.
func RescaledTimesOf(metadata map[string]string) RescaledTimes {
	var h RescaledTimes
	for topic, text := range metadata {
		if m, ok := decodeTimes(text); ok {
			delete(m.observed, HashName(announcedName)) // specific to one input
			h.join(RescaledTimes{map[string]int64{topic: m.partition}, m.stream, m.observed}, func(a, b int64) int64 { return max(a, b) })
		}
	}
	return h
}

// TimestampsDiffer reports whether offset metadata shows that the Kafka timestamps of an input are far from its event
// times, as when history was loaded without its timestamps.
func TimestampsDiffer(metadata string) bool {
	m, _ := decodeTimes(metadata)
	stamp := namedTimes(m.observed).of(stampName)
	return stamp >= 0 && m.partition >= 0 && max(stamp-m.partition, m.partition-stamp) > plan.MostAheadMs
}

// Merge adds the times of another task. The earlier of two times wins, so that the merge makes no record late.
func (h *RescaledTimes) Merge(other RescaledTimes) { h.join(other, Earlier) }

// Earlier returns the lower of two times. If one is [plan.NoTime], it returns the other.
func Earlier(a, b int64) int64 {
	if low := min(a, b); low != plan.NoTime {
		return low
	}
	return max(a, b)
}

func (h *RescaledTimes) join(other RescaledTimes, choose func(a, b int64) int64) {
	if other.observed == nil {
		return
	}
	if h.observed == nil {
		*h = RescaledTimes{map[string]int64{}, other.stream, map[uint64]int64{}}
	}
	h.stream = choose(h.stream, other.stream)
	joinTimes(h.partition, other.partition, choose)
	joinTimes(h.observed, other.observed, choose)
}

func joinTimes[K comparable](to, from map[K]int64, choose func(a, b int64) int64) {
	for name, at := range from {
		if was, ok := to[name]; ok {
			at = choose(was, at)
		}
		to[name] = at
	}
}

// Observed returns the time of an operator, or [plan.NoTime] if it has none.
func (h RescaledTimes) Observed(step string) int64 {
	if at, ok := h.observed[HashName(step)]; ok {
		return at
	}
	return plan.NoTime
}

// Number returns the number of the last commit, or a negative value if it is unknown.
func (h RescaledTimes) Number() int64 { return h.Observed(numberName) }

// Metadata returns the metadata to commit with the offset of a topic.
func (h RescaledTimes) Metadata(topic string) string {
	if h.observed == nil {
		return ""
	}
	at, ok := h.partition[topic]
	if !ok {
		at = plan.NoTime
	}
	return committedTimes{partition: at, stream: h.stream, observed: h.observed}.encode()
}
