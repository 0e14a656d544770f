// SPDX-License-Identifier: Apache-2.0

package vectors

import (
	"cmp"
	"slices"

	"github.com/millrace/millrace/internal/dsl/windowspec"
	"github.com/millrace/millrace/window"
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

// overlapping are the topologies in which a record has several windows.
var overlapping = map[string]func(params) window.TimeSpec{
	"hopping_count": sized, "hopping_count_grace": sized, "hopping_reduce": hopping(5),
	"final_hopping": hopping(4), "final_hopping_default_retention": hopping(4), "final_hopping_throttled": hopping(4),
	"sliding_count_g0": sliding10, "sliding_count_g5": sliding10,
	"final_sliding": final10, "final_sliding_throttled": final10, "suppress_close_sliding": final10,
	"suppress_close_hopping": func(params) window.TimeSpec { return window.Hopping(ms(10), ms(5)).Grace(0) },
	"sliding_reduce":         func(params) window.TimeSpec { return window.Sliding(ms(10)).Grace(ms(10)) },
	"sliding_aggregate":      func(params) window.TimeSpec { return window.Sliding(ms(7)).Grace(ms(30)) },
	"cogroup_sliding":        func(params) window.TimeSpec { return window.Sliding(ms(5)).Grace(ms(10)) },
}

// countLateOnce counts the records whose first window has closed. Kafka Streams counts each window that a record misses.
func (v *vector) countLateOnce() {
	if overlapping[v.TopologyID] == nil {
		return
	}
	spec, now := overlapping[v.TopologyID](v.numbers()), int64(0)
	v.Dropped = 0
	for _, s := range v.Steps {
		switch p := s.Pipe; {
		case p == nil:
		case p.Key == nil || p.Value == nil && windowspec.Time(spec).IsSliding():
			v.Dropped++
		default:
			first, _ := windowspec.Time(spec).Starts(p.TS)
			if windowspec.Time(spec).IsSliding() {
				first = max(0, p.TS-windowspec.Time(spec).SizeMs())
			}
			if now = max(now, p.TS); first+windowspec.Time(spec).LengthMs()+windowspec.Time(spec).GraceMs() <= now {
				v.Dropped++
			}
		}
	}
}
