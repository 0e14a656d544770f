// SPDX-License-Identifier: Apache-2.0

package kstream_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/crashsim"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// Each window and session that closes comes out once, with all its records, and none
// that is open: whatever the retention, the grace period and the pauses in the data, and
// through crashes and restores.
func TestWhatClosesComesOutOnce(t *testing.T) {
	for _, kind := range []string{"tumbling", "hopping", "sliding", "session"} {
		for backend, at := range crashsim.Backends() {
			runs, length := 30, 120
			if backend != "memory" { // each crash takes its time
				runs, length = 1, 80
			}
			t.Run(kind+" on "+backend, func(t *testing.T) {
				rnd := testkit.Rand(t)
				for range runs {
					closingRun(t, rnd, at, kind, length)
				}
			})
		}
	}
}

func closingRun(t *testing.T, rnd *rand.Rand, at func(string) statestore.Backend, kind string, length int) {
	t.Helper()
	size, grace := 1+rnd.Int64N(20), []int64{0, 0, rnd.Int64N(30)}[rnd.IntN(3)]
	input := closingInput(rnd, length, size, grace)
	var options []ktable.OptionFor[string]
	if rnd.IntN(3) == 0 {
		options = append(options, ktable.Retention(ms(2*size+grace+rnd.Int64N(200))))
	}
	spec, model := naiveWindows(rnd, kind, size, grace)
	top := processor.NewTopology("app")
	grouped := kstream.From(top, words).GroupByKey()
	concat := func(a, b string) string { return a + b }
	decode := closingKey(window.TimeKey(serde.String, ms(size)), func(k window.Key[string]) naiveKey { return naiveKey(k) })
	if kind == "session" {
		keys := window.SessionKeys(serde.String)
		grouped.Sessions(window.Session(ms(size)).Grace(ms(grace))).Emit(window.OnClose).Reduce("st", concat, options...).
			To(topic.Of[window.SessionKey[string], string]("out").Keys(keys))
		decode = closingKey(keys, func(k window.SessionKey[string]) naiveKey { return naiveKey(k) })
	} else {
		grouped.Windowed(spec).Emit(window.OnClose).Reduce("st", concat, options...).
			To(topic.Of[window.Key[string], string]("out").Keys(window.TimeKey(serde.String, ms(size))))
	}
	l := newLives(t, rnd, at, top, input)
	if rnd.IntN(4) == 0 {
		l.emitInterval = 5
		l.restart()
	}
	newest := int64(0)
	for _, r := range input {
		model.take(string(r.Key), string(r.Value), r.Timestamp)
		newest = max(newest, r.Timestamp)
	}
	pause := rnd.Int64N(4 * (size + grace))
	model.pass(newest + pause + l.emitInterval)
	l.last = func() { l.idle(pause, l.emitInterval) }
	var got []string
	for _, o := range l.run() {
		got = append(got, fmt.Sprint(decode(t, o.Key), " ", string(o.Value)))
	}
	slices.Sort(got)
	slices.Sort(model.out)
	if diff := cmp.Diff(model.out, got); diff != "" {
		records := ""
		for _, r := range input {
			records += fmt.Sprintf(" %s@%d", r.Key, r.Timestamp)
		}
		t.Log(records)
		t.Fatalf("%s of %d ms, grace %d, options %d, interval %d (-definition +got):\n%s", kind, size, grace, len(options), l.emitInterval, diff)
	}
}

func closingKey[K any](keys serde.Serde[K], of func(K) naiveKey) func(t *testing.T, b []byte) naiveKey {
	return func(t *testing.T, b []byte) naiveKey {
		t.Helper()
		k, err := keys.Decode(b)
		if err != nil {
			t.Fatal(err)
		}
		return of(k)
	}
}

// closingInput is of records about in order of time, with late ones and pauses.
func closingInput(rnd *rand.Rand, length int, size, grace int64) []plan.Raw {
	now := rnd.Int64N(100)
	var input []plan.Raw
	for i := range length {
		switch rnd.IntN(12) {
		case 0:
			now += rnd.Int64N(6 * (size + grace))
		case 1, 2:
		default:
			now += rnd.Int64N(size/2 + 2)
		}
		at := now
		if rnd.IntN(3) == 0 {
			at = max(0, now-rnd.Int64N(2*(size+grace)))
		}
		input = append(input, plan.Raw{Key: fmt.Appendf(nil, "k%d", rnd.IntN(3)), Value: fmt.Appendf(nil, "%d.", i), Timestamp: at})
	}
	return input
}
