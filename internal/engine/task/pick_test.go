// SPDX-License-Identifier: Apache-2.0

package task_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/plan"
)

func TestATaskTakesTheEarliestRecordOfManyInputs(t *testing.T) {
	for seed := range uint64(30) {
		rnd, g := rand.New(rand.NewPCG(seed, 1)), plan.NewGraph("app")
		inputs := make([][]plan.Raw, 2+seed)
		var sources []*plan.Node
		for i := range inputs {
			sources = append(sources, g.Add(source(fmt.Sprintf("in%02d", i))))
			for n := range int64(rnd.IntN(30)) { // nearly in order, and with equal times
				inputs[i] = append(inputs[i], plan.Raw{Key: fmt.Append(nil, i), Value: fmt.Append(nil, n), Offset: n, Timestamp: 3*n + rnd.Int64N(8)})
			}
		}
		g.Add(sink("out", false), g.Add(operator("merge", passOn), sources...))
		out := &outputs{}
		tk := newTask(t, build(t, g), out)
		for i, batch := range inputs {
			if err := tk.Offer(fmt.Sprintf("in%02d", i), batch); err != nil {
				t.Fatal(err)
			}
		}
		for n := 1; n > 0; {
			var err error
			if n, err = tk.Run(0, 1000); err != nil {
				t.Fatal(err)
			}
		}
		if diff := cmp.Diff(earliestFirst(inputs), out.Got); diff != "" {
			t.Fatalf("seed %d (-want +got):\n%s", seed, diff)
		}
	}
}

// earliestFirst merges inputs. Of equal times, the one with the first name comes first.
func earliestFirst(inputs [][]plan.Raw) (merged []string) {
	inputs = slices.DeleteFunc(slices.Clone(inputs), func(in []plan.Raw) bool { return len(in) == 0 })
	for len(inputs) > 0 {
		at := 0
		for i, in := range inputs {
			if in[0].Timestamp < inputs[at][0].Timestamp {
				at = i
			}
		}
		merged = append(merged, fmt.Sprintf("out %s=%s", inputs[at][0].Key, inputs[at][0].Value))
		if inputs[at] = inputs[at][1:]; len(inputs[at]) == 0 {
			inputs = slices.Delete(inputs, at, at+1)
		}
	}
	return merged
}
