// SPDX-License-Identifier: Apache-2.0

package tables

import (
	stdcmp "cmp"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/crashsim"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
)

// naiveVersions keeps all changes that were not too old when they came.
type naiveVersions struct {
	history, now int64
	changes      []change
}

func (n *naiveVersions) put(c change) {
	if n.now = max(n.now, c.Timestamp); c.Timestamp >= n.now-n.history {
		n.changes = append(n.changes, c)
	}
}

func (n *naiveVersions) asOf(key string, at int64) text {
	var found change
	for _, c := range n.changes {
		switch {
		case c.Key != key:
		case c.Timestamp > at && at < n.now-n.history: // only the latest value is known so far back
			return text{}
		case c.Timestamp <= at && c.Timestamp >= found.Timestamp:
			found = c
		}
	}
	return found.Value
}

func TestRecordsMeetRowsAsOfTheirTime(t *testing.T) {
	crashsim.Trials(t, 60, func(t *testing.T, rnd *rand.Rand, cfg crashsim.Config) {
		model, grace := naiveVersions{history: 15 + rnd.Int64N(30)}, rnd.Int64N(3)*7
		top := processor.NewTopology("app")
		prices := ktable.FromWith(top, "prices", named("r"), ktable.Versioned(ms(model.history)))
		kstream.From(top, named("l")).LeftJoinTable(prices, left, kstream.Named("join"), kstream.Grace(ms(grace))).To(named("out"))
		run, all := crashsim.New(t, rnd, top, cfg), randomInput(rnd, 150, "l", "r")

		var want, waiting []change
		release := func(until int64) {
			slices.SortStableFunc(waiting, func(a, b change) int {
				return stdcmp.Or(stdcmp.Compare(a.Timestamp, b.Timestamp), stdcmp.Compare(a.Key, b.Key))
			})
			for ; len(waiting) > 0 && waiting[0].Timestamp <= until; waiting = waiting[1:] {
				r := waiting[0]
				r.Value = opt.Some(mixed(r.Value, model.asOf(r.Key, r.Timestamp)))
				want = append(want, r)
			}
		}
		now := int64(0)
		for _, in := range all {
			if in.topic == "r" {
				model.put(in.change)
			} else if in.Value.OK {
				waiting, now = append(waiting, in.change), max(now, in.Timestamp)
				release(now - grace)
			}
		}
		send(run, all)
		same(t, "results", want, run.Read(withNulls("out")))

		run.Crash()
		run.Idle(time.Second)
		release(math.MaxInt64)
		same(t, "results after a pause", want, run.Read(withNulls("out")))
		if grace > 0 {
			same(t, "records that wait", 0, run.Rows("join-waiting"))
		}
	})
}
