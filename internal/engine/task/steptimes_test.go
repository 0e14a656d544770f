// SPDX-License-Identifier: Apache-2.0

package task_test

import (
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/engine/task/tasktest"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// A few records are timed, and the estimate is right for inputs of different loads: where records of
// both take turns, and where one brings them in small batches.
func TestTimedRecordsStandForAll(t *testing.T) {
	const each = 200_000
	for _, c := range []struct {
		name      string
		many, few int // records of a batch of either input, at the same times
	}{
		{"inputs that take turns", 100, 100},
		{"ten records of one for each of the other", 1000, 100},
		{"small batches", 10, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			top := processor.NewTopology("app")
			few := kstream.From(top, topic.Of[string, string]("few")).Filter(func(_, _ string) bool { return true })
			kstream.From(top, topic.Of[string, string]("many")).Merge(few).To(topic.Of[string, string]("out"))
			pl, looks := build(t, plan.GraphOf(top)), 0
			times := task.NewStepTimes(pl, func() time.Duration { looks++; return 0 })
			tk, err := task.New(task.Config{Sub: pl.Subs[0], Out: tasktest.Nowhere{}, Times: times})
			if err != nil {
				t.Fatal(err)
			}
			at := map[string]int64{}
			offer := func(name string, n int) {
				batch := make([]plan.Raw, n)
				for i := range batch {
					at[name] += 1000 / int64(n)
					batch[i].Key, batch[i].Value, batch[i].Timestamp = []byte{}, []byte{}, at[name]
				}
				if err := tk.Offer(name, batch); err != nil {
					t.Fatal(err)
				}
			}
			for tk.Records() < each {
				for name, n := range map[string]int{"many": c.many, "few": c.few} {
					if tk.Inputs().Of(name).Pending() == 0 {
						offer(name, n)
					}
				}
				if _, err := tk.Run(1, 512); err != nil {
					t.Fatal(err)
				}
			}
			want := map[string]int64{"sink": each, "filter": int64(each * c.few / (c.many + c.few))}
			for _, s := range times.Steps() {
				op, _, _ := strings.Cut(s.Step, " ")
				if n, ok := want[op]; ok && (s.Records < n*7/10 || s.Records > n*13/10) {
					t.Errorf("%s: counted %d records of some %d", op, s.Records, n)
				}
			}
			if looks > each/50 {
				t.Errorf("the clock was read %d times for %d records", looks, each)
			}
		})
	}
}
