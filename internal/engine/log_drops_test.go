// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio/kafkaiotest"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

const hour = int64(time.Hour / time.Millisecond)

// perSecond counts the records of each second in topic in. Those that come too late go to topic out if aside is set.
func perSecond(t *testing.T, aside bool) *plan.Plan {
	t.Helper()
	top := processor.NewTopology("app")
	w := kstream.From(top, topic.Of[string, string]("in"), anyPartition).GroupByKey().Windowed(window.Tumbling(time.Second).Grace(0))
	if aside {
		w = w.Late(func(late *kstream.KStream[string, string]) { late.To(topic.Of[string, string]("out")) })
	}
	w.Count("n")
	return build(t, plan.GraphOf(top))
}

func appendAt(c *kafkaiotest.Cluster, partition int32, n int, at int64) {
	for range n {
		c.Append("in", partition, plan.Raw{Key: []byte("k"), Value: []byte("v"), Timestamp: at})
	}
}

func TestTheLogWarnsOfManyLateRecords(t *testing.T) {
	for name, tt := range map[string]struct {
		late, inTime int
		aside        bool
		want         int
	}{
		"many":                     {late: 200, inTime: 1000, want: 1},
		"a few":                    {late: 99, inTime: 1000},
		"a small share":            {late: 200, inTime: 300_000},
		"none, as Late takes them": {late: 200, inTime: 1000, aside: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, logs := cluster(2), &logBuffer{}
				for p := range int32(2) {
					appendAt(c, p, tt.inTime/2, hour)
					appendAt(c, p, (tt.late+1-int(p))/2, hour-3000) // two seconds and 1 ms behind the end of their window
				}
				a := app(t, c, perSecond(t, tt.aside), logs.into)
				time.Sleep(5 * time.Second)
				if n := logs.count("windows drop many late records"); n != tt.want {
					t.Errorf("%d warnings, want %d:\n%s", n, tt.want, logs.buf.String())
				}
				if n := logs.count("dropped=200 of=1200 most_are_late_by_less_than=2.048s"); n != tt.want {
					t.Errorf("the warning tells not how many are how late:\n%s", logs.buf.String())
				}
				dropped, taken := int64(0), int64(0)
				for _, task := range a.Progress().Tasks {
					for _, n := range task.Dropped {
						dropped += n
					}
					for _, n := range task.LateTaken {
						taken += n
					}
				}
				if tt.aside {
					dropped, taken = taken, dropped
				}
				if dropped != int64(tt.late) || taken != 0 {
					t.Errorf("%d late records are counted as they should, %d as others; want %d, 0", dropped, taken, tt.late)
				}
			})
		})
	}
}

func TestTheLogTellsOfDroppedRecordsOnceInAPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, logs := cluster(1), &logBuffer{}
		app(t, c, perSecond(t, false), logs.into)
		appendAt(c, 0, 1, hour)
		time.Sleep(time.Millisecond) // with the next record it would count as dated ahead
		for range 11 {               // one a minute
			appendAt(c, 0, 150, 0)
			c.Append("in", 0, plan.Raw{Value: []byte("v"), Timestamp: hour})
			time.Sleep(time.Minute)
		}
		for _, line := range []string{"dropped=150 of=152", "dropped=1500 of=1510", "reason=\"null key\" dropped=1 ", "reason=\"null key\" dropped=10 "} {
			if logs.count(line) != 1 {
				t.Errorf("the log has %d lines with %s, want 1", logs.count(line), line)
			}
		}
		if n := logs.count("dropped="); n != 4 {
			t.Errorf("%d lines of dropped records, want 4:\n%s", n, logs.buf.String())
		}
	})
}
