// SPDX-License-Identifier: Apache-2.0

package kstream_test

import (
	"cmp"
	"slices"
)

// keepNullKeys adds the records with a null key that Kafka Streams drops before a Repartition. The count behind it drops them.
func (v *vector) keepNullKeys() {
	if v.TopologyID != "repartition_op" {
		return
	}
	for i, s := range v.Steps {
		if p := s.Pipe; p.Value == nil { // key and value are swapped
			out := vectorOutput{Topic: "out", TS: p.TS, AfterStep: i, Headers: p.Headers}
			if p.Key != nil {
				out.Value = *p.Key
			}
			v.Outputs = append(v.Outputs, out)
			v.Dropped++
		}
	}
	slices.SortStableFunc(v.Outputs, func(a, b vectorOutput) int { return cmp.Compare(a.AfterStep, b.AfterStep) })
}
