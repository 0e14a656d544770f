// SPDX-License-Identifier: Apache-2.0

package task_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
)

//go:noinline
func panicEarly(at int64) { panic(at) }

//go:noinline
func panicLate(at int64) { panic(at) }

func TestASeriesOfPanicsSharesAStackAndOthersHaveTheirOwn(t *testing.T) {
	p := joined(t, func(plan.Env, entry) entry {
		return func(r rec) error {
			if r.Time < 3 {
				panicEarly(r.Time)
			}
			panicLate(r.Time)
			return nil
		}
	})
	var got []task.PanicError
	var stacks []string
	tk := taskWith(t, p, &outputs{}, func(c *task.Config) {
		c.Policies[plan.Decoding].Action = plan.Skip // the step runs within its source
		c.Report = func(e *task.RecordError) {
			p, _ := errors.AsType[*task.PanicError](e)
			got, stacks = append(got, *p), append(stacks, string(p.Stack))
			clear(p.Stack) // it is the receiver's own
		}
	})
	if err := tk.Process("a", at("a", 0, 1, 2, 3)); err != nil || len(got) != 3 {
		t.Fatalf("%d panics, %v", len(got), err)
	}
	for i, name := range []string{"panicEarly", "panicEarly", "panicLate"} {
		if got[i].Value != int64(i+1) || !strings.Contains(stacks[i], name) || !strings.Contains(stacks[i], got[i].Site) {
			t.Errorf("panic %d: %s, want it in %s:\n%s", i, got[i].Error(), name, stacks[i])
		}
	}
	if got[1].Site == got[2].Site || stacks[0] != stacks[1] {
		t.Errorf("sites %s and %s; the first two stacks:\n%s\n%s", got[1].Site, got[2].Site, stacks[0], stacks[1])
	}
}
