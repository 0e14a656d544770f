// SPDX-License-Identifier: Apache-2.0

package admin_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/cmd/millrace/internal/cli/clitest"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// ranRides returns a broker on which an application has processed three records of each input. Trips, pings and taps
// reach a kind of window each, behind a repartition topic. Fares reach a versioned table.
func ranRides(t *testing.T) *cli.Flags {
	t.Helper()
	f := clitest.Broker(t)
	top := processor.NewTopology("rides")
	input := func(name string) *kstream.KStream[string, string] {
		must(t, f, "topics create "+name)
		produce(t, f, name, "a", "b", "c") // at 0 s, 1 s and 2 s; equal keys could be combined into one record
		return kstream.From(top, topic.Unkeyed[string](name)).SelectKey(func(_ topic.NoKey, v string) string { return v }).Repartition(name)
	}
	input("trips").GroupByKey().Windowed(window.Tumbling(time.Hour)).Emit(window.OnClose).Count("hourly")
	input("pings").GroupByKey().Sessions(window.Session(time.Hour)).Count("shifts")
	input("taps").GroupByKey().CountWindows(window.Count(10)).Count("tens")
	input("fares").ToTable("tariffs", ktable.Versioned(time.Hour))

	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	a, err := processor.Start(ctx, top, processor.Config{Brokers: strings.Split(f.Brokers, ","), Dial: f.Dial})
	if err != nil {
		t.Fatal(err)
	}
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for a.Progress().Records < 2*4*3 && ctx.Err() == nil {
		<-tick.C
	}
	if err := a.Close(ctx); err != nil {
		t.Fatal(err)
	}
	return f
}

func TestAResetThatWouldRebuildWindowsInPartIsRejected(t *testing.T) {
	f := ranRides(t)
	state := func() string { return topicNames(t, f) + must(t, f, "offsets export rides") }
	before := state()
	const only = "--internal-topics rides-"
	for flags, cause := range map[string]string{
		"--to-datetime 1970-01-01T00:00:01Z --input-topics trips,pings,taps": "would lack the records of",
		"--by-duration 1h " + only + "tariffs-changelog":                     `"tariffs" would lack the records of fares:0 before offset 3`,
		"--to-offset 1 --force":                                              "before offset 1",
		"--to-latest --dry-run":                                              "before offset 3",
		"--shift -1 " + only + "hourly-changelog":                            `"hourly" would lack the records of trips:0 before offset 2`,
		"--to-offset 1 " + only + "shifts-changelog":                         `"shifts" would lack the records of pings:0 before offset 1`,
		"--to-earliest --input-topics trips,pings,fares":                     `"tens" would lack the records of taps:0 before offset 3`,
	} {
		_, err := run(t, f, "app reset rides "+flags)
		if err == nil || !strings.Contains(err.Error(), cause) || !strings.Contains(err.Error(), "--allow-partial-results") {
			t.Fatalf("app reset rides %s: %v; want an error with %s, and the flag that overrides it", flags, err, cause)
		}
	}
	if now := state(); now != before {
		t.Errorf("rejected resets have changed\n%s\nto\n%s", before, now)
	}

	for _, flags := range []string{
		"", "--to-datetime 1970-01-01T00:00:00Z", "--shift -3",
		"--input-topics trips,pings,taps",           // fares reach no window
		"--to-latest " + only + "tariffs-changelog", // all windows stay
	} {
		must(t, f, "app reset rides --dry-run "+flags)
	}
	if r := decode[resetReport](t, f, "app reset rides --to-offset 1 --allow-partial-results"); !r.Executed || r.Offsets[0].To != 1 {
		t.Errorf("with the flag: %+v", r)
	}
}
