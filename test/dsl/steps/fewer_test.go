// SPDX-License-Identifier: Apache-2.0

package steps

import (
	"fmt"
	"testing"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/topic"
)

// Under at-least-once a crash may leave the changelog ahead of the offsets, and lose the results.
func TestARecordIsNotDroppedForItsOwnMark(t *testing.T) {
	for want, step := range map[string]func(stream) stream{
		"a1 a2 b1 a3": func(s stream) stream { return s.DropDuplicates("seen", ms, value) },
		"a1 a1 a2 b1": func(s stream) stream { return s.Throttle("sent", 3, ms) },
	} {
		r := newRig(t, topology(step))
		for range 3 {
			r.start()
			equal(t, "results", r.process("a1 a1 a2 b1 a2 a3"), want)
			sealed, err := r.Seal()
			r.must(err)
			r.must(r.Commit(sealed, func(statestore.Core) statestore.Header { return statestore.Header{} }))
		}
	}
}

func TestDuplicatesOfOneSourceRecordAreDroppedAndCounted(t *testing.T) {
	d := testdriver.New(t, topology(func(s stream) stream {
		return s.FlatMapValues(func(v string) []string { return []string{v, v} }).DropDuplicates("seen", ms, value)
	}))
	for _, r := range []record{{Key: "ab", Value: "c"}, {Key: "a", Value: "bc"}} {
		d.Pipe(in, r)
	}
	equal(t, "results", values(d.ReadAll(out)), "c bc")
	equal(t, "dropped", d.Dropped(), map[string]int64{"duplicate": 2})
}

func TestAChangedKeyIsRepartitioned(t *testing.T) {
	d := testdriver.New(t, topology(func(s stream) stream {
		return s.SelectKey(func(_, _ string) string { return "" }).Throttle("sent", 1, ms)
	}))
	pipe(d, "a b")
	equal(t, "repartitioned", values(d.ReadAll(topic.Of[string, string]("app-sent-repartition"))), "a b")
	equal(t, "results", values(d.ReadAll(out)), "a")
}

func TestNullsEqualNothing(t *testing.T) {
	type key = opt.V[string]
	top, down := processor.NewTopology("app"), true
	source := topic.Of[key, string]("in")
	var got []string
	kstream.From(top, source).
		DropDuplicates("seen", ms, func(_ key, v string) key { return key{Value: v, OK: v != "no id"} }).
		Throttle("sent", 2, ms).
		TryForeach(func(r processor.Record[key, string]) error {
			if down && r.Value == "fails" {
				return errDown
			}
			got = append(got, fmt.Sprint(r.Key.OK, " ", r.Value))
			return nil
		}, kstream.OnError(processor.Fail().RetryLater(ms)))
	d := testdriver.New(t, top)
	for _, v := range []string{"fails", "x", "x", "no id", "no id"} {
		d.Pipe(source, processor.Record[key, string]{Key: key{OK: v == "no id"}, Value: v})
	}
	down = false
	d.AdvanceWallClock(ms)
	equal(t, "results", got, []string{"false x", "false x", "true no id", "true no id", "false fails"})
}

func TestASampleHasItsShare(t *testing.T) {
	for _, step := range []func(stream) stream{
		func(s stream) stream { return s.Sample(0.1) },
		func(s stream) stream { return s.SampleBy(0.1, value) },
	} {
		d := testdriver.New(t, topology(step))
		for i := range 10_000 {
			pipe(d, fmt.Sprint("k", i))
		}
		if n := len(d.ReadAll(out)); n < 900 || n > 1100 {
			t.Errorf("a tenth of 10000 records is %d", n)
		}
	}
}
