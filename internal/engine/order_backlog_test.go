// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/cep"
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/window"
)

// slowlyOpened takes longer for each task than others wait for one that runs.
type slowlyOpened struct{ statestore.Backend }

func (b slowlyOpened) Open(path string) (statestore.DB, error) {
	time.Sleep(8 * time.Second) // of the bubble
	return b.Backend.Open(path)
}

func TestAnOldBacklogStaysWithinTheGracePeriod(t *testing.T) {
	for name, offset := range map[string]func(i int64) int64{
		"steady": func(i int64) int64 { return i * 500 },
		"bursts": func(i int64) int64 { return i + i/400*time.Hour.Milliseconds() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const records = 2000
				c, began := cluster(4), time.Now().Add(-72*time.Hour).UnixMilli()
				for i := range int64(records) {
					c.Append("in", int32(i%4), plan.Raw{Key: []byte("k"), Value: []byte("v"), Timestamp: began + offset(i)})
				}
				a := app(t, c, defined(t, func(top *processor.Topology) {
					in := kstream.From(top, plain("in"), anyPartition)
					in.GroupByKey().Count("restored")
					in.GroupBy("by", func(_, v string) string { return v }).
						Windowed(window.Tumbling(time.Minute).Grace(10 * time.Second)).Count("minutes")
				}), func(cfg *engine.Config) {
					cfg.Workers, cfg.Restorers, cfg.Stores = 2, 1, slowlyOpened{statestore.Memory()}
				})
				time.Sleep(3 * time.Minute) // of the bubble
				p := a.Progress()
				for _, at := range p.Tasks {
					if len(at.Dropped) > 0 || p.Records != 2*records {
						t.Errorf("task %s has dropped %v; all have processed %d records", at.ID, at.Dropped, p.Records)
					}
				}
				if err := closeApp(a); err != nil {
					t.Fatal(err)
				}
			})
		})
	}
}

func TestAnOldBacklogStaysWithinTheDurationOfDropDuplicates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ids = 2000
		c, began := cluster(4), time.Now().Add(-72*time.Hour).UnixMilli()
		for i := range int64(2 * ids) { // the two copies of an id are in different partitions
			c.Append("in", int32(i%4), plan.Raw{Key: []byte("k"), Value: fmt.Append(nil, i/2), Timestamp: began + i*500})
		}
		id := func(_, v string) string { return v }
		a := app(t, c, defined(t, func(top *processor.Topology) {
			kstream.From(top, plain("in")).SelectKey(id).DropDuplicates("seen", time.Minute, id)
		}), func(cfg *engine.Config) { cfg.Workers = 2 })
		time.Sleep(3 * time.Minute) // of the bubble
		dropped := int64(0)
		for _, at := range a.Progress().Tasks {
			for _, n := range at.Dropped {
				dropped += n
			}
		}
		if err := closeApp(a); err != nil || dropped != ids {
			t.Errorf("%d duplicates are dropped, want %d; error: %v", dropped, ids, err)
		}
	})
}

// A pattern skips an event of the present millisecond whose position it has passed, and behind a hop offsets go back.
func TestAPatternMeetsEveryEventOfAnOldBacklogThroughARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const events = 2000
		c, always := cluster(4), func(string) bool { return true }
		for i := range int64(events) {
			c.Append("in", int32(i%4), plan.Raw{Key: fmt.Append(nil, i%4), Value: []byte("v"), Timestamp: i / 4 * 1000})
		}
		pairs := func() *plan.Plan {
			return defined(t, func(top *processor.Topology) {
				all := slowIn(kstream.From(top, plain("in")), "1", 10*time.Millisecond).GroupBy("by", func(_, _ string) string { return "all" })
				cep.Detect(all, "pairs", cep.Begin("a", always).Next("b", always).Within(2*time.Second), func(cep.Match[string]) string { return "" }, cep.Lateness(0)).To(plain("out"))
			})
		}
		first := app(t, c, pairs())
		time.Sleep(3 * time.Second) // of the bubble, as the next one
		if err, n := closeApp(first), len(c.Records(kafkaio.Partition{Topic: "out"})); err != nil || n == 0 || n == events-1 {
			t.Fatalf("%d matches before the restart; error: %v", n, err)
		}
		app(t, c, pairs())
		time.Sleep(time.Minute)
		if n := len(c.Records(kafkaio.Partition{Topic: "out"})); n != events-1 {
			t.Errorf("%d matches, want %d", n, events-1)
		}
	})
}
