// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"fmt"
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

// Of a changelog whose rows expire, only what is still open stays, however old the records are: a process
// that has nothing else finds every open window.
func TestChangelogsOfWindowsHoldWhatIsOpen(t *testing.T) {
	for _, name := range []string{"tumbling, on update", "tumbling, on close", "session, on update", "inner join", "left join"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now().Add(-365 * 24 * time.Hour)
				run := func(crash, older bool) (results map[string]string, left, all int64) {
					c := cluster(1)
					p := defined(t, func(top *processor.Topology) { windowedCases[name](top, kstream.From(top, plain("in"))) })
					for _, in := range p.Internals(nil) {
						if older { // as versions before have made them
							c.Create(in.Name, 1, map[string]string{"cleanup.policy": "compact"})
						}
					}
					with := func(cfg *engine.Config) {
						cfg.Workers, cfg.CommitInterval, cfg.PurgeInterval = 1, 100*time.Millisecond, 300*time.Millisecond
						cfg.Stores = newDisk("")
					}
					a := app(t, c, p, with)
					at := began
					for i := range 3000 {
						at = at.Add(20 * time.Millisecond)
						if i%30 == 0 { // sessions end
							at = at.Add(200 * time.Millisecond)
						}
						c.Append("in", 0, plan.Raw{Key: []byte{byte('a' + i%3)}, Value: fmt.Appendf(nil, "%04d", i), Timestamp: at.UnixMilli()})
						if i%20 == 19 {
							time.Sleep(200 * time.Millisecond)
						}
						if i == 2990 && crash {
							time.Sleep(time.Second)
							c.Kill(false)
							_ = closeApp(a)
							a = app(t, c, p, with)
							time.Sleep(time.Second)
						}
					}
					time.Sleep(time.Second)
					if err := closeApp(a); err != nil {
						t.Fatal(err)
					}
					for _, in := range p.Internals(nil) {
						log := kafkaio.Partition{Topic: in.Name}
						recs := c.Records(log)
						_, configs := c.Topic(in.Name)
						if strings.Contains(in.Name, "shared") { // what waits for a match is removed row by row
							continue
						}
						if configs["cleanup.policy"] != "compact,delete" || configs["retention.ms"] != "-1" {
							t.Errorf("%s has %v", in.Name, configs)
						}
						left, all = left+int64(len(recs)), all+recs[len(recs)-1].Offset
					}
					return lastResults(c), left, all
				}
				want, left, all := run(false, false)
				if left > all/5 {
					t.Errorf("changelogs have %d of %d records left", left, all)
				}
				got, _, _ := run(true, true)
				if diff := cmp.Diff(want, got); diff != "" || len(want) < 100 {
					t.Errorf("%d results (-without +with a crash):\n%s", len(want), diff)
				}
			})
		})
	}
}
