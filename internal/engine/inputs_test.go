// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
)

// At the end of a batch of one input, the other input must not run ahead: a join would miss matches.
func TestATaskThatRepartitionsReadsItsInputsInTheOrderOfTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const total = 10_000
		c := cluster(1)
		c.Create("more", 1, nil)
		began := time.Now().Add(-time.Hour).UnixMilli()
		for i := range int64(total) {
			to := "in"
			if i%10 == 0 {
				to = "more"
			}
			c.Append(to, 0, plan.Raw{Key: []byte("k"), Value: []byte("v"), Timestamp: began + i})
		}
		var seen, high, jump int64
		a := app(t, c, defined(t, func(top *processor.Topology) {
			kstream.From(top, plain("in")).Merge(kstream.From(top, plain("more"))).
				Peek(func(r processor.Record[string, string]) {
					seen, high, jump = seen+1, max(high, r.Timestamp), max(jump, high-r.Timestamp)
				}).
				Repartition("by").To(plain("out"))
		}))
		time.Sleep(30 * time.Second)
		if err := closeApp(a); err != nil {
			t.Fatal(err)
		}
		if seen != total || jump > 0 {
			t.Errorf("%d records, whose times jump back by %d ms; want %d in order", seen, jump, total)
		}
	})
}
