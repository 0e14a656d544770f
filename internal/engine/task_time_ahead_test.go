// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
)

// Two records are dated a day ahead. They move stream time, which the log tells, unless there is a
// bound: then they meet the policy alone.
func TestARecordFarAheadOfTheClockMeetsThePolicyWhereThereIsABound(t *testing.T) {
	for _, bound := range []time.Duration{0, time.Hour} {
		t.Run(bound.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, logs := cluster(1), &logBuffer{}
				now := time.Now().UnixMilli()
				const day = 24 * 60 * 60 * 1000
				for _, at := range []int64{now, now + day, now + day, now + 1000} {
					c.Append("in", 0, plan.Raw{Key: []byte("k"), Value: []byte("v"), Timestamp: at})
				}
				a := app(t, c, counting(t, "n"), logs.into, func(cfg *engine.Config) {
					cfg.MaxAhead = bound
					cfg.Policies[plan.Decoding].Action = plan.Skip
				})
				time.Sleep(3 * time.Second) // the log tells of one record a second
				written, latest, warnings, refusals := 4, now+day, 1, 0
				if bound > 0 {
					written, latest, warnings, refusals = 2, now+1000, 0, 2
				}
				if n := len(c.Records(kafkaio.Partition{Topic: "out"})); n != written {
					t.Errorf("%d records were processed, want %d", n, written)
				}
				if at := a.Progress().Tasks[0].StreamTime; at != latest {
					t.Errorf("stream time is %d ms after the first record, want %d", at-now, latest-now)
				}
				if n := logs.count("far ahead of the wall clock"); n != warnings {
					t.Errorf("the log warns %d times, want %d", n, warnings)
				}
				if n := logs.count("ahead of the clock\""); n != refusals {
					t.Errorf("the log tells of %d records, want %d", n, refusals)
				}
				if err := closeApp(a); err != nil {
					t.Error(err)
				}
			})
		})
	}
}
