// SPDX-License-Identifier: Apache-2.0

package task

import (
	"maps"

	"github.com/millrace/millrace/internal/plan"
)

// A Tally counts records by topic.
type Tally struct{ Read, Written map[string]int64 }

// Add adds another tally.
func (t *Tally) Add(other Tally) {
	t.Read, t.Written = sum(t.Read, other.Read), sum(t.Written, other.Written)
}

func sum(a, b map[string]int64) map[string]int64 {
	all := map[string]int64{}
	maps.Copy(all, a)
	for topic, n := range b {
		all[topic] += n
	}
	return all
}

// takeTally returns the records since its last call.
func (t *Task) takeTally() Tally {
	tally := Tally{Read: map[string]int64{}, Written: map[string]int64{}}
	for _, in := range t.inputs.all {
		tally.Read[in.shownTopic] += in.end.records
		in.end.records = 0
	}
	for topic, n := range t.outputs.written {
		tally.Written[topic], *n = *n, 0
	}
	return tally
}

// counted wraps an output so that it counts its records, if the task keeps a [Tally].
func (op *topicOutputs) counted(topic string, out plan.Output) plan.Output {
	if op.written == nil {
		return out
	}
	if op.written[topic] == nil {
		op.written[topic] = new(int64)
	}
	n := op.written[topic]
	return func(key, value []byte, timestamp int64, headers []plan.Header) error {
		err := out(key, value, timestamp, headers)
		if err == nil {
			*n++
		}
		return err
	}
}
