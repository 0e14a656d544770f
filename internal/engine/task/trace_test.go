// SPDX-License-Identifier: Apache-2.0

package task_test

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/engine/task/tasktest"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// Records whose time is in their value are decoded before their turn, to find the input that comes
// next. A Trace is told of them when their turn comes, and steps see its headers all the same.
func TestATraceBeginsWhenItIsARecordsTurn(t *testing.T) {
	for _, skip := range []bool{true, false} {
		top := processor.NewTopology("app")
		byValue := kstream.TimeBy(func(r processor.Record[string, int64], _ int64) int64 { return r.Value })
		var told []string
		kstream.From(top, topic.Of[string, int64]("a"), byValue).Merge(kstream.From(top, topic.Of[string, int64]("b"), byValue)).
			Foreach(func(r processor.Record[string, int64]) { told = append(told, "step: "+string(r.Headers[0].Value)) })
		cfg := task.Config{Sub: build(t, plan.GraphOf(top)).Subs[0], Out: tasktest.Nowhere{}}
		cfg.Trace = func(r task.Taken) ([]plan.Header, func(error)) {
			name := r.Topic + string(rune('0'+r.Offset))
			told = append(told, name)
			return []plan.Header{{Key: "span", Value: []byte(name)}}, func(err error) {
				if err != nil {
					name += " failed"
				}
				told = append(told, name)
			}
		}
		if skip {
			cfg.Policies[plan.Decoding].Action = plan.Skip
		}
		tk, err := task.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		batch := func(values ...string) []plan.Raw {
			var records []plan.Raw
			for i, v := range values {
				records = append(records, plan.Raw{Key: []byte("k"), Value: []byte(v), Offset: int64(i)})
			}
			return records
		}
		const one, two, three = "\x00\x00\x00\x00\x00\x00\x00\x01", "\x00\x00\x00\x00\x00\x00\x00\x02", "\x00\x00\x00\x00\x00\x00\x00\x03"
		if err := errors.Join(tk.Offer("a", batch(three)), tk.Offer("b", batch(one, "bad", two))); err != nil {
			t.Fatal(err)
		}
		for range 3 {
			if _, err = tk.Run(1, 10); err != nil {
				break
			}
		}
		want := []string{"b0", "step: b0", "b0", "b1", "b1 failed"}
		if skip {
			want = append(want, "b2", "step: b2", "b2", "a0", "step: a0", "a0")
		}
		if diff := cmp.Diff(want, told); diff != "" || skip != (err == nil) {
			t.Errorf("skip is %t: ends with %v; told (-want +got):\n%s", skip, err, diff)
		}
	}
}
