// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
)

// Work takes no simulated time, so any that passes between two records is a wait. The fetch loop must not wait for
// full queues that wait for its next poll.
func TestABacklogOfSeveralInputsIsWorkedOffWithoutAWait(t *testing.T) {
	type texts = *kstream.KStream[string, string]
	for name, tt := range map[string]struct {
		topics, partitions int
		then               func(texts) texts
	}{
		"the inputs of a task": {5, 1, func(in texts) texts { return in }},
		"a repartition topic":  {1, 5, func(in texts) texts { return in.Repartition("by") }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const total = 30_000
				c := cluster(int32(tt.partitions))
				for i := range tt.topics {
					c.Create(fmt.Sprint("in", i), int32(tt.partitions), nil)
				}
				began := time.Now().Add(-time.Hour).UnixMilli()
				for i := range total {
					to := max(i%10-5, 0) // the first has most
					c.Append(fmt.Sprint("in", to%tt.topics), int32(to%tt.partitions), plan.Raw{Key: []byte("k"), Value: []byte("v"), Timestamp: began + 10*int64(i)})
				}
				var mu sync.Mutex
				seen := map[time.Time]int{}
				a := app(t, c, defined(t, func(top *processor.Topology) {
					in := kstream.From(top, plain("in0"))
					for i := 1; i < tt.topics; i++ {
						in = in.Merge(kstream.From(top, plain(fmt.Sprint("in", i))))
					}
					tt.then(in.Peek(func(processor.Record[string, string]) { mu.Lock(); seen[time.Now()]++; mu.Unlock() })).To(plain("out"))
				}), func(cfg *engine.Config) { cfg.QueueBytes = 2000 })
				time.Sleep(time.Minute)
				if err := closeApp(a); err != nil {
					t.Fatal(err)
				}
				for _, n := range seen {
					if n != total {
						t.Fatalf("the records came in %d bursts, one with %d of %d", len(seen), n, total)
					}
				}
				if len(seen) == 0 {
					t.Error("no record came")
				}
			})
		})
	}
}
