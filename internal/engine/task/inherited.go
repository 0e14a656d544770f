// SPDX-License-Identifier: Apache-2.0

package task

// Inherited is what a task knows of time when another engine has processed its inputs so far.
type Inherited struct {
	Stream int64
	Steps  map[string]int64 // by the names that steps give to plan.Env.Observed
	Stores map[string]int64 // observed times, by the names of the stores
}

// Metadata returns what is committed with the offset of one of the task's inputs.
func (h Inherited) Metadata(partitionTime int64) string {
	m := committedTimes{partition: partitionTime, stream: h.Stream, observed: map[uint64]int64{}}
	for name, at := range h.Steps {
		m.observed[HashName(name)] = at
	}
	for name, at := range h.Stores {
		m.observed[HashName(storeTime(name))] = at
	}
	return m.encode()
}
