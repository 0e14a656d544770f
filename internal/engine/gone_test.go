// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
)

func TestDeletedInputEndsTheAppUnlessItMayBeSkipped(t *testing.T) {
	in, out := kafkaio.Partition{Topic: "in"}, kafkaio.Partition{Topic: "out"}
	for name, tt := range map[string]struct {
		option kstream.SourceOption
		want   string
		lost   string // "": it ends
		skip   bool
	}{
		"at the start":   {kstream.Earliest(), "a e f next", "lost=3", true},
		"at the end":     {kstream.Latest(), "a next", "lost=5", true},
		"an hour ago":    {kstream.Since(time.Hour), "a f next", "lost=4", true},
		"with an offset": {kstream.CommittedOnly(), "a", "", true},
		"by default":     {kstream.Earliest(), "a", "", false},
	} {
		for _, running := range []bool{false, true} {
			if running {
				name += ", while it runs"
			}
			t.Run(name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := cluster(1)
					put := func(value string, ago time.Duration) {
						c.Append("in", 0, plan.Raw{Key: []byte("k"), Value: []byte(value), Timestamp: time.Now().Add(-ago).UnixMilli()})
					}
					put("a", 3*time.Hour)
					c.Commit("app", map[kafkaio.Partition]int64{in: 0})
					p := defined(t, func(top *processor.Topology) { kstream.From(top, plain("in"), tt.option).To(plain("out")) })
					var log logBuffer
					skipping := func(cfg *engine.Config) { cfg.SkipDeletedInput, cfg.OnFailure = tt.skip, engine.RestartTasks }
					a := app(t, c, p, log.into, skipping)
					time.Sleep(time.Second)
					if running {
						c.Away(true)
					} else if err := closeApp(a); err != nil {
						t.Fatal(err)
					}
					for _, v := range []string{"b", "c", "d", "e"} {
						put(v, 2*time.Hour)
					}
					put("f", time.Minute)
					c.DeleteBefore(in, 4)
					if running {
						c.Away(false)
					} else {
						a = app(t, c, p, log.into, skipping)
					}
					time.Sleep(time.Second)
					put("next", 0)
					time.Sleep(time.Second)
					if got := valuesOf(c, out); got != tt.want {
						t.Errorf("read %q, want %q", got, tt.want)
					}
					err := closeApp(a)
					if !tt.skip {
						if !errors.Is(err, engine.ErrInputDeleted) || !strings.Contains(err.Error(), "offsets 1 to 3") || !strings.Contains(err.Error(), "--skip-deleted-input") {
							t.Errorf("ended with %v, want %v, the offsets and the flag", err, engine.ErrInputDeleted)
						}
						return
					}
					if tt.lost == "" {
						if !errors.Is(err, engine.ErrNotCommitted) || !strings.Contains(err.Error(), "offset 1 is not in the log, which has 4 to 6") {
							t.Errorf("ended with %v, want %v and the offsets", err, engine.ErrNotCommitted)
						}
						return
					}
					if err != nil || log.count("records were deleted before they were read") != 1 || log.count(tt.lost) != 1 {
						t.Errorf("ended with %v; logged:\n%s", err, log.buf.String())
					}
				})
			})
		}
	}
}

// The end of the topic at the first start is committed at once. Otherwise a restart would find a later one.
func TestASourceThatBeginsAtTheEndSkipsNothingAfterACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := cluster(1)
		put := func(value string) { c.Append("in", 0, plan.Raw{Key: []byte("k"), Value: []byte(value)}) }
		put("before")
		failing := true
		p := defined(t, func(top *processor.Topology) {
			kstream.From(top, plain("in"), kstream.Latest()).Peek(func(processor.Record[string, string]) {
				if failing {
					panic("crash")
				}
			}).To(plain("out"))
		})
		a := app(t, c, p)
		waitFor(t, "the start", func() bool { return a.State() == engine.Running })
		put("after")
		<-a.Done()
		failing = false
		a = app(t, c, p)
		waitFor(t, "the second start", func() bool { return a.State() == engine.Running })
		put("next")
		out := kafkaio.Partition{Topic: "out"}
		waitFor(t, "the last record", func() bool { return strings.HasSuffix(valuesOf(c, out), "next") })
		if got, want := valuesOf(c, out), "after next"; got != want {
			t.Errorf("read %q, want %q", got, want)
		}
	})
}

// A broker that is restored from an older copy has lost what was read of it last.
func TestALogThatEndsBeforeWhatWasReadIsReadOnAtItsEnd(t *testing.T) {
	in := kafkaio.Partition{Topic: "in"}
	for name, running := range map[string]bool{"while it runs": true, "while it is stopped": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, d := cluster(1), newDisk("")
				var log logBuffer
				with := func(cfg *engine.Config) { cfg.Stores = d; log.into(cfg) }
				want := fill(c, 100)
				a := app(t, c, counting(t, "n"), with)
				time.Sleep(time.Second)
				if !running {
					if err := closeApp(a); err != nil {
						t.Fatal(err)
					}
				}
				c.Truncate(in, 60)
				if !running {
					a = app(t, c, counting(t, "n"), with)
				}
				time.Sleep(time.Second)
				for key, n := range fill(c, 20) {
					want[key] += n
				}
				time.Sleep(time.Second)
				if err := closeApp(a); err != nil {
					t.Fatal(err)
				}
				if diff := cmp.Diff(want, folded(c, "app-n-changelog")); diff != "" {
					t.Errorf("counts (-want +got):\n%s", diff)
				}
				if log.count("ends before the position already read") != 1 || log.count("lost=40") != 1 {
					t.Errorf("logged:\n%s", log.buf.String())
				}
			})
		})
	}
}

// What a global table has read of a log that was cut is read again: rows are as the log has them.
func TestAGlobalTableFollowsALogThatWasCut(t *testing.T) {
	log := kafkaio.Partition{Topic: "g"}
	for name, more := range map[string]int{"and is shorter": 0, "and has grown again": 50} {
		t.Run(name, func(t *testing.T) {
			c, d := cluster(2), newDisk("")
			c.Create("g", 1, nil)
			for _, row := range []string{"k1 old", "k2 old", "k1 lost", "k3 lost"} {
				k, v, _ := strings.Cut(row, " ")
				setRow(c, k, v)
			}
			with := func(cfg *engine.Config) { cfg.Stores = d }
			a := app(t, c, lookingUp(t), with)
			if got := ask(t, c, "k1")["k1"]; got != "lost" {
				t.Errorf("k1 is %q before", got)
			}
			c.Truncate(log, 2)
			for range more {
				setRow(c, "k4", "new")
			}
			until(t, "the row that was before", func() bool { return ask(t, c, "k1")["k1"] == "old" })
			if err := closeApp(a); err != nil {
				t.Fatal(err)
			}
			app(t, c, lookingUp(t), with)
			if got := ask(t, c, "k1", "k2", "k3"); got["k1"] != "old" || got["k2"] != "old" || got["k3"] != "none" {
				t.Errorf("rows %v after the next start, want old, old, none", got)
			}
		})
	}
}
