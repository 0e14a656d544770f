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
	latest    int64            // the highest stream time of the merged tasks
	observed  map[uint64]int64 // nil: nothing was committed
}

// RescaledTimesOf reads a task's offset metadata, given by topic, as the task would at its start.
func RescaledTimesOf(metadata map[string]string) RescaledTimes {
	var h RescaledTimes
	for topic, text := range metadata {
		if m, ok := decodeTimes(text); ok {
			delete(m.observed, HashName(announcedName)) // specific to one input
			h.join(RescaledTimes{map[string]int64{topic: m.partition}, m.stream, m.stream, m.observed}, func(a, b int64) int64 { return max(a, b) })
		}
	}
	return h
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
		*h = RescaledTimes{map[string]int64{}, other.stream, other.latest, map[uint64]int64{}}
	}
	h.stream, h.latest = choose(h.stream, other.stream), max(h.latest, other.latest)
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

// Beyond returns the latest time of h that has no counterpart in one of the merged tasks, because the task or one of
// its operators had seen no record. It is negative if there is none.
func (h RescaledTimes) Beyond(old RescaledTimes) int64 {
	latest := plan.NoTime
	if h.observed != nil && (old.observed == nil || old.stream < 0) {
		latest = h.latest
	}
	for name, at := range old.observed {
		if at == plan.NoTime {
			latest = max(latest, h.observed[name])
		}
	}
	return latest
}

// mergedName marks the commits of a task whose keys come from several tasks, as long as some keys are ahead of it. The
// layout has the times of these keys. A reset removes the mark, and so invalidates them.
const mergedName = "merged by a rescale"

func (n namedTimes) isMerged() bool { return n.of(mergedName) != plan.NoTime }

// IsMerged reports whether the times of keys in the layout apply to the task.
func (h RescaledTimes) IsMerged() bool { return namedTimes(h.observed).isMerged() }

// MarkMerged makes the times of keys in the layout apply to the task.
func (h *RescaledTimes) MarkMerged() {
	if h.observed != nil {
		delete(h.observed, HashName(numberName)) // makes room; no moved row refers to a commit
		h.observed[HashName(mergedName)] = 0
	}
}

func (e env) ObservedByKey(n *plan.Node) plan.KeyTimes {
	saved := &e.t.saved
	if !saved.committed.isMerged() || e.t.cfg.Merged == nil {
		return plan.KeyTimes{}
	}
	times := e.t.cfg.Merged(n.Name)
	if times.Latest <= saved.committed.of(n.Name) {
		return plan.KeyTimes{}
	}
	saved.observed(mergedName) // keeps the mark
	return times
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
