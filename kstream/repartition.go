// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/plan"
)

// A RepartitionOption is an option of [KStream.Repartition].
type RepartitionOption interface{ applyRepartition(*repartitionOptions) }

type repartitionOptions struct {
	partitions int32
	given      bool
}

type repartitionPartitions int32

func (n repartitionPartitions) applyRepartition(o *repartitionOptions) {
	o.partitions, o.given = int32(n), true
}

// Partitions sets the number of partitions of a repartition topic, and so the number of tasks that read it. The number
// cannot change while the topic exists. Default: as many partitions as the topics that the stream is joined with, or
// else as the topics that its records come from.
func Partitions(n int32) RepartitionOption { return repartitionPartitions(n) }

// Repartition sends the stream through the topic <application id>-<name>-repartition, partitioned by the current key.
// The operators that follow run in other tasks. Records with a null key go to any partition.
func (s *KStream[K, V]) Repartition(name string, options ...RepartitionOption) *KStream[K, V] {
	return (*KStream[K, V])(flow.NewHandle(repartition(s.end(), name, options)))
}

func repartition(s *flow.Stream, name string, options []RepartitionOption) *flow.Stream {
	var o repartitionOptions
	for _, option := range options {
		option.applyRepartition(&o)
	}
	if o.given && o.partitions < 1 {
		plan.GraphOf(s.T).Fail(plan.Site(), "repartition %q: %d partitions, at least 1 is needed", name, o.partitions)
	}
	return new(s.RepartitionInto(name, o.partitions))
}
