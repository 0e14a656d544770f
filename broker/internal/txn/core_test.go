// SPDX-License-Identifier: Apache-2.0

package txn

import (
	"testing"
	"time"
)

// What ends a transaction in its partitions begins once it is in the log how it ends: a power cut in between would else
// leave a part of it committed.
func TestMarkersWaitForTheRecordOfTheEnd(t *testing.T) {
	for _, commit := range []bool{true, false} {
		c, now := newCore(Config{}.withDefaults()), time.UnixMilli(1_700_000_000_000)
		c.step(now, initEvent{token: 1, id: "x", timeout: time.Minute, expected: noProducer, newID: 5})
		x := c.byID["x"]
		c.step(now, addEvent{token: 2, id: "x", by: x.owner, partitions: []Partition{{"a", 0}, {"b", 1}}})
		fx := c.step(now, endEvent{token: 3, id: "x", by: x.owner, commit: commit})
		if commit {
			if len(fx.jobs) != 1 || len(fx.jobs[0].flush) != 2 || len(fx.records) > 0 {
				t.Fatalf("a commit began with %+v, want a flush alone", fx)
			}
			fx = c.step(now, flushedEvent{id: "x", of: fx.jobs[0].of, ends: []int64{3, 4}})
		}
		if len(fx.records) != 1 || fx.records[0].Durable != commit || len(fx.replies) > 0 {
			t.Fatalf("commit %v: %+v, want one record, and no answer yet", commit, fx)
		}
		if len(fx.jobs) != 1 || len(fx.jobs[0].places) != 2 || fx.jobs[0].after != c.seq {
			t.Errorf("commit %v: markers %+v, want two after record %d", commit, fx.jobs, c.seq)
		}
		if fx = c.step(now, markedEvent{id: "x", of: fx.jobs[0].of}); len(fx.replies) != 1 || !x.state.complete() {
			t.Errorf("commit %v: after the markers %+v, want the answer", commit, fx)
		}
	}
}
