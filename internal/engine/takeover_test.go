// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
)

// One of two instances ends at any step, and the other one takes its tasks over from the changelogs: it goes by the
// time of the committed offsets, so that what is read again is not late.
func TestAnInstanceThatTakesTasksOverFindsNothingLate(t *testing.T) {
	for _, name := range []string{"tumbling, on update", "tumbling, on close", "session, on close", "left join"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				run := func(at int) map[string]string {
					c := cluster(2)
					p := defined(t, func(top *processor.Topology) { windowedCases[name](top, kstream.From(top, plain("in"))) })
					with := func(id string) func(*engine.Config) {
						return func(cfg *engine.Config) {
							cfg.Link.ClientID, cfg.Stores, cfg.CommitInterval = id, newDisk(""), 300*time.Millisecond
						}
					}
					first, second := app(t, c, p, with("first")), app(t, c, p, with("second"))
					for i := range 400 {
						stamp := began.Add(time.Duration(i)*20*time.Millisecond + time.Duration(i/20)*200*time.Millisecond) // sessions end
						c.Append("in", int32(i%4/2), plan.Raw{Key: []byte{byte('a' + i%4/2)}, Value: fmt.Appendf(nil, "%04d", i), Timestamp: stamp.UnixMilli()})
						time.Sleep(20 * time.Millisecond)
						if i == at {
							c.KillClient("first", i%2 == 0)
							_ = closeApp(first)
						}
					}
					time.Sleep(time.Second)
					if at < 0 {
						_ = closeApp(first)
					}
					if err := closeApp(second); err != nil {
						t.Fatal(err)
					}
					return lastResults(c)
				}
				want := run(-1)
				for at := 200; at < 200+testkit.Size(1, 16, 16); at++ {
					if diff := cmp.Diff(want, run(at)); diff != "" || len(want) < 10 {
						t.Errorf("%d results, with the end of one at record %d (-without +with):\n%s", len(want), at, diff)
					}
				}
			})
		})
	}
}

// A group waits for a member that has died until its session ends.
func TestTheLogSaysThatTheGroupWaitsForOthers(t *testing.T) {
	t.Parallel()
	b := bundled(t, broker.Config{})
	b.create(t, 1, "in", "out")
	with := func(id string, log *logBuffer) func(*engine.Config) {
		return func(cfg *engine.Config) { cfg.Instance = id; log.into(cfg) }
	}
	const waits = "waiting to join the group"
	var one, two logBuffer
	dies := &process{b: b}
	first, err := engine.Start(t.Context(), counting(t, "n"), dies.config(with("one", &one)))
	if err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the first runs", func() bool { return first.State() == engine.Running })
	dies.cut()
	second, err := engine.Start(t.Context(), counting(t, "n"), (&process{b: b}).config(with("", &two)))
	if err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the cause in the log", func() bool { return two.count(waits) == 1 })
	if two.count("members=[one]") != 1 || one.count(waits) != 0 {
		t.Errorf("logged by the one that waits:\n%s\nby the other:\n%s", two.buf.String(), one.buf.String())
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for _, a := range []*engine.App{first, second} {
		_ = a.Close(ended) // no one answers
	}
}
