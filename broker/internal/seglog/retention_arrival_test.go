// SPDX-License-Identifier: Apache-2.0

package seglog_test

import (
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/broker/internal/seglog"
)

// Records with old timestamps arrive on day 0, and something happens to their segment on day 4.
func TestRetentionCountsFromTheArrivalOfOldRecords(t *testing.T) {
	const day = 24 * time.Hour
	roll := func(t *testing.T, l *seglog.Log) {
		must(t, l.RollOlder(0, time.Now()))
		settled(t, l)
	}
	for name, tt := range map[string]struct {
		valueBytes int
		event      func(t *testing.T, l *seglog.Log, cfg seglog.Config) *seglog.Log
	}{
		"a restart": {10, func(t *testing.T, l *seglog.Log, cfg seglog.Config) *seglog.Log {
			must(t, l.Close())
			return open(t, cfg)
		}},
		"a compaction and a restart": {10, func(t *testing.T, l *seglog.Log, cfg seglog.Config) *seglog.Log {
			roll(t, l)
			if done := compact(t, l, new(seglog.Cleaner), everything, time.Now()); done.Dropped != 1 {
				t.Fatalf("%d records are dropped, want 1", done.Dropped)
			}
			must(t, l.Close())
			return open(t, cfg)
		}},
		"a long segment is sealed": {5 << 20, func(t *testing.T, l *seglog.Log, _ seglog.Config) *seglog.Log {
			roll(t, l)
			return l
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cfg := seglog.Config{FS: newDisk(t)}
				l := open(t, cfg)
				for range 2 {
					_, err := l.Append(kvBatch(1, nil, "k="+strings.Repeat("x", tt.valueBytes)), 0, time.Now())
					must(t, err)
				}
				arrival := time.Now()
				time.Sleep(4 * day)
				l = tt.event(t, l, cfg)
				for _, step := range []struct {
					age   time.Duration
					start int64
				}{{7*day - time.Second, 0}, {7*day + time.Second, 2}} {
					_, err := l.Retain(seglog.Retention{Age: 7 * day, Bytes: -1}, math.MaxInt64, arrival.Add(step.age))
					if err != nil || l.LogStartOffset() != step.start {
						t.Errorf("after %v the log begins at %d (%v), want %d", step.age, l.LogStartOffset(), err, step.start)
					}
				}
			})
		})
	}
}
