// SPDX-License-Identifier: Apache-2.0

package task

// Inherited holds the times with which a task starts when another engine, such as Kafka Streams, has processed its
// inputs so far.
type Inherited struct {
	Stream int64
	Steps  map[string]int64 // observed times of operators, by the node names used in plan.Env.Observed
	Stores map[string]int64 // observed times of stores, by store name
}

// Metadata returns the metadata to commit with the offset of one of the task's inputs.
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
